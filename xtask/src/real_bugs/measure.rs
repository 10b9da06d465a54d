//! Measures the CPU time until a campaign or a stress loop fails.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, io};

use serde::Deserialize;

use super::servers::Server;

/// The unit of the times in `/proc`, on every Linux that is in use.
const TICK: f64 = 0.01;

/// One version of a case, ready to run.
pub(super) struct Subject {
    pub(super) program: PathBuf,
    /// The working directory, which gets the findings.
    pub(super) scratch: PathBuf,
    /// With a server, the program is the command `stormglass`.
    pub(super) server: Option<Server>,
}

pub(super) struct Search {
    seconds: f64,
    pub(super) failure: Option<String>,
    /// How many seeds passed and failed. `None` if the campaign found the bug, and for a stress loop.
    seeds: Option<Seeds>,
}

/// The number of runs, in total and by verdict, as `stormglass fuzz --json` reports them for one story.
#[derive(Deserialize)]
struct Seeds {
    runs: u64,
    holds: u64,
    safety_violated: u64,
    liveness_violated: u64,
}

impl Seeds {
    fn skipped(&self) -> String {
        let failed = self.safety_violated + self.liveness_violated;
        skipped(failed, self.runs - self.holds - failed)
    }
}

/// Describes the seeds that neither passed nor showed the expected failure, such as ", 2 other, 1 undecided".
pub(super) fn skipped(other: u64, undecided: u64) -> String {
    let note = |count, label| if count == 0 { String::new() } else { format!(", {count} {label}") };
    note(other, "other") + &note(undecided, "undecided")
}

impl Search {
    /// Returns the table cell: the time until the failure, or else the label `missed` with the time and seeds spent.
    pub(super) fn cell(&self, missed: &str) -> String {
        let seeds = self.seeds.as_ref().map(|seeds| format!(" (seeds: {}{})", seeds.runs, seeds.skipped()));
        match self.failure {
            Some(_) => format!("{:.1} s", self.seconds.max(0.1)),
            None => format!("{missed} in {:.0} s{}", self.seconds, seeds.unwrap_or_default()),
        }
    }

    /// Returns the cell of the column "control": how many seeds the fixed version passed, or how soon it failed.
    pub(super) fn as_control(&self) -> String {
        match &self.seeds {
            Some(seeds) => format!("{} of {} pass{}", seeds.holds, seeds.runs, seeds.skipped()),
            None => format!("**fails** after {:.1} s", self.seconds.max(0.1)),
        }
    }
}

impl Subject {
    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.current_dir(&self.scratch).stdin(Stdio::null());
        command.envs(self.server.iter().map(|server| ("PATH", &server.path)));
        command
    }

    /// Starts the program, with its output in a file of the working directory.
    fn start(&self, command: &mut Command, log: &str) -> io::Result<Child> {
        let log = fs::File::create(self.scratch.join(log))?;
        command.stderr(log.try_clone()?).stdout(log).spawn()
    }

    /// Runs the seeds from 0 on one worker, until a finding contains one of the `symptoms` or `budget` CPU seconds
    /// are used up. Returns an error if the finding does not replay, or if there is none and no seed has passed.
    pub(super) fn campaign(&self, budget: f64, symptoms: &[String]) -> Result<Search, String> {
        _ = fs::remove_dir_all(&self.scratch);
        fs::create_dir_all(&self.scratch).map_err(|error| error.to_string())?;
        let mut fuzz = self.command();
        fuzz.arg("fuzz").args(["--from", "0", "--jobs", "1", "--json=fuzz.json"]);
        fuzz.arg(format!("--cpu={:.0}ms", 1e3 * budget));
        fuzz.args(self.server.iter().map(|server| &server.story));
        let mut child = self.start(&mut fuzz, "fuzz.log").map_err(|error| error.to_string())?;
        // The campaign keeps to the budget itself, and finishes its last seeds.
        let (seconds, _) = watch(&mut child, f64::INFINITY, || self.finding(symptoms).is_some());
        let Some(finding) = self.finding(symptoms) else {
            let log = self.scratch.join("fuzz.log");
            let seeds = self.seeds().filter(|seeds| seeds.holds > 0);
            let seeds = seeds.ok_or(format!("no seed has passed or shown the bug: see {}", log.display()))?;
            return Ok(Search { seconds, failure: None, seeds: Some(seeds) });
        };
        let replay =
            self.command().arg("replay").arg(&finding).output().map_err(|error| error.to_string())?;
        let said = String::from_utf8_lossy(&replay.stdout);
        if !matches!(replay.status.code(), Some(1 | 2)) || said.contains("REFUSED") {
            return Err(format!("{} does not replay as a violation:\n{said}", finding.display()));
        }
        let failure = said.lines().take(4).map(str::trim).collect::<Vec<_>>().join(" ");
        Ok(Search { seconds, failure: Some(failure), seeds: None })
    }

    fn seeds(&self) -> Option<Seeds> {
        let text = fs::read(self.scratch.join("fuzz.json")).ok()?;
        let result: serde_json::Value = serde_json::from_slice(&text).ok()?;
        Seeds::deserialize(&result["stories"][0]).ok()
    }

    fn finding(&self, symptoms: &[String]) -> Option<PathBuf> {
        let files = fs::read_dir(self.scratch.join("findings")).ok()?.flatten().map(|entry| entry.path());
        let findings = files.filter(|path| path.extension().is_some_and(|it| it == "json"));
        let is_the_bug = |text: String| symptoms.is_empty() || symptoms.iter().any(|it| text.contains(it));
        findings.filter(|path| fs::read_to_string(path).is_ok_and(is_the_bug)).min()
    }

    /// Runs the workload in a loop on the host, without the simulator. Returns `None` if the bug
    /// cannot occur without injected faults.
    pub(super) fn stress(&self, budget: f64) -> Result<Option<Search>, String> {
        let mut stress = self.command();
        stress.arg("stress");
        let Some(mut stress) = self.server.as_ref().map_or(Some(stress), Server::stress) else {
            return Ok(None);
        };
        stress.current_dir(&self.scratch).stdin(Stdio::null());
        let mut child = self.start(&mut stress, "stress.log").map_err(|error| error.to_string())?;
        let (seconds, has_ended) = watch(&mut child, budget, || false);
        let said = fs::read_to_string(self.scratch.join("stress.log")).unwrap_or_default();
        if self.server.is_some() && has_ended && !said.contains("the client has failed") {
            return Err(format!("the stress loop does not run:\n{said}"));
        }
        Ok((said.trim() != "needs faults").then(|| Search {
            seconds,
            failure: has_ended.then_some(said),
            seeds: None,
        }))
    }
}

