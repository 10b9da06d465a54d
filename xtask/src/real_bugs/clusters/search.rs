//! Runs the seeds of a cluster's story one by one, since only the logs of a failure show which bug it is.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::program;
use crate::real_bugs::measure::{processor_time, skipped};

/// A folder with a `story.toml`, which gets the output of each seed.
pub(super) struct Story<'a> {
    pub(super) stormglass: &'a Path,
    pub(super) folder: PathBuf,
    /// The value of `PATH` in which the story finds its server.
    pub(super) path: OsString,
    pub(super) expect: &'a [String],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Holds,
    Expected,
    OtherFailure,
    Undecided,
}

impl Verdict {
    /// Returns `None` if Stormglass could not run the story.
    fn of(code: i32, output: &str, expect: &[String]) -> Option<Self> {
        // A phrase may be wrapped.
        let output = Vec::from_iter(output.lines().map(str::trim)).join(" ");
        match code {
            0 if !output.contains("this seed tested nothing") => Some(Self::Holds),
            0 | 3 => Some(Self::Undecided),
            1 | 2 if expect.iter().all(|text| output.contains(text)) => Some(Self::Expected),
            1 | 2 => Some(Self::OtherFailure),
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Search {
    pub(super) seconds: f64,
    /// The seed with the expected failure.
    pub(super) found: Option<u64>,
    verdicts: Vec<Verdict>,
}

impl Search {
    fn count(&self, verdict: Verdict) -> u64 {
        self.verdicts.iter().filter(|it| **it == verdict).count() as u64
    }

    /// Returns the number of seeds, and of those that were skipped.
    pub(super) fn seeds(&self) -> String {
        self.verdicts.len().to_string() + &self.skipped()
    }

    /// Describes the search as that of a control.
    pub(super) fn as_control(&self) -> String {
        match self.found {
            Some(seed) => format!("**fails** with seed {seed}"),
            None => {
                format!("{} of {} pass{}", self.count(Verdict::Holds), self.verdicts.len(), self.skipped())
            }
        }
    }

    fn skipped(&self) -> String {
        skipped(self.count(Verdict::OtherFailure), self.count(Verdict::Undecided))
    }
}

impl Story<'_> {
    /// Runs seeds until one produces the expected failure, or `budget` seconds of CPU time are used
    /// up. Returns an error if the failing seed does not fail again when it is rerun.
    pub(super) fn search(&self, seeds: impl Iterator<Item = u64>, budget: f64) -> Result<Search, String> {
        let used = || processor_time(Path::new("/proc/self"));
        let before = used();
        let mut search = Search::default();
        for seed in seeds {
            let verdict = self.run(seed)?;
            search.seconds = used() - before;
            search.verdicts.push(verdict);
            if verdict == Verdict::Expected {
                if self.run(seed)? != verdict {
                    return Err(format!("seed {seed} does not fail again in {}", self.folder.display()));
                }
                search.found = Some(seed);
            }
            if search.found.is_some() || search.seconds >= budget {
                break;
            }
        }
        Ok(search)
    }

    fn run(&self, seed: u64) -> Result<Verdict, String> {
        let mut run = Command::new(self.stormglass);
        run.args(["run", "story.toml", "--logs", "--schedule=random", "--seed", &seed.to_string()]);
        run.current_dir(&self.folder).env("PATH", &self.path).stdin(Stdio::null());
        let ended = run.output().map_err(|error| format!("stormglass does not start: {error}"))?;
        let output = String::from_utf8_lossy(&ended.stdout) + String::from_utf8_lossy(&ended.stderr);
        let log = self.folder.join(format!("{seed}.log"));
        program::write(&log, &output)?;
        let verdict = ended.status.code().and_then(|code| Verdict::of(code, &output, self.expect));
        verdict.ok_or(format!("the story does not run: see {}", log.display()))
    }

    /// Replaces what the folder has by this story, and the scripts of the folder `source`.
    pub(super) fn write(&self, text: &str, source: &Path) -> std::io::Result<()> {
        _ = fs::remove_dir_all(&self.folder);
        fs::create_dir_all(&self.folder)?;
        for file in fs::read_dir(source)? {
            let file = file?;
            if file.path().extension().is_some_and(|extension| extension == "py") {
                fs::copy(file.path(), self.folder.join(file.file_name()))?;
            }
        }
        fs::write(self.folder.join("story.toml"), text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_with_all_texts_counts() {
        let verdict = |code, output| Verdict::of(code, output, &["lost".to_owned(), "snapshot".to_owned()]);
        assert_eq!(verdict(1, "snapshot lost"), Some(Verdict::Expected));
        assert_eq!(verdict(1, "lost"), Some(Verdict::OtherFailure));
        assert_eq!(verdict(0, "snapshot lost"), Some(Verdict::Holds));
        assert_eq!(verdict(0, "this seed tested nothing: no fault struck"), Some(Verdict::Undecided));
        assert_eq!(verdict(3, "snapshot lost"), Some(Verdict::Undecided));
        assert_eq!(verdict(70, "snapshot lost"), None);
    }
}
