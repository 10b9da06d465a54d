//! The processes of a campaign: starts, kills and measures them.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "real processes take real time")]

use std::fmt;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Growth of memory that is accepted, in KiB.
const SLACK: u64 = 4096;

pub(super) struct Watch(Instant);

impl Watch {
    pub(super) fn start() -> Watch {
        Watch(Instant::now())
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

pub(super) fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// A running command.
pub(super) struct Campaign {
    child: Child,
    line: String,
}

impl Campaign {
    pub(super) fn start(program: &Path, folder: &Path, line: &[String]) -> Result<Campaign, String> {
        let mut command = Command::new(program);
        command
            .args(line)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let line = format!("{} {}", program.display(), line.join(" "));
        let child = command.spawn().map_err(|error| format!("{line}: {error}"))?;
        Ok(Campaign { child, line })
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn runs(&mut self) -> Result<bool, String> {
        self.child.try_wait().map(|status| status.is_none()).map_err(|error| error.to_string())
    }

    /// Waits for the end of the command. Findings are no error.
    pub(super) fn wait(mut self) -> Result<(), String> {
        let status = self.child.wait().map_err(|error| error.to_string())?;
        if status.code().is_some_and(|code| code <= 3) {
            Ok(())
        } else {
            Err(format!("{}: {status}", self.line))
        }
    }

    /// Waits until the campaign has saved its state in this folder.
    pub(super) fn waits_for_state(&mut self, folder: &Path) -> Result<(), String> {
        let is_state = |entry: fs::DirEntry| entry.path().extension().is_some_and(|end| end == "state");
        while !fs::read_dir(folder).into_iter().flatten().flatten().any(is_state) {
            if !self.runs()? {
                return Err(format!("{}: ended without a state in {}", self.line, folder.display()));
            }
            pause(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Kills the campaign with `kill -9`. A worker that survives it is an error.
    pub(super) fn kill(mut self) -> Result<(), String> {
        let workers = children(self.id());
        self.child.kill().and_then(|()| self.child.wait()).map_err(|error| error.to_string())?;
        for _ in 0..200 {
            if workers.iter().all(|pid| parent(*pid).is_none()) {
                return Ok(());
            }
            pause(Duration::from_millis(20));
        }
        Err(format!("{}: killed, and its workers {workers:?} still run", self.line))
    }

    /// Kills one of its workers with `kill -9`; returns false if it has only one.
    pub(super) fn kill_a_worker(&self, which: u64) -> bool {
        let workers = children(self.id());
        // A single worker may be retrying a run after an earlier kill; a second kill would be a finding.
        if workers.len() < 2 {
            return false;
        }
        let victim = workers[which as usize % workers.len()].to_string();
        Command::new("kill").args(["-9", &victim]).status().is_ok_and(|status| status.success())
    }
}

impl Drop for Campaign {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

/// Samples of the resident memory of a campaign and of its largest worker, in KiB.
#[derive(Default)]
pub(super) struct Memory(Vec<(u64, u64)>);

impl Memory {
    pub(super) fn sample(&mut self, campaign: u32) {
        let workers = children(campaign).into_iter().filter_map(resident).max();
        if let (Some(campaign), Some(worker)) = (resident(campaign), workers) {
            self.0.push((campaign, worker));
        }
    }

    /// Returns the medians of the `n`th quarter, from 0.
    fn quarter(&self, n: usize) -> (u64, u64) {
        let samples = &self.0[self.0.len() * n / 4..self.0.len() * (n + 1) / 4];
        let median = |of: fn(&(u64, u64)) -> u64| {
            let mut values: Vec<u64> = samples.iter().map(of).collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied().unwrap_or_default()
        };
        (median(|sample| sample.0), median(|sample| sample.1))
    }

    /// Returns an error if the last quarter needs over a tenth more than the second.
    pub(super) fn is_flat(&self) -> Result<(), String> {
        if self.0.len() < 40 {
            return Err(format!("{} samples are too few to measure memory; give more --seeds", self.0.len()));
        }
        let (second, last) = (self.quarter(1), self.quarter(3));
        for (who, before, after) in [("campaign", second.0, last.0), ("workers", second.1, last.1)] {
            if after > before + before / 10 + SLACK {
                return Err(format!("memory of the {who} grows: {before} KiB, then {after} KiB"));
            }
        }
        Ok(())
    }
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "resident, median of each quarter: ")?;
        for n in 0..4 {
            let (campaign, worker) = self.quarter(n);
            let end = if n < 3 { "; " } else { "" };
            write!(f, "campaign {campaign} KiB, largest worker {worker} KiB{end}")?;
        }
        Ok(())
    }
}

fn resident(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.split_whitespace().next()?.parse().ok()
}

/// Returns the parent of a process that runs.
fn parent(pid: u32) -> Option<u32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // `PID (NAME) STATE PARENT …`, where a name may hold anything.
    let mut fields = stat.rsplit(')').next()?.split_whitespace();
    let state = fields.next()?;
    fields.next()?.parse().ok().filter(|_| state != "Z")
}

fn children(of: u32) -> Vec<u32> {
    let processes = fs::read_dir("/proc").into_iter().flatten();
    let ids = processes.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    ids.filter(|pid| parent(*pid) == Some(of)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growing_memory_is_an_error() {
        let memory =
            |grows: u64| Memory((0..100).map(|n| (20_000 + 300 * (n % 3), 50_000 + n * grows)).collect());
        assert_eq!(memory(0).is_flat(), Ok(()));
        let error = memory(400).is_flat().unwrap_err();
        assert!(error.contains("workers grows"), "{error}");
        assert!(Memory(vec![(1, 1); 10]).is_flat().unwrap_err().contains("10 samples"));
    }

    #[test]
    fn a_surviving_child_is_an_error() {
        let line: Vec<String> = ["-c", "sleep 60 & sleep 60 & wait"].map(str::to_owned).to_vec();
        let campaign = Campaign::start(Path::new("/bin/sh"), Path::new("/"), &line).unwrap();
        let sleepers = (0..500).map(|_| {
            pause(Duration::from_millis(2));
            children(campaign.id())
        });
        let sleepers = sleepers.into_iter().find(|found| found.len() == 2).expect("both are started");
        assert!(resident(sleepers[0]).is_some_and(|kib| kib > 0));
        assert!(campaign.kill_a_worker(1));
        // The other child survives its parent.
        let error = campaign.kill().unwrap_err();
        assert!(error.contains("still run"), "{error}");
        for sleeper in sleepers {
            _ = Command::new("kill").args(["-9", &sleeper.to_string()]).stderr(Stdio::null()).status();
        }
    }
}
