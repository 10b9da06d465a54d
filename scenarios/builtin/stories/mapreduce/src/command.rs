//! `stormglass mapreduce`: its arguments, which are checked before any file is written.

use std::fmt::Display;
use std::fs::{self, DirEntry, File};
use std::io::{Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_harness::internal::{CommandError, CommandResult, duration, print_note};
use stormglass_kit::Execute;
use stormglass_mapreduce::app::{alike, boundaries};
use stormglass_mapreduce::message::{Bytes, Input};
use stormglass_mapreduce::protocol::{Job, Policy, combined_splits};
use stormglass_mapreduce::store;
use stormglass_sim::rand::random_u64;

use crate::coordinator::Work;
use crate::worker::Worker;
use crate::{encodings, word_apps};

const AFTER: &str = "The output is DIR/mr-out-0 to DIR/mr-out-(R-1), one file per reduce task, each sorted by key. To resume an \
                     interrupted job, repeat the command.\n\n\
                     Exit codes: 0 done, 1 the job failed or was interrupted, 64 invalid arguments or input, 70 an error of Stormglass itself.";

#[derive(Args)]
pub(crate) struct MapReduce {
    #[command(subcommand)]
    app: App,
}

#[derive(Subcommand)]
enum App {
    /// Count words, which are runs of Unicode letters
    #[command(after_help = AFTER)]
    Wc(JobArgs),
    /// List for each word the files that contain it
    #[command(after_help = AFTER)]
    Indexer(JobArgs),
    /// Find the lines that contain a text
    #[command(after_help = AFTER)]
    Grep(Grep),
    /// Sort all lines by their bytes; the order continues from one output file to the next
    #[command(after_help = AFTER)]
    Sort(JobArgs),
    /// Run a worker for a coordinator on this host or another
    Worker(Worker),
}

#[derive(Args)]
pub(crate) struct Grep {
    /// The text, compared byte by byte
    text: String,
    #[command(flatten)]
    job: JobArgs,
}

/// The arguments of every application.
#[derive(Args)]
pub(crate) struct JobArgs {
    /// Uncompressed text files in UTF-8, or folders, which stand for all files in and below them except hidden ones
    #[arg(required = true, value_name = "INPUT")]
    inputs: Vec<PathBuf>,
    /// Number of reduce tasks, and of output files
    #[arg(long, value_name = "R", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    reduce: u32,
    /// Number of worker processes on this host, by default one per core. With 0, the job waits for workers
    /// that join
    #[arg(long, value_name = "W", value_parser = clap::value_parser!(u32).range(0..=1024))]
    workers: Option<u32>,
    /// New directory for the output, or that of an interrupted job
    #[arg(short, long, value_name = "DIR")]
    output: PathBuf,
    /// Address of this host at which workers on other machines join, such as 192.168.1.7:7070
    #[arg(long, value_name = "ADDR", value_parser = listen)]
    listen: Option<SocketAddr>,
    /// Approximate size of the input of a map task; small files share a task
    #[arg(long, value_name = "SIZE", default_value = "32M", value_parser = size)]
    split: u64,
    /// Approximate size of the key/value pairs that a worker holds in memory
    #[arg(long, value_name = "SIZE", default_value = "64M", value_parser = size)]
    memory: u64,
    /// Skip records and keys on which the application has failed twice
    #[arg(long)]
    skip_bad_records: bool,
    /// Time without a message after which a worker counts as dead
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    dead_after: Duration,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Execute for MapReduce {
    fn execute(self) -> CommandResult {
        match self.app {
            App::Worker(worker) => worker.execute(),
            App::Wc(job) => job.start(word_apps::WC, |_, _| Ok(Vec::new())),
            App::Indexer(job) => job.start(word_apps::INDEXER, |inputs, _| {
                Ok(alike(inputs.iter().map(|input| input.path.as_str())))
            }),
            App::Sort(job) => job.start("sort", sample),
            App::Grep(Grep { text, job }) if !text.is_empty() => {
                job.start("grep", |_, _| Ok(vec![Bytes(text.into_bytes())]))
            }
            App::Grep(_) => Err(CommandError::usage("TEXT is empty: grep needs a text to look for")),
        }
    }
}

impl JobArgs {
    /// Runs the job. `args` makes the application's arguments from the inputs and the number of reduce tasks.
    fn start(
        self,
        app: &str,
        args: impl FnOnce(&[Input], u32) -> Result<Vec<Bytes>, CommandError>,
    ) -> CommandResult {
        let inputs = inputs(&self.inputs, &self.output)?;
        let workers =
            self.workers.unwrap_or_else(|| u32::try_from(stormglass_harness::internal::cores()).unwrap_or(1));
        // Each worker gets about two tasks, and some are left for workers that join. A resumed job finds this
        // number again because it is a power of two.
        let shares = (2 * u64::from(workers)).max(8).next_power_of_two();
        let job = Job {
            id: random_u64(),
            app: app.to_owned(),
            args: args(&inputs, self.reduce)?,
            splits: combined_splits(&inputs, self.split, shares),
            inputs,
            reduces: self.reduce,
        };
        let policy = Policy {
            dead_after: self.dead_after,
            ping_every: (self.dead_after / 5).min(Duration::from_secs(1)),
            skip_after: self.skip_bad_records.then_some(2),
            ..Policy::default()
        };
        let work = Work {
            job,
            split: self.split,
            policy,
            output: self.output,
            listen: self.listen,
            workers,
            memory: self.memory,
            json: self.json,
        };
        work.execute()
    }
}

/// Returns the input files. A folder stands for the files in and below it, in the order of their names.
fn inputs(paths: &[PathBuf], output: &Path) -> Result<Vec<Input>, CommandError> {
    let mut walk = Walk { output: output.canonicalize().ok(), ..Walk::default() };
    for path in paths {
        let before = walk.inputs.len();
        walk.add(path)?;
        if walk.inputs.len() == before {
            return Err(CommandError::usage(format!(
                "INPUT {}: there are no files in this folder",
                path.display()
            )));
        }
    }
    if let Some(first) = walk.hidden.first() {
        let more = if walk.hidden.len() > 1 {
            format!(" and {} more", walk.hidden.len() - 1)
        } else {
            String::new()
        };
        print_note(format_args!("skipping the hidden {}{more}; name what should be read", first.display()));
    }
    Ok(walk.inputs)
}

/// The search for input files.
#[derive(Default)]
struct Walk {
    inputs: Vec<Input>,
    /// The files and folders whose names begin with a dot, such as `.git`.
    hidden: Vec<PathBuf>,
    /// The output of a resumed job, which may lie in an input folder.
    output: Option<PathBuf>,
    /// The folders that are being read, each inside the one before it.
    open: Vec<PathBuf>,
}

impl Walk {
    fn add(&mut self, path: &Path) -> Result<(), CommandError> {
        if !path.is_dir() {
            self.inputs.push(input(path)?);
            return Ok(());
        }
        let wrong = |text: &dyn Display| CommandError::usage(format!("INPUT {}: {text}", path.display()));
        let real = path.canonicalize().map_err(|error| wrong(&error))?;
        if self.open.contains(&real) {
            return Err(wrong(&"it is a link to a folder that contains it"));
        }
        if !self.open.is_empty() && self.output.as_ref() == Some(&real) {
            return Ok(());
        }
        let entries: Result<Vec<DirEntry>, _> = fs::read_dir(path).and_then(Iterator::collect);
        let mut entries = entries.map_err(|error| wrong(&error))?;
        entries.sort_by_key(DirEntry::file_name);
        self.open.push(real);
        for entry in entries {
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                self.hidden.push(entry.path());
            } else if !entry.path().is_file() && !entry.path().is_dir() {
                print_note(format_args!(
                    "skipping {}, which is neither a file nor a folder",
                    entry.path().display()
                ));
            } else {
                self.add(&entry.path())?;
            }
        }
        self.open.pop();
        Ok(())
    }
}

fn input(path: &Path) -> Result<Input, CommandError> {
    let shown = path.display();
    let wrong = |error: std::io::Error| CommandError::usage(format!("INPUT {shown}: {error}"));
    let name =
        path.to_str().ok_or_else(|| CommandError::usage(format!("INPUT {shown}: its name is not UTF-8")))?;
    let found = fs::metadata(path).map_err(wrong)?;
    if !found.is_file() {
        return Err(CommandError::usage(format!("INPUT {shown}: neither a file nor a folder")));
    }
    let mut head = Vec::with_capacity(encodings::HEAD as usize);
    File::open(path).and_then(|file| file.take(encodings::HEAD).read_to_end(&mut head)).map_err(wrong)?;
    if let Some(what) = encodings::refusal(path, &head) {
        return Err(CommandError::usage(format!("INPUT {shown}: it is {what}")));
    }
    Ok(Input {
        path: name.to_owned(),
        length: found.len(),
        version: store::version(&found),
        copies: Vec::new(),
    })
}

/// Returns the lines at which the parts of a sort begin. They are estimated from lines at fixed places of the
/// inputs, so that a resumed job has the same parts.
fn sample(inputs: &[Input], parts: u32) -> Result<Vec<Bytes>, CommandError> {
    /// At most `PLACES * BLOCK` bytes are read, 16 MiB, and at most `PLACES * LINES` lines kept.
    const PLACES: u64 = 1024;
    const BLOCK: u64 = 16 << 10;
    const LINES: usize = 256;
    let total: u64 = inputs.iter().map(|input| input.length).sum();
    let distance = total.div_ceil(PLACES).max(1);
    let (mut lines, mut before) = (Vec::new(), 0_u64);
    for input in inputs {
        let wrong = |error: std::io::Error| CommandError::usage(format!("INPUT {}: {error}", input.path));
        // The first place in this file.
        let mut offset = before.div_ceil(distance) * distance - before;
        before += input.length;
        if offset >= input.length {
            continue;
        }
        let mut file = File::open(&input.path).map_err(wrong)?;
        while offset < input.length {
            file.seek(SeekFrom::Start(offset)).map_err(wrong)?;
            let mut block = Vec::new();
            Read::by_ref(&mut file).take(BLOCK.min(distance + 256)).read_to_end(&mut block).map_err(wrong)?;
            // The first and the last line may be incomplete.
            let mut whole: Vec<&[u8]> =
                block.split(|byte| *byte == b'\n').skip(usize::from(offset > 0)).collect();
            whole.pop();
            let step = whole.len().div_ceil(LINES).max(1);
            lines.extend(whole.into_iter().step_by(step).map(<[u8]>::to_vec));
            offset += distance;
        }
    }
    Ok(boundaries(lines, parts))
}

/// Parses a size of at least one byte, and small enough that sums of sizes do not overflow.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    match stormglass_harness::internal::bytes(text)? {
        size if size > 1 << 50 => Err(format!("'{text}' is not a size of at most 1P")),
        size => Ok(size),
    }
}