/// Waits for `child` to exit, and kills it once `is_done` returns true or it has used `budget`
/// seconds of CPU time. Returns the CPU seconds used, and whether it exited by itself.
#[expect(clippy::disallowed_methods, reason = "no world runs here")]
fn watch(child: &mut Child, budget: f64, is_done: impl Fn() -> bool) -> (f64, bool) {
    let mut seconds = 0.0;
    loop {
        std::thread::sleep(Duration::from_millis(50));
        // The time of a server is gone once its namespace has ended.
        seconds = processor_time(&Path::new("/proc").join(child.id().to_string())).max(seconds);
        let has_ended = !matches!(child.try_wait(), Ok(None));
        if has_ended || seconds >= budget || is_done() {
            _ = child.kill();
            _ = child.wait();
            return (seconds, has_ended);
        }
    }
}

/// Returns the CPU seconds of a process and all its descendants, given its folder in `/proc`.
pub(super) fn processor_time(process: &Path) -> f64 {
    let status = fs::read_to_string(process.join("stat")).unwrap_or_default();
    let fields = status.rsplit(')').next().unwrap_or_default().split_whitespace();
    // Its own time and that of the children that have ended, each in user and kernel mode.
    let ticks: f64 = fields.skip(11).take(4).filter_map(|field| field.parse::<f64>().ok()).sum();
    let threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten();
    let children: String =
        threads.filter_map(|it| fs::read_to_string(it.path().join("children")).ok()).collect();
    let of_children: f64 =
        children.split_whitespace().map(|id| processor_time(&Path::new("/proc").join(id))).sum();
    ticks * TICK + of_children
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_failure_is_neither_the_bug_nor_a_pass() {
        let folder = tempfile::tempdir().unwrap();
        let subject = Subject { program: PathBuf::new(), scratch: folder.path().into(), server: None };
        let write = |name, text| crate::program::write(&folder.path().join(name), text).unwrap();
        write("findings/1.json", r#"{"witness": "db does not start"}"#);
        write(
            "fuzz.json",
            r#"{"stories": [{"runs": 6, "holds": 3, "safety_violated": 1, "liveness_violated": 0}]}"#,
        );
        let symptoms = ["is stale", "are lost"].map(String::from);
        assert_eq!(subject.finding(&symptoms), None);
        let search = Search { seconds: 5.0, failure: None, seeds: subject.seeds() };
        assert_eq!(search.as_control(), "3 of 6 pass, 1 other, 2 undecided");
        write("findings/2.json", r#"{"witness": "writes are lost"}"#);
        assert!(subject.finding(&symptoms).is_some_and(|path| path.ends_with("2.json")));
    }
}
