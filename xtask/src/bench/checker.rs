//! `cargo xtask bench checker`: the speed of the checker, compared with another checker.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::cases::{CASES, Case};
use super::{Peer, ResultLine, benchmark, result_line, target_directory};
use crate::{median, page};

/// Measures time and memory of the checker on recorded and generated histories
#[derive(clap::Args)]
pub(super) struct Checker {
    /// A folder with recorded histories; those that are not in it are generated, or left out
    #[arg(long)]
    data: Option<PathBuf>,
    /// The number of runs for each history, of which the median counts
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Another checker to run in turn with this one: a program that takes a model and files, and prints a line with
    /// RESULT, cpu_ms, rss_mb and verdict
    #[arg(long, value_name = "NAME=PATH")]
    against: Vec<Peer>,
    /// Prints the rows as JSON
    #[arg(long)]
    json: bool,
    /// Write the table to docs/evaluation/performance.md, with this text as the description of the host
    #[arg(long, value_name = "TEXT")]
    write: Option<String>,
}

/// The time in milliseconds after which a program is run only once.
const LONG: f64 = 5_000.0;

/// The results of one program on one history.
#[derive(Default, serde::Serialize)]
struct Measured {
    cpu_ms: Vec<f64>,
    rss_mb: f64,
    operations: f64,
    /// The numbers of histories that are linearizable, not linearizable and undecided, or `memory`.
    verdict: String,
}

impl Measured {
    fn ms(&self) -> f64 {
        median(self.cpu_ms.clone())
    }

    fn add(&mut self, line: &ResultLine) {
        self.cpu_ms.extend(line.number("cpu_ms"));
        self.rss_mb = self.rss_mb.max(line.number("rss_mb").unwrap_or_default());
        self.operations = line.number("operations").unwrap_or_default();
        self.verdict = line.word("verdict").unwrap_or_default().to_owned();
    }

    fn is_decided(&self) -> bool {
        self.verdict != "memory" && self.verdict.ends_with("/0")
    }

    fn is_complete(&self) -> bool {
        self.cpu_ms.first().is_some_and(|ms| *ms > LONG) || self.verdict == "memory"
    }

    /// Formats the time; with a `>` if there was no verdict.
    fn time(&self) -> String {
        let sign = if self.is_decided() { "" } else { "> " };
        match self.ms() {
            ms if ms >= 1000.0 => format!("{sign}{:.1} s", ms / 1000.0),
            ms if ms >= 10.0 => format!("{sign}{ms:.0} ms"),
            ms => format!("{sign}{ms:.2} ms"),
        }
    }
}

#[derive(serde::Serialize)]
struct Row {
    history: &'static str,
    ours: Measured,
    theirs: Vec<Measured>,
}

impl Checker {
    pub(super) fn run(&self) -> Result<(), String> {
        let ours = benchmark("stormglass-checker", "judging")?;
        let mut rows = Vec::new();
        for case in &CASES {
            match self.files(case, &ours)? {
                Some(files) => rows.push(self.measure(case, &ours, &files)?),
                None if self.write.is_some() => return Err(format!("{}: no file {}", case.name, case.file)),
                None => eprintln!("{}: left out, since there is no file {}", case.name, case.file),
            }
            if !self.json {
                println!("{}", rows.last().map(|row| self.line(row)).unwrap_or_default());
            }
        }
        if self.json {
            println!("{}", serde_json::to_string_pretty(&rows).map_err(|error| error.to_string())?);
        }
        let Some(machine) = &self.write else { return Ok(()) };
        let lines: Vec<String> = rows.iter().map(|row| self.line(row)).collect();
        let table = format!("{machine}\n\n{}{}\n", self.head(), lines.join("\n"));
        page::rewrite("evaluation/performance", "bench checker", &[&table])
    }