/// Parses an address at which workers can reach this host.
fn listen(text: &str) -> Result<SocketAddr, String> {
    let address: SocketAddr = text
        .parse()
        .map_err(|_| format!("'{text}' is not an address: write IP:PORT, as 192.168.1.7:7070"))?;
    if address.ip().is_unspecified() {
        return Err(format!(
            "'{text}' is not the address of one machine: write the one at which workers reach this host"
        ));
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_with_their_units() {
        assert_eq!(
            (size("4096"), size("32K"), size("64M"), size("1g")),
            (Ok(4096), Ok(32 << 10), Ok(64 << 20), Ok(1 << 30))
        );
        for bad in ["", "0", "M", "2P", "-1", "99999999999999G", "é"] {
            assert!(size(bad).unwrap_err().contains(&format!("'{bad}'")), "{bad}");
        }
    }

    #[test]
    fn parts_of_a_sort_have_similar_sizes() {
        let folder = tempfile::tempdir().unwrap();
        let lines: String = (0..2000).map(|n| format!("{:04}\n", n * 7 % 2000)).collect();
        let inputs: Vec<Input> = (0..300)
            .map(|n| {
                let path = folder.path().join(n.to_string());
                fs::write(&path, &lines).unwrap();
                input(&path).unwrap()
            })
            .collect();
        let number = |Bytes(line): &Bytes| String::from_utf8_lossy(line).parse::<i64>().unwrap();
        let cuts: Vec<i64> = sample(&inputs, 4).unwrap().iter().map(number).collect();
        let near = |(cut, wanted): (&i64, i64)| (cut - wanted).abs() < 200;
        assert!(cuts.len() == 3 && cuts.iter().zip([500, 1000, 1500]).all(near), "{cuts:?}");
        // There are more places than bytes.
        assert_eq!(sample(&inputs[..1], 2).unwrap().len(), 1);
    }

    #[test]
    fn a_wildcard_is_not_an_address_for_workers() {
        assert!(listen("127.0.0.1:7070").is_ok());
        assert!(listen("0.0.0.0:7070").unwrap_err().contains("not the address of one machine"));
        assert!(listen("localhost").unwrap_err().contains("IP:PORT"));
    }
}
