//! Decides whether a story may run commands on the host. This needs checking because a finding includes a copy of its
//! story, and may come from an untrusted source.

use std::path::{Path, PathBuf};

/// The stories that may run commands on the host.
#[derive(Clone, Default)]
pub enum TrustedStories {
    /// Any story may, because the user chose the story or passed `--allow-host-commands`.
    #[default]
    Any,
    /// Only a story with the same text and folder as the host's file at this canonical path.
    Local(PathBuf),
    Nothing,
}

impl TrustedStories {
    /// Decides how far to trust a finding whose story would be at `story` on the host. A story inside the
    /// finding's folder is assumed to have come with the finding, unless the user works in that folder.
    pub fn of_finding(finding: &Path, story: &Path) -> Self {
        let paths = [&finding.with_file_name("."), story, Path::new(".")];
        let [Ok(folder), Ok(story), Ok(current)] = paths.map(Path::canonicalize) else {
            return Self::Nothing;
        };
        let is_next_to_finding = story.starts_with(&folder);
        let user_works_there = current.starts_with(&folder) && story.starts_with(&current);
        if is_next_to_finding && !user_works_there { Self::Nothing } else { Self::Local(story) }
    }

    pub(super) fn covers(&self, text: &[u8], folder: &Path) -> bool {
        match self {
            Self::Any => true,
            Self::Local(path) => {
                path.parent() == Some(folder) && std::fs::read(path).is_ok_and(|own| own == text)
            }
            Self::Nothing => false,
        }
    }
}
