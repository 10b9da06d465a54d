//! Logs what runs read from the host, such as file metadata and environment variables. The main
//! process, its workers and their forks all append JSON lines to the same file.
//!
//! Each result is logged before it is used, so even a killed run's inputs are recorded. Repeated
//! results are skipped, so the file does not grow with the number of seeds.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{Answer, Query};

pub(super) struct Journal {
    /// It is opened for each use, since forks would share the position of an open file.
    path: PathBuf,
    /// The number of bytes that `stories` covers.
    position: u64,
    stories: BTreeMap<String, BTreeMap<Query, Noted>>,
}

/// The latest answer to a query.
#[derive(Clone)]
pub struct Noted {
    pub answer: Answer,
    /// Whether an earlier one was different.
    pub has_changed: bool,
}

#[derive(Serialize, Deserialize)]
struct Line {
    story: String,
    query: Query,
    answer: Answer,
}

impl Journal {
    pub(super) fn new(path: &Path) -> Journal {
        Journal { path: path.to_owned(), position: 0, stories: BTreeMap::new() }
    }

    pub(super) fn of(&mut self, story: &str) -> BTreeMap<Query, Noted> {
        self.catch_up();
        self.stories.get(story).cloned().unwrap_or_default()
    }

    pub(super) fn note(&mut self, story: &str, query: &Query, answer: &Answer) {
        let is_new = |journal: &Journal| {
            journal.stories.get(story).and_then(|all| all.get(query)).is_none_or(|it| it.answer != *answer)
        };
        if is_new(self) {
            self.catch_up();
        }
        if is_new(self) {
            let line = Line { story: story.to_owned(), query: query.clone(), answer: answer.clone() };
            let text = serde_json::to_string(&line).unwrap_or_default() + "\n";
            // If the write fails, only mark the journal as incomplete: a full host disk must not
            // affect the run.
            let written = File::options()
                .append(true)
                .open(&self.path)
                .and_then(|mut it| it.write_all(text.as_bytes()));
            if written.is_err() {
                _ = self.mark_incomplete();
            }
        }
    }

    /// Makes the file read-only, which works even on a full disk.
    fn mark_incomplete(&self) -> io::Result<()> {
        let mut permissions = self.path.metadata()?.permissions();
        permissions.set_readonly(true);
        fs::set_permissions(&self.path, permissions)
    }

    pub(super) fn has_gaps(&self) -> bool {
        self.path.metadata().is_ok_and(|found| found.permissions().readonly())
    }

    /// Reads the complete lines that were added since the last call.
    pub(super) fn catch_up(&mut self) {
        let mut bytes = Vec::new();
        if let Ok(mut file) = File::open(&self.path) {
            _ = file.seek(SeekFrom::Start(self.position)).and_then(|_| file.read_to_end(&mut bytes));
        }
        for line in bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
            self.position += line.len() as u64;
            let Ok(Line { story, query, answer }) = serde_json::from_slice(line) else { continue };
            let all = self.stories.entry(story).or_default();
            let has_changed = all.get(&query).is_some_and(|old| old.has_changed || old.answer != answer);
            all.insert(query, Noted { answer, has_changed });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inputs::Kind;

    #[test]
    fn an_answer_is_written_once_by_all_processes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let query = Query { name: "/x".into(), kind: Kind::Link };
        for target in ["a", "a", "b", "b"] {
            Journal::new(file.path()).note("s", &query, &Answer::Text(target.into()));
        }
        assert_eq!(std::fs::read_to_string(&file).unwrap().lines().count(), 2);
        let mut journal = Journal::new(file.path());
        let noted = &journal.of("s")[&query];
        assert!(noted.has_changed && noted.answer == Answer::Text("b".into()));
        assert!(journal.of("other").is_empty());
    }
}
