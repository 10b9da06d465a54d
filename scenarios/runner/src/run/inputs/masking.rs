//! Declares as secrets the values in the private files that runs have read.
//!
//! One process may open a file, and another print its values: they pass from a fork through its worker to the command.
//! So each process finds the files in the shared journal.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use stormglass_sim::inputs::{self, Answer, Kind, Query};

use super::privacy::Privacy;
use super::settings::{read_text, visit_values};
use super::store::Manifest;
use crate::outcome::without_values;
use crate::support::secrets;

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
            let recorded_folder = replayed.and_then(|manifest| inputs::working_directory(&manifest.answers));
            let folders = Vec::from_iter(recorded_folder.into_iter().chain(std::env::current_dir()));
            for folder in &folders {
                secrets::add_folder(folder);
            }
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
                        declare(&path, &manifest.path_of(hash), &files, &folders);
                    }
                } else if !privacy
                    .get_or_insert_with(|| Privacy::new(story, files.keys().map(Query::path)))
                    .may_share(&path, &path)
                {
                    declare(&path, &path, &files, &folders);
                }
            }
        }
    }
}

/// The names under which the values of one file are shown.
struct ValueLabels {
    /// The file's path within the project, so that it is the same in every checkout.
    file: String,
    /// For each name, numbers its distinct texts (without their variable parts) in the order of the file.
    wordings: BTreeMap<String, BTreeMap<String, usize>>,
}

impl ValueLabels {
    fn new(path: &Path, folders: &[PathBuf]) -> Self {
        let within = folders.iter().find_map(|folder| path.strip_prefix(folder).ok());
        let file = within.map(Path::as_os_str).or(path.file_name()).unwrap_or_default();
        Self { file: file.display().to_string(), wordings: BTreeMap::new() }
    }

    /// Returns a label such as `error 2 in messages.json`, which a failure's id keeps. A value gets only its name if the
    /// id would ignore it anyway, or if it is a password, which differs between machines.
    fn label(&mut self, name: &str, value: &str) -> String {
        let wording = without_values(value);
        if !wording.contains(char::is_alphabetic) || secrets::is_password_name(name) && !value.contains(' ') {
            return name.to_owned();
        }
        let known = self.wordings.entry(name.to_owned()).or_default();
        let next = known.len() + 1;
        match *known.entry(wording).or_insert(next) {
            1 => format!("{name} in {}", self.file),
            number => format!("{name} {number} in {}", self.file),
        }
    }
}

/// Declares the values of the file at `path`. `content` is that file, or a copy of it. `folders` are the current folders
/// of the recording and of this process.
fn declare(path: &Path, content: &Path, opened: &BTreeMap<Query, Answer>, folders: &[PathBuf]) {
    let mut labels = ValueLabels::new(path, folders);
    visit_values(path, &read_text(content), &mut |name, value| {
        let label = labels.label(name, value);
        // A setting such as `"main": "index.js"` names a file, which a stack trace must still show.
        if secrets::has_secret_name(name) || !opened.keys().any(|file| file.name.contains(value)) {
            secrets::add_labelled(name, &label, value);
        }
    });
}
