//! Finished campaigns on disk, so that an interrupted measurement continues.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::program;

/// A planted bug and the story that must catch it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bug {
    pub(super) name: String,
    pub(super) story: String,
}

/// A campaign to be measured.
#[derive(Clone, Debug)]
pub(super) struct Task {
    pub(super) bug: Bug,
    pub(super) schedule: String,
    pub(super) campaign: u64,
    /// CPU seconds.
    pub(super) budget: u64,
}

/// The result of a campaign.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Measured {
    pub(super) bug: String,
    pub(super) story: String,
    pub(super) schedule: String,
    pub(super) campaign: u64,
    /// Seeds until the bug was caught; `None`: missed.
    pub(super) seeds: Option<u64>,
    /// CPU seconds until then, or until the end of the budget.
    pub(super) cpu: f64,
}

type Key = (String, String, String, u64);

impl Task {
    fn key(&self) -> Key {
        let Bug { name, story } = self.bug.clone();
        (name, story, self.schedule.clone(), self.campaign)
    }
}

/// The first line of a journal: results are comparable only with the same budget and program.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) budget: u64,
    /// Identifies the build.
    pub(super) program: String,
}

/// The finished campaigns, one per line of a file.
pub(super) struct Journal {
    path: PathBuf,
    measured: BTreeMap<Key, Measured>,
}

impl Journal {
    /// Opens the journal, or creates it. A different header is an error.
    pub(super) fn open(path: PathBuf, head: &Head) -> Result<Journal, String> {
        let shown = path.display().to_string();
        if !path.exists() {
            let head = serde_json::to_string(head).map_err(|error| error.to_string())?;
            program::write(&path, &(head + "\n"))?;
            return Ok(Journal { path, measured: BTreeMap::new() });
        }
        let text = fs::read_to_string(&path).map_err(|error| format!("{shown}: {error}"))?;
        // An interruption may leave a partial last line; that campaign is measured again.
        let whole = text.rfind('\n').map_or("", |end| &text[..=end]);
        let mut lines = whole.lines().enumerate();
        let found = lines.next().and_then(|(_, line)| serde_json::from_str::<Head>(line).ok());
        if found.as_ref() != Some(head) {
            return Err(format!(
                "{shown}: measured with another build or --budget; remove it, or name another --journal"
            ));
        }
        let mut measured = BTreeMap::new();
        for (number, line) in lines {
            let one: Measured = serde_json::from_str(line)
                .map_err(|error| format!("{shown}, line {}: {error}", number + 1))?;
            let key = (one.bug.clone(), one.story.clone(), one.schedule.clone(), one.campaign);
            measured.insert(key, one);
        }
        if whole.len() < text.len() {
            program::write(&path, whole)?;
        }
        Ok(Journal { path, measured })
    }

    pub(super) fn has(&self, task: &Task) -> bool {
        self.measured.contains_key(&task.key())
    }

    pub(super) fn add(&mut self, task: &Task, measured: Measured) -> Result<(), String> {
        let line = serde_json::to_string(&measured).map_err(|error| error.to_string())? + "\n";
        let file = fs::OpenOptions::new().append(true).open(&self.path);
        let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
        written.map_err(|error| format!("{}: {error}", self.path.display()))?;
        self.measured.insert(task.key(), measured);
        Ok(())
    }

    /// Returns the results of those tasks that are about this bug.
    pub(super) fn of(&self, bug: &Bug, tasks: &[Task]) -> Vec<Measured> {
        let tasks = tasks.iter().filter(|task| task.bug == *bug);
        tasks.filter_map(|task| self.measured.get(&task.key()).cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(campaign: u64) -> Task {
        let bug = Bug { name: "b".into(), story: "kv/x".into() };
        Task { bug, schedule: "pos".into(), campaign, budget: 1 }
    }

    fn head(budget: u64, program: &str) -> Head {
        Head { budget, program: program.into() }
    }

    #[test]
    fn an_interrupted_journal_continues() {
        let folder = std::env::temp_dir().join(format!("bug-table-{}", std::process::id()));
        let path = folder.join("journal.jsonl");
        let one = Measured {
            seeds: Some(3),
            bug: "b".into(),
            story: "kv/x".into(),
            schedule: "pos".into(),
            ..Measured::default()
        };
        Journal::open(path.clone(), &head(10, "a")).unwrap().add(&task(0), one.clone()).unwrap();
        let mut text = fs::read_to_string(&path).unwrap();
        text.push_str("{\"bug\":\"b\",\"sto");
        fs::write(&path, text).unwrap();
        let mut journal = Journal::open(path.clone(), &head(10, "a")).unwrap();
        assert!(journal.has(&task(0)) && !journal.has(&task(1)));
        journal.add(&task(1), Measured { campaign: 1, ..one.clone() }).unwrap();
        let journal = Journal::open(path.clone(), &head(10, "a")).unwrap();
        assert_eq!(journal.of(&task(0).bug, &[task(0), task(1), task(2)]).len(), 2);
        for other in [head(20, "a"), head(10, "b")] {
            let Err(error) = Journal::open(path.clone(), &other) else { panic!("another head") };
            assert!(error.contains("another build or --budget"), "{error}");
        }
        fs::remove_dir_all(folder).unwrap();
    }
}
