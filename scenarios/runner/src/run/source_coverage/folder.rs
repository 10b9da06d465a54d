//! The folder next to a campaign's state in which its workers record coverage.
//!
//! For each program or library it has `KEY.json` with a [`ProgramCoverage`], and `KEY.code`, a copy with a *probe* at
//! each statement, which records that the statement ran. The first worker that loads the code writes both.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use serde::{Deserialize, Serialize};
use stormglass_sim::process::probes::{self, ProbedCopy};

use super::{LineReader, LineTable, NoCoverage, SourceCoverage};
use crate::support::claims::refuse_link;
use crate::support::{os, print_note, printable};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct ProgramCoverage {
    format: u32,
    /// The file name of a program; `None` for a library.
    program: Option<String>,
    table: Result<LineTable, NoCoverage>,
}

/// Returns the folder of the campaign with this state.
pub fn of_state(state: &Path) -> PathBuf {
    state.with_extension("coverage")
}

/// Creates the coverage folder. Warns if it is missing although the campaign already has runs.
pub fn prepare(state: &Path, has_runs: bool) -> io::Result<()> {
    let folder = of_state(state);
    refuse_link(&folder)?;
    if has_runs && !folder.exists() {
        print_note(format!(
            "warning: {} is gone, and with it the coverage of the earlier runs",
            folder.display()
        ));
    }
    fs::create_dir_all(&folder)?;
    fs::read_dir(&folder)?.try_for_each(|found| refuse_link(&found?.path()))
}

/// Makes the executables of this thread's worlds record their coverage in `folder`.
pub(crate) fn record_in(folder: PathBuf, reader: LineReader) {
    probes::provide_with(Box::new(move |file, path| {
        let program = path.and_then(|path| path.rsplit('/').next());
        copy_of(&folder, file, program, reader).unwrap_or_else(|error| {
            let name = program.unwrap_or("a library");
            print_note(printable(&format!("warning: {name} is not covered: {}: {error}", folder.display())));
            None
        })
    }));
}

/// Opens a file again, since other processes may share the position of its descriptor.
fn reopen(file: &File) -> io::Result<File> {
    File::open(os::shared_path(file)?)
}

/// Reads a whole file, and leaves its position alone.
pub fn content_of(file: &File) -> io::Result<Vec<u8>> {
    fs::read(os::shared_path(file)?)
}

/// Returns the `KEY` of a file, which changes when its content does.
fn key(file: &File) -> io::Result<String> {
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt;
        let it = file.metadata()?;
        // An unlinked file is a new copy of a file on a node's disk, so only its hash identifies it.
        if it.nlink() > 0 {
            return Ok(format!("{:x}-{:x}-{:x}-{:x}", it.dev(), it.ino(), it.ctime(), it.ctime_nsec()));
        }
    }
    Ok(format!("{:016x}", stormglass_sim::inputs::hash(reopen(file)?)?))
}

/// Returns the copy of `file` with probes, creating it if no worker has yet. Returns `None` if it cannot have one.
fn copy_of(
    folder: &Path,
    file: &File,
    program: Option<&str>,
    reader: LineReader,
) -> io::Result<Option<Arc<ProbedCopy>>> {
    let entry = folder.join(key(file)? + ".json");
    let code = entry.with_extension("code");
    if !entry.exists() {
        let lock = File::create(entry.with_extension("lock"))?;
        lock.lock()?;
        if !entry.exists() {
            let table = reader(&reopen(file)?, program).and_then(|table| {
                create_copy(&code, file, &table).map(|()| table).map_err(|error| {
                    _ = fs::remove_file(&code);
                    NoCoverage::Error(format!("cannot use a copy in the folder of --findings: {error}"))
                })
            });
            let program = program.map(str::to_owned);
            let partial = entry.with_extension("partial");
            fs::write(&partial, serde_json::to_vec(&ProgramCoverage { format: FORMAT, program, table })?)?;
            fs::rename(partial, &entry)?;
        }
    }
    code.exists().then(|| open_once(code)).transpose()
}

fn create_copy(path: &Path, file: &File, table: &LineTable) -> io::Result<()> {
    let mut content = Vec::new();
    reopen(file)?.take(table.loaded_length).read_to_end(&mut content)?;
    let entries = table.functions.iter().flat_map(|function| function.entries.iter().copied());
    let statements = table.statements.iter().map(|statement| statement.offset);
    ProbedCopy::create(path, content, statements.chain(entries).collect())?;
    open_once(path.to_owned()).map(drop)
}

#[expect(clippy::disallowed_types, reason = "only one world of a worker runs at a time")]
fn open_once(path: PathBuf) -> io::Result<Arc<ProbedCopy>> {
    static OPEN: std::sync::Mutex<BTreeMap<PathBuf, Arc<ProbedCopy>>> =
        std::sync::Mutex::new(BTreeMap::new());
    let mut open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
    if !open.contains_key(&path) {
        open.insert(path.clone(), Arc::new(ProbedCopy::open(&path)?));
    }
    Ok(open[&path].clone())
}

/// Returns the coverage that a folder has recorded so far.
pub fn read(folder: &Path) -> io::Result<SourceCoverage> {
    let mut coverage = SourceCoverage::default();
    for found in fs::read_dir(folder)? {
        let path = found?.path();
        if path.extension().is_none_or(|str| str != "json") {
            continue;
        }
        let ProgramCoverage { format: FORMAT, program, table } = serde_json::from_slice(&fs::read(&path)?)?
        else {
            return Err(io::Error::other("another version of Stormglass has written it"));
        };
        match (table, program) {
            (Ok(table), _) => coverage.add(table, &ProbedCopy::reached(&path.with_extension("code"))?),
            (Err(why), Some(program)) => _ = coverage.not_covered.insert(program, why),
            (Err(why @ NoCoverage::Error(_)), None) => {
                _ = coverage.not_covered.insert("a library".into(), why)
            }
            // A library that merely lacks debug information is not reported.
            (Err(_), None) => {}
        }
    }
    Ok(coverage)
}
