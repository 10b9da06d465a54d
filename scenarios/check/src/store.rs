//! The folder `store/` of Jepsen and Maelstrom: `store/TEST/TIME/` has the history and the log of one run.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use stormglass_checker::Sort;
use stormglass_checker::format::edn::{Dialect, Reader, Value};
use stormglass_checker::format::events::Log;
use stormglass_checker::workloads::Workload;

use super::print_note;
use stormglass_harness::internal::printable;

/// The files of a run that have its events, the most complete first.
const HISTORIES: [&str; 4] = ["history.edn", "history.json", "history.txt", LOG];
const LOG: &str = "jepsen.log";

/// A history to check.
pub(super) struct History {
    pub(super) file: String,
    /// Why there is nothing to read, for a folder.
    pub(super) error: Option<String>,
    pub(super) test: Test,
}

/// What a run says of its own test.
#[derive(Default)]
pub(super) struct Test {
    pub(super) workload: Option<Workload>,
    /// The consistency models of transactions.
    pub(super) levels: Vec<String>,
    /// The total and the accounts of a bank.
    pub(super) total: Option<i64>,
    pub(super) accounts: Vec<String>,
    /// Whether the run has a log and no history, which is written at its end.
    pub(super) is_unfinished: bool,
}

/// Returns the histories that an argument names: a file, or the runs below a folder. If some of them are of the
/// `wanted` workload, those of others are left out.
pub(super) fn histories(argument: &str, wanted: Option<Workload>) -> Vec<History> {
    let path = Path::new(argument);
    if argument == super::STDIN || !path.is_dir() {
        return vec![History::of(path)];
    }
    let mut files = Vec::new();
    let error = match find(path, &mut files) {
        Err(error) => error,
        Ok(()) if files.is_empty() => {
            let names = HISTORIES.join(", ");
            format!(
                "{argument}: expected a file; it is a directory, and has no run of Jepsen or Maelstrom ({names})"
            )
        }
        Ok(()) => {
            let mut runs: Vec<History> = files.iter().map(|file| History::of(file)).collect();
            if wanted.is_some() && runs.iter().any(|run| run.test.workload == wanted) {
                runs.retain(|run| run.test.workload.is_none() || run.test.workload == wanted);
            }
            if let skipped @ 1.. = files.len() - runs.len() {
                print_note(printable(&format!(
                    "{argument}: runs of other workloads were skipped: {skipped}"
                )));
            }
            return runs;
        }
    };
    vec![History { file: argument.to_owned(), error: Some(error), test: Test::default() }]
}

/// Finds the history of each run. It follows no link, since `latest` and `current` repeat runs, and enters no
/// run, since `independent/` repeats its history.
fn find(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), String> {
    let history = HISTORIES.iter().map(|name| folder.join(name)).find(|file| file.is_file());
    if history.is_some() || folder.join("test.jepsen").is_file() {
        match history.filter(|file| !file.ends_with(LOG) || may_have_events(file)) {
            Some(file) => files.push(file),
            None => {
                print_note(printable(&format!("{:?}: skipped, for the run has no history", folder.display())))
            }
        }
        return Ok(());
    }
    let failed = |error| format!("{}: {error}", folder.display());
    let mut folders = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if entry.file_type().map_err(failed)?.is_dir() {
            folders.push(entry.path());
        }
    }
    folders.order();
    folders.iter().try_for_each(|folder| find(folder, files))
}

fn may_have_events(log: &Path) -> bool {
    File::open(log).map_or(true, |file| Log::new("", BufReader::new(file)).next().is_some())
}

impl History {
    fn of(file: &Path) -> Self {
        let is_of_run = HISTORIES.iter().any(|name| file.ends_with(name));
        let whole = fs::canonicalize(file).ok().filter(|_| is_of_run);
        let test = whole.as_deref().and_then(Path::parent).map_or_else(Test::default, Test::of);
        Self { file: file.display().to_string(), error: None, test }
    }
}

impl Test {
    /// Reads the map of the test, which Jepsen logs before a run with one entry per line. Without a log, the
    /// folder above the run has the name of the workload.
    fn of(run: &Path) -> Self {
        const BEGINNING: u64 = 4 << 20;
        let name = run.parent().and_then(Path::file_name).and_then(|name| name.to_str());
        let mut test = Test { workload: name.and_then(|name| name.parse().ok()), ..Test::default() };
        let Ok(log) = File::open(run.join(LOG)) else { return test };
        test.is_unfinished = HISTORIES.iter().all(|name| *name == LOG || !run.join(name).exists());
        let lines = BufReader::new(log.take(BEGINNING)).split(b'\n').map_while(Result::ok);
        let lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
        let map = lines.skip_while(|line| !line.trim_end().ends_with("Running test:")).skip(1);
        for line in map.take_while(|line| line.starts_with([' ', '{'])) {
            let entry = line[1..].strip_prefix(':').and_then(|entry| entry.split_once(' '));
            let Some((key, value)) = entry else { continue };
            let names = names(value);
            match key {
                "workload" => test.workload = names.first().and_then(|name| name.parse().ok()),
                "consistency-models" => test.levels = names,
                "total-amount" => test.total = names.first().and_then(|total| total.parse().ok()),
                "accounts" => test.accounts = names,
                _ => {}
            }
        }
        test
    }
}

/// Returns the names or numbers of the first value of a text, which may be a list; none if the value continues on
/// the next line.
fn names(text: &str) -> Vec<String> {
    let first = Reader::new("", format!("[{text}\n]").as_bytes(), Dialect::Edn).next();
    let Some(Ok((_, value))) = first else { return Vec::new() };
    let name = |value: &Value| value.name().map(str::to_owned).or_else(|| value.text());
    value.items().unwrap_or(std::slice::from_ref(&value)).iter().filter_map(name).collect()
}
