//! Saves the result of each mutant, so that an interrupted `stormglass mutants` resumes.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_checker::CollectByInsert;
use stormglass_sim::Schedule;

use crate::campaign::{build, seed_of};
use crate::support::CommandError;
use crate::support::claims::refuse_link;

/// A file with one line per result.
pub(crate) struct SavedResults {
    path: PathBuf,
    file: File,
    answers: BTreeMap<u32, MutantResult>,
}

impl SavedResults {
    /// Opens the results file for this build and these options of the command.
    pub(crate) fn open(folder: &Path, options: &str) -> Result<Self, CommandError> {
        let hash = seed_of(&format!("{} {options}", build()));
        let path = folder.join(format!("mutants-{hash:013x}.state"));
        let error = |error| CommandError::of_file(&path, error);
        fs::create_dir_all(folder).map_err(error)?;
        refuse_link(&path).map_err(error)?;
        let text = fs::read_to_string(&path).unwrap_or_default();
        // The last line is incomplete if the command was killed while it wrote.
        let answers: BTreeMap<u32, MutantResult> =
            text.lines().map_while(|line| serde_json::from_str(line).ok()).collect_by_insert();
        let complete_bytes: usize = text.split_inclusive('\n').take(answers.len()).map(str::len).sum();
        let file = OpenOptions::new().create(true).append(true).open(&path).map_err(error)?;
        file.set_len(complete_bytes as u64).map_err(error)?;
        Ok(Self { path, file, answers })
    }

    /// Returns the number of answers that an earlier command has left.
    pub(crate) fn count(&self) -> usize {
        self.answers.len()
    }

    pub(super) fn answer(&self, mutant: u32) -> Option<MutantResult> {
        self.answers.get(&mutant).cloned()
    }

    pub(super) fn add(&mut self, mutant: u32, answer: &MutantResult) -> Result<(), CommandError> {
        let mut line = serde_json::to_vec(&(mutant, answer))?;
        line.push(b'\n');
        self.file.write_all(&line).map_err(|error| CommandError::of_file(&self.path, error))
    }

    /// Removes the file, once the result has been printed.
    pub(crate) fn remove(self) -> Result<(), CommandError> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}

/// What the runs with a mutant have shown.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "snake_case")]
pub(crate) enum MutantResult {
    /// A run failed.
    Noticed {
        story: String,
        seed: u64,
        schedule: Schedule,
        /// The check that failed, with the violated claim.
        check: String,
        /// The number of runs with the mutant, including the one that failed.
        runs: usize,
    },
    /// No run failed.
    Unnoticed(UnnoticedRuns),
    /// No run reached the mutant.
    Unreached,
    /// The user has declared that tests need not notice the mutant, so it was not run.
    Accepted,
}

/// The runs with a mutant, none of which has failed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct UnnoticedRuns {
    pub(super) stories: Vec<String>,
    pub(super) runs: usize,
    /// The number of runs that differed from the same run without the mutant.
    pub(super) changed: usize,
    /// The number of runs without a verdict.
    pub(super) undecided: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_survive_an_interruption() {
        let folder = tempfile::tempdir().unwrap();
        let mut saved = SavedResults::open(folder.path(), "a").unwrap();
        saved.add(7, &MutantResult::Unreached).unwrap();
        saved.add(9, &MutantResult::Accepted).unwrap();
        saved.file.write_all(b"[10,{\"resu").unwrap();
        let mut saved = SavedResults::open(folder.path(), "a").unwrap();
        assert_eq!(
            (saved.count(), saved.answer(9), saved.answer(10)),
            (2, Some(MutantResult::Accepted), None)
        );
        saved.add(10, &MutantResult::Accepted).unwrap();
        assert_eq!(SavedResults::open(folder.path(), "a").unwrap().count(), 3);
        assert_eq!(SavedResults::open(folder.path(), "b").unwrap().count(), 0);
        saved.remove().unwrap();
        assert_eq!(SavedResults::open(folder.path(), "a").unwrap().count(), 0);
    }
}