    /// Returns the files of a case; `None` if there are none.
    fn files(&self, case: &Case, ours: &Path) -> Result<Option<Vec<String>>, String> {
        let below = |dir: &PathBuf| found(&dir.join(case.file));
        let files = self.data.as_ref().map(below).transpose()?.unwrap_or_default();
        let Some(arguments) = case.generate.filter(|_| files.is_empty()) else {
            return Ok((!files.is_empty()).then_some(files));
        };
        let dir = target_directory().join("judging");
        fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
        let file = dir.join(case.file).with_extension("jsonl");
        let output = fs::File::create(&file).map_err(|error| format!("{}: {error}", file.display()))?;
        let status = Command::new(ours).arg("generate").args(arguments).stdout(Stdio::from(output)).status();
        match status.is_ok_and(|status| status.success()) {
            true => Ok(Some(vec![file.display().to_string()])),
            false => Err(format!("could not generate {}", file.display())),
        }
    }

    /// Runs the programs in turn, so that changes of the host's speed affect all of them.
    fn measure(&self, case: &Case, ours: &Path, files: &[String]) -> Result<Row, String> {
        let run = |program: &Path| {
            let arguments: Vec<&str> =
                std::iter::once(case.model).chain(files.iter().map(String::as_str)).collect();
            result_line(program, &arguments)
        };
        let mut first = Measured::default();
        let mut theirs: Vec<Measured> = self.against.iter().map(|_| Measured::default()).collect();
        for _ in 0..self.runs {
            if !first.is_complete() {
                run(ours)?.iter().for_each(|line| first.add(line));
            }
            for (peer, measured) in
                self.against.iter().zip(&mut theirs).filter(|(_, theirs)| !theirs.is_complete())
            {
                run(&peer.path)?.iter().for_each(|line| measured.add(line));
            }
        }
        let differs = |other: &&Measured| other.is_decided() && other.verdict != first.verdict;
        match theirs.iter().find(differs) {
            Some(other) => Err(format!("{}: {} here, {} there", case.name, first.verdict, other.verdict)),
            None => Ok(Row { history: case.name, ours: first, theirs }),
        }
    }

    fn head(&self) -> String {
        let peers: String = self.against.iter().map(|peer| format!(" {0} | {0}, MB |", peer.name)).collect();
        let columns = 5 + 2 * self.against.len();
        format!(
            "| history | operations |{peers} Stormglass | MB | operations per second |\n|{}\n",
            "---|".repeat(columns)
        )
    }

    fn line(&self, row: &Row) -> String {
        let theirs = |other: &Measured| match other.cpu_ms.is_empty() {
            true => " | |".to_owned(),
            false => format!(" {} | {:.0} |", other.time(), other.rss_mb),
        };
        let Row { history, ours, .. } = row;
        format!(
            "| {history} | {:.0} |{} {} | {:.0} | {} |",
            ours.operations,
            row.theirs.iter().map(theirs).collect::<String>(),
            ours.time(),
            ours.rss_mb,
            rounded(ours.operations * 1000.0 / ours.ms())
        )
    }
}

/// Formats a number with two significant digits, in thousands or millions.
fn rounded(number: f64) -> String {
    match number {
        number if number >= 1e7 => format!("{:.0} million", number / 1e6),
        number if number >= 1e6 => format!("{:.1} million", number / 1e6),
        number => format!("{:.0},000", number / 1e3),
    }
}

/// Returns the files that match a pattern, which may have a `*` in the file name.
fn found(pattern: &Path) -> Result<Vec<String>, String> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let Some((head, tail)) = name.split_once('*') else {
        return Ok(pattern.is_file().then(|| pattern.display().to_string()).into_iter().collect());
    };
    let dir = pattern.parent().unwrap_or(Path::new(""));
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(|error| format!("{}: {error}", dir.display()))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name.starts_with(head) && name.ends_with(tail) {
            files.push(path.display().to_string());
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_verdict_is_a_lower_bound() {
        let measured = |verdict: &str| Measured {
            cpu_ms: vec![1500.0],
            verdict: verdict.to_owned(),
            ..Measured::default()
        };
        assert_eq!(measured("0/1/0").time(), "1.5 s");
        assert_eq!(measured("0/0/1").time(), "> 1.5 s");
        assert_eq!(measured("memory").time(), "> 1.5 s");
    }

    #[test]
    fn rates_are_rounded() {
        assert_eq!(
            [12_340.0, 1_230_000.0, 56_700_000.0].map(rounded),
            ["12,000", "1.2 million", "57 million"]
        );
    }
}
