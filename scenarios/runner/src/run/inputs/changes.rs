//! Compares the files that a finding has recorded with those that are on the host now.
//!
//! A `Query` is one question to the host, such as for a file's content or an environment variable. A finding's
//! `Manifest` has the `Answer` that each query got then, and `Query::ask` gets the answer now.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use stormglass_sim::inputs::{self, Answer, Kind, Noted, Query};

use super::store::{Manifest, has_hash, machine};
use crate::support::inputs::hash_text;
use crate::support::printable;
use crate::support::secrets::has_secret_name;

const MAX_LISTED: usize = 8;

#[derive(Default)]
pub struct InputChanges {
    /// The files with another content.
    pub edited: BTreeSet<PathBuf>,
    /// The files that were read, and are gone.
    pub missing: BTreeSet<PathBuf>,
    /// The paths with another type, mode or target, and those that have appeared or disappeared.
    others: BTreeSet<PathBuf>,
    /// The environment variables of a Compose file whose values have changed since the recording.
    pub variables: Vec<String>,
}

/// Returns whether a path belongs to the host's installed packages. A change there does not count as a fix.
pub fn is_installed(path: &Path) -> bool {
    let tops = ["/bin", "/etc", "/lib", "/lib64", "/sbin", "/usr"];
    tops.iter().any(|top| path.starts_with(top)) && !path.starts_with("/usr/local")
}

/// Formats paths as a short list for a message. Returns `None` if there are none.
pub fn listed(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> Option<String> {
    let mut seen = BTreeSet::new();
    let names =
        paths.into_iter().map(|path| printable(&path.as_ref().to_string_lossy()).replace('\n', "\\n"));
    let mut names: Vec<_> = names.filter(|name| seen.insert(name.clone())).collect();
    if names.len() > MAX_LISTED {
        names[MAX_LISTED] = format!("and {} more", names.len() - MAX_LISTED);
        names.truncate(MAX_LISTED + 1);
    }
    (!names.is_empty()).then(|| names.join(", "))
}

/// Lists the host files that a story's runs have read and that satisfy `is_wanted`.
pub fn files_read_from_host(story: &str, is_wanted: impl Fn(&Noted) -> bool) -> Option<String> {
    let mut reads = inputs::noted(super::journal_key(story));
    reads.retain(|query, noted| matches!(query.kind, Kind::Content | Kind::Names) && is_wanted(noted));
    listed(reads.keys().map(Query::path))
}

/// Returns whether a query reads an environment variable that configures a story. `PATH`, `HOME`
/// and `PWD` are excluded: they vary by host, and the files they locate are compared directly.
pub(super) fn is_setting(query: &Query) -> bool {
    query.kind == Kind::Variable && !["PATH", "HOME", "PWD"].contains(&&*query.name)
}

/// Returns a hash of the environment variables that these loaded stories use, if they use any. Results are shared, and
/// a short value could be guessed from its hash, so those whose names suggest a secret are left out.
pub fn hash_of_variables(stories: &[String]) -> Option<String> {
    let noted = stories.iter().flat_map(|story| inputs::noted(super::journal_key(story)));
    let settings: Vec<_> = noted
        .filter(|(query, _)| is_setting(query) && !has_secret_name(&query.name))
        .map(|(query, noted)| (query.name, noted.answer))
        .collect();
    if settings.is_empty() {
        return None;
    }
    let text = serde_json::to_vec(&settings).ok()?;
    Some(hash_text(&text[..]))
}

impl Manifest {
    /// Returns a note if the host's CPU model or kernel differs from that of the recording.
    pub fn machine_difference(&self) -> Option<String> {
        let here = machine();
        (self.machine != here)
            .then(|| printable(&format!("it was recorded on {}; this is {here}", self.machine)))
    }
}

impl InputChanges {
    pub fn since(manifest: &Manifest) -> Self {
        let mut changes = Self::default();
        for (query, then) in &manifest.answers {
            if !matches!(query.kind, Kind::Variable | Kind::Value | Kind::Secret) {
                changes.compare_file(query, then);
            } else if is_setting(query) && query.ask() != *then {
                changes.variables.push(query.name.clone());
            }
        }
        // Ignore the folders that contain the recording, since saving it may have changed them.
        changes.others.retain(|path| !manifest.path().starts_with(path));
        changes
    }

    fn compare_file(&mut self, query: &Query, then: &Answer) {
        let path = query.path();
        // For a file's content, `ask` returns only the metadata.
        let (set, has_changed) = match (then, &query.ask()) {
            (Answer::Stored { hash, size }, Answer::Metadata(now)) => {
                (&mut self.edited, now.size != *size || !has_hash(&path, hash))
            }
            (Answer::Stored { .. }, _) => (&mut self.missing, true),
            (Answer::Metadata(then), Answer::Metadata(now)) => {
                (&mut self.others, then.mode != now.mode || then.size != now.size)
            }
            (Answer::Names(then), Answer::Names(now)) => {
                let [then, now] = [then, now].map(BTreeSet::from_iter);
                return self.others.extend(then.symmetric_difference(&now).map(|name| path.join(name)));
            }
            // The recorded run could not open the file, so there is no content to compare.
            (Answer::Errno(_), _) if query.kind == Kind::Content => return,
            (then, now) => (&mut self.others, then != now),
        };
        if has_changed {
            set.insert(path);
        }
    }

    pub fn edited_by_user(&self) -> impl Iterator<Item = &PathBuf> {
        self.edited.iter().filter(|path| !is_installed(path))
    }

    /// Lists the changed paths, beginning with the user's own edited files.
    pub fn describe(&self) -> Option<String> {
        listed(self.edited_by_user().chain(&self.edited).chain(&self.missing).chain(&self.others))
    }
}
