//! Declares the values in the private files that runs have read as secrets.
//!
//! A fork may have opened a file whose values its worker sends and the command prints. So each process learns of the files
//! from the journal.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::Path;

use stormglass_sim::inputs::{self, Answer, Kind, Query};

use super::privacy::Privacy;
use super::settings::visit_values;
use super::store::Manifest;
use crate::support::secrets;

/// The size of the largest file that is searched for values.
const MAX_BYTES: u64 = 1 << 20;

/// The files whose values this process has declared.
#[derive(Default)]
pub(super) struct DeclaredFiles {
    stories: BTreeSet<String>,
    /// The length of the journal at the last update. It grows only with new inputs, so most seeds need no update.
    journal_length: Option<u64>,
    versions: BTreeMap<Query, Answer>,
}

impl DeclaredFiles {
    pub(super) fn watch(&mut self, story: &str) {
        if self.stories.insert(story.to_owned()) {
            self.journal_length = None;
        }
    }

    /// Declares the values of the files that are new in the journal or in the recording.
    pub(super) fn update(&mut self, journal: &File, replayed: Option<&Manifest>) {
        let length = journal.metadata().ok().map(|found| found.len());
        if length.is_some() && std::mem::replace(&mut self.journal_length, length) == length {
            return;
        }
        for story in &self.stories {
            let mut files = replayed.map(|manifest| manifest.answers.clone()).unwrap_or_default();
            for (query, noted) in inputs::noted(story) {
                files.insert(query, noted.answer);
            }
            files.retain(|query, answer| query.kind == Kind::Content && !matches!(answer, Answer::Errno(_)));
            let mut privacy = None;
            for (query, answer) in &files {
                if self.versions.insert(query.clone(), answer.clone()).as_ref() == Some(answer) {
                    continue;
                }
                let path = query.path();
                if let (Answer::Stored { hash, .. }, Some(manifest)) = (answer, replayed) {
                    if manifest.withheld.as_ref().is_some_and(|withheld| withheld.contains(query)) {
                        declare(&path, &manifest.path_of(hash), &files);
                    }
                } else if !privacy
                    .get_or_insert_with(|| Privacy::new(story, files.keys().map(Query::path)))
                    .may_share(&path, &path)
                {
                    declare(&path, &path, &files);
                }
            }
        }
    }
}

/// Declares the values of the file at `path`. `content` is that file, or a copy of it.
fn declare(path: &Path, content: &Path, opened: &BTreeMap<Query, Answer>) {
    let is_small = content.metadata().is_ok_and(|found| found.is_file() && found.len() <= MAX_BYTES);
    let bytes = if is_small { fs::read(content).unwrap_or_default() } else { Vec::new() };
    if bytes.contains(&0) {
        return;
    }
    visit_values(path, &String::from_utf8_lossy(&bytes), &mut |name, value| {
        // A setting such as `"main": "index.js"` names a file, which a stack trace must still show.
        if secrets::has_secret_name(name) || !opened.keys().any(|file| file.name.contains(value)) {
            secrets::add(name, value);
        }
    });
}
