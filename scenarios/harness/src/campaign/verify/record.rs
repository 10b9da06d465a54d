//! Remembers how far the verification of a fix has come, in the file `NAME.fix` next to the finding `NAME.json`.
//!
//! A verification that runs out of time continues from there, and one that has finished is not repeated. The record is
//! a file of its own, since the finding is an input, which no command replaces.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{BLIND_TRIES, FixStatus};
use crate::campaign::{Reproduction, SavedRun, build, write_atomically};
use crate::outcome::{RunResult, StoryKind, Tolerance};
use crate::run::Catalog;
use crate::support::inputs::hash_text;
use crate::support::{pretty, print_note};

/// The content of the file.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct RecordFile {
    /// The hash of the finding, so that the record does not count for another one with the same name.
    finding: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    finished: Option<FinishedSearch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unfinished: Option<UnfinishedSearch>,
}

/// The result of a verification in which enough runs have passed, and none has failed.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct FinishedSearch {
    /// Whether the runs show a fix. Earlier versions also saved runs that did not, because the rate was unknown.
    is_verified: bool,
    pub(super) passed: u64,
    pub(super) baseline: Reproduction,
}

/// The progress of a verification that was cut short before any run failed. The next one continues from here.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct UnfinishedSearch {
    /// The program that made them. They say nothing about another one.
    program: String,
    runs: u64,
    passed: u64,
    baseline: Reproduction,
}

/// The record of one finding.
pub(crate) struct FixRecord {
    /// `None` if there is no place for the record.
    path: Option<PathBuf>,
    stored: RecordFile,
    /// Whether the programs differ from those that failed. If not, nothing is fixed, whatever the file says.
    is_edited: bool,
    /// The identity of the running programs, if it is known.
    program: Option<String>,
}

impl FixRecord {
    /// Reads the record of the finding at `path`, or starts an empty one.
    pub(crate) fn read(finding: &SavedRun, path: &Path, stories: &Catalog) -> Self {
        let text = path.is_file().then(|| fs::read_to_string(path).ok()).flatten();
        // Git may convert the ends of lines.
        let hash = hash_text(String::from_iter(text.iter().flat_map(|it| it.split_whitespace())).as_bytes());
        let mut path = text.map(|_| path.with_extension("fix"));
        let mut stored = RecordFile { finding: hash, ..RecordFile::default() };
        if let Some(file) = &path {
            match fs::read(file).and_then(|bytes| Ok(serde_json::from_slice::<RecordFile>(&bytes)?)) {
                Ok(found) if found.finding == stored.finding => stored = found,
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    print_note(format!(
                        "{} is not the record of a fix, so none is kept: {error}",
                        file.display()
                    ));
                    path = None;
                }
                _ => {}
            }
        }
        let programs = match finding.profile() {
            StoryKind::Linked => Some(String::new()),
            _ => stories.common_hash(std::slice::from_ref(&finding.recipe.story)),
        };
        let program = programs.map(|programs| hash_text([build(), &programs].concat().as_bytes()));
        Self { path, stored, is_edited: !finding.is_of_this_program(), program }
    }

    /// Returns the record that applies if the programs under test are `unchanged` since the failure.
    pub(crate) fn unless(self, unchanged: bool) -> Self {
        Self { is_edited: self.is_edited && !unchanged, ..self }
    }

    /// Withdraws the verification of the finding at `path` if `outcome` has its failure.
    pub(crate) fn withdraw_if_back(finding: &SavedRun, path: &Path, outcome: &RunResult) {
        if finding.recurs_in(outcome, Tolerance::OtherBuild) {
            Self::read(finding, path, &Catalog::default()).store(None, None);
        }
    }

    pub(super) fn finished(&self) -> Option<&FinishedSearch> {
        self.stored.finished.as_ref().filter(|search| self.is_edited && search.is_verified)
    }

    fn unfinished(&self) -> Option<&UnfinishedSearch> {
        self.stored
            .unfinished
            .as_ref()
            .filter(|it| self.is_edited && Some(&it.program) == self.program.as_ref())
    }

    /// Returns the earlier rate of the verification that can continue, so that it is not measured again.
    pub(crate) fn baseline(&self) -> Option<Reproduction> {
        self.unfinished().map(|search| search.baseline.clone()).filter(|rate| rate.failed > 0)
    }

    /// Returns how many runs these programs have made so far, and how many of them have passed.
    pub(super) fn progress(&self, baseline: &Reproduction) -> (u64, u64) {
        // The failures that a run may have and still pass depend on the baseline.
        let search = self.unfinished().filter(|search| search.baseline.others == baseline.others);
        search.map_or((0, 0), |search| (search.runs, search.passed))
    }

    pub(super) fn save_progress(&mut self, runs: u64, passed: u64, baseline: &Reproduction) {
        if let Some(program) = self.program.clone().filter(|_| self.is_edited && passed > 0) {
            let search = UnfinishedSearch { program, runs, passed, baseline: baseline.clone() };
            self.store(self.stored.finished.clone(), Some(search));
        }
    }

    /// Saves a verification that has passed as many runs as the failure rate in `baseline` demands. Deletes the
    /// record if the failure is back.
    pub(crate) fn conclude(&mut self, status: &FixStatus, baseline: &Reproduction) {
        if !self.is_edited {
            return;
        }
        let earlier = self.finished().cloned();
        match *status {
            FixStatus::StillFails { .. } => self.store(None, None),
            FixStatus::Verified { .. } => self.store(earlier, None),
            // `--tries` may ask for fewer runs than the rate does.
            FixStatus::NotSeen { passed, .. } if passed >= baseline.needed_tries().unwrap_or(BLIND_TRIES) => {
                let search = FinishedSearch { is_verified: true, passed, baseline: baseline.clone() };
                self.store(earlier.or(Some(search)), None);
            }
            _ => {}
        }
    }

    fn store(&mut self, finished: Option<FinishedSearch>, unfinished: Option<UnfinishedSearch>) {
        let next = RecordFile { finding: self.stored.finding.clone(), finished, unfinished };
        let Some(path) = self.path.as_ref().filter(|_| next != self.stored) else { return };
        let written = if next.finished.is_none() && next.unfinished.is_none() {
            fs::remove_file(path)
        } else {
            pretty(&next).map_err(Into::into).and_then(|text| write_atomically(path, text.as_bytes()))
        };
        // The answer of this verification is still valid, for example in a corpus that is read-only.
        if let Err(error) = written {
            print_note(format!("{} is not updated: {error}", path.display()));
            self.path = None;
        }
        self.stored = next;
    }
}
