//! Tests of a worker on real sockets, threads and disks.

use std::path::Path;
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use stormglass_sim::real;

use super::{Config, run};
use crate::app::{self, Application, Emit, Record};
use crate::message::{Bytes, Input, Split};
use crate::protocol::{Job, Policy};
use crate::{coordinator, store};

const DEAD_AFTER: Duration = Duration::from_millis(800);

/// Computes for each record and each key longer than a worker may be silent.
struct Slow;

impl Application for Slow {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        compute();
        out.emit(record.line, b"");
    }

    fn reduce(&self, key: &[u8], _value: &[u8], _state: &mut Vec<u8>, out: &mut Vec<u8>) {
        compute();
        out.extend_from_slice(key);
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "stands for an application that computes without an await, outside a simulation"
)]
fn compute() {
    thread::sleep(DEAD_AFTER * 5 / 2);
}

fn slow(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Slow))
}

/// Panics in its partition function.
struct PanickingPartition;

impl Application for PanickingPartition {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        out.emit(record.line, b"");
    }

    fn reduce(&self, _: &[u8], _: &[u8], _: &mut Vec<u8>, _: &mut Vec<u8>) {}

    fn partition(&self, _: &[u8], _: u32) -> u32 {
        // A panic without its message on stderr.
        std::panic::resume_unwind(Box::new("no partition"));
    }
}

fn panicking_partition(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(PanickingPartition))
}

/// Emits ten thousand bytes for every record, and counts the spills that its worker has written before it.
struct Expanding(String);

impl Application for Expanding {
    fn map(&self, _: &Record<'_>, out: &mut dyn Emit) {
        let files = std::fs::read_dir(&self.0).unwrap().flatten();
        let spills = files.filter(|file| file.file_name().to_string_lossy().contains("-spill-")).count();
        out.count("spills seen", spills as u64);
        (0..100_u8).for_each(|n| out.emit(&[n; 100], b""));
    }

    fn reduce(&self, _: &[u8], _: &[u8], _: &mut Vec<u8>, _: &mut Vec<u8>) {}
}

fn expanding(_: &str, args: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Expanding(String::from_utf8(args[0].0.clone()).unwrap())))
}

/// Lists each record with its file and offset, and panics on the line "bad".
struct Listing;

impl Application for Listing {
    fn map(&self, Record { file, offset, line }: &Record<'_>, out: &mut dyn Emit) {
        if line == b"bad" {
            std::panic::resume_unwind(Box::new("a bad line"));
        }
        let name = Path::new(file).file_name().unwrap().display();
        out.emit(format!("{name} {offset} {}\n", line.escape_ascii()).as_bytes(), b"");
    }

    fn reduce(&self, key: &[u8], _: &[u8], _: &mut Vec<u8>, out: &mut Vec<u8>) {
        out.extend_from_slice(key);
    }
}

fn listing(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Listing))
}

/// Writes one input file for each text in `files`, and configures a job with one map task and one reduce task for them.
fn coordinator_config(
    folder: &Path,
    address: String,
    files: &[&str],
    skip_after: Option<u32>,
) -> coordinator::Config {
    let mut inputs = Vec::new();
    for (number, content) in files.iter().enumerate() {
        let path = folder.join(format!("in-{number}")).to_str().unwrap().to_owned();
        std::fs::write(&path, content).unwrap();
        inputs.push(Input { path, length: content.len() as u64, version: 0, copies: vec![] });
    }
    let length = files.concat().len() as u64;
    let job = Job {
        id: 7,
        app: "slow".into(),
        args: vec![Bytes(folder.join("worker").to_str().unwrap().into())],
        inputs,
        splits: vec![Split { input: 0, offset: 0, length }],
        reduces: 1,
    };
    let store = store::Config {
        inputs: job.inputs.iter().map(|input| input.path.clone()).collect(),
        output: folder.join("out"),
        bugs: Default::default(),
        probe: Default::default(),
    };
    let policy = Policy {
        dead_after: DEAD_AFTER,
        ping_every: DEAD_AFTER / 8,
        backups: None,
        skip_after,
        ..Policy::default()
    };
    coordinator::Config { address, policy, store: Some(store), ..coordinator::Config::new(job) }
}

/// Runs a job with one worker on files with these contents. Returns its result and output.
fn outcome(
    name: &str,
    find: app::Find,
    files: &'static [&str],
    skip_after: Option<u32>,
) -> (Result<coordinator::Summary, coordinator::Error>, Vec<u8>) {
    let folder = std::env::temp_dir().join(format!("stormglass-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    drop(listener);
    let (path, at) = (folder.clone(), address.clone());
    // The worker computes on its own thread.
    let coordinator = thread::Builder::new()
        .spawn(move || {
            real::block_on(coordinator::run(coordinator_config(&path, at, files, skip_after))).unwrap()
        })
        .unwrap();
    let worker = Config {
        listen: "127.0.0.1:0".into(),
        directory: folder.join("worker"),
        memory: 20_000,
        find,
        ..Config::of(address)
    };
    real::block_on(run(worker)).unwrap().unwrap();
    let output = std::fs::read(folder.join("out/mr-out-0")).unwrap_or_default();
    std::fs::remove_dir_all(&folder).unwrap();
    (coordinator.join().unwrap(), output)
}

#[test]
fn a_worker_that_computes_without_awaiting_is_not_declared_dead() {
    let (summary, output) = outcome("slow", slow, &["x"], None);
    let progress = summary.unwrap().progress;
    assert_eq!((progress.buried, progress.retries, output.as_slice()), (0, 0, &b"x"[..]));
}

#[test]
fn a_panic_in_the_partition_function_fails_the_job() {
    let (ended, _) = outcome("panicking_partition", panicking_partition, &["x"], None);
    let why = ended.unwrap_err();
    assert!(matches!(why, coordinator::Error::Job(_)), "{why}");
    assert!(why.to_string().ends_with("the application panicked on the key \"x\": no partition"), "{why}");
}

#[test]
fn large_output_of_few_records_is_spilled() {
    let (summary, _) = outcome("expanding", expanding, &["1\n2\n3\n4\n5\n6\n"], None);
    // With its entry in the buffer, the output of two records exceeds the memory.
    let seen = summary.unwrap().counters["spills seen"];
    assert!(seen >= 1 + 1 + 2 + 2, "{seen} spills seen by six records");
}

#[test]
fn a_bad_record_is_named_and_skipped_only_in_its_own_file() {
    let files = &["a\nb", "", "c\nbad\nd\n", "e\nf\n"];
    let why = outcome("bad_record", listing, files, None).0.unwrap_err().to_string();
    assert!(why.contains("the record at byte 2 of ") && why.ends_with("in-2: a bad line"), "{why}");
    let (summary, output) = outcome("skipped_record", listing, files, Some(2));
    assert_eq!(summary.unwrap().counters["records skipped"], 1);
    let expected = "in-0 0 a\nin-0 2 b\nin-2 0 c\nin-2 6 d\nin-3 0 e\nin-3 2 f\n";
    assert_eq!(String::from_utf8(output).unwrap(), expected);
}
