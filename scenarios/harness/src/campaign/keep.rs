//! Keeps a failure as a finding. Campaigns, tests, `exec` and the other commands all save their failures here.
//!
//! A finding stands for the first failure of its run, and for those of the same violation. A run with further failures
//! therefore has further findings, each of which has another failure first.

use std::io;
use std::path::{Path, PathBuf};

use super::{Reproduction, SavedRun, write_atomically};
use crate::outcome::Failure;
use crate::run::Catalog;

/// A finding and its file.
#[derive(Clone)]
pub(crate) struct KeptFinding {
    pub(crate) path: PathBuf,
    pub(crate) finding: SavedRun,
}

impl SavedRun {
    /// Returns the finding of the same run that stands for `failure`.
    pub(crate) fn led_by(mut self, failure: &Failure) -> Self {
        if !self.failures().contains(&failure)
            && let Some(run) = &mut self.expected
        {
            run.put_first(&[failure.id()]);
            // The summary says what another failure needs.
            (self.signature, self.summary) = (run.signature(), None);
        }
        self
    }

    /// Returns the path under which the finding is saved in `folder`.
    pub(crate) fn path_in(&self, folder: &Path) -> PathBuf {
        free_path(folder.join(self.file_name()), &self.ids())
    }

    /// Saves the finding in `folder`, under its usual name.
    pub(crate) fn keep_in(self, folder: &Path, stories: Option<&Catalog>) -> io::Result<KeptFinding> {
        let usual = folder.join(self.file_name());
        self.keep(usual, stories, Reproduction::default())
    }

    /// Saves the finding as `usual`, or next to it if that is the finding of another failure. With `stories`, it also
    /// saves the recorded inputs. `rate` is how often similar runs fail, which `replay` needs to verify a fix.
    pub(crate) fn keep(
        mut self,
        usual: PathBuf,
        stories: Option<&Catalog>,
        rate: Reproduction,
    ) -> io::Result<KeptFinding> {
        let path = free_path(usual, &self.ids());
        if let Some(file) = self.expected.as_mut().and_then(|run| run.file.as_mut()) {
            *file = path.display().to_string();
        }
        self.write(&path, stories, rate)?;
        Ok(KeptFinding { path, finding: self })
    }

    /// Writes the finding to `path`, whatever is there.
    pub(crate) fn write(&self, path: &Path, stories: Option<&Catalog>, rate: Reproduction) -> io::Result<()> {
        write_atomically(path, &self.text(path, stories, rate)?)
    }
}

/// Returns the path for a finding that stands for the failures `ids`. That is `usual`, unless this would replace the
/// finding of another failure: then the first id becomes part of the name.
pub(crate) fn free_path(usual: PathBuf, ids: &[String]) -> PathBuf {
    let is_covered = |old: Vec<String>| {
        old.first().is_none_or(|first| Some(first) == ids.first()) && old.iter().all(|id| ids.contains(id))
    };
    let is_free =
        |path: &PathBuf| !path.is_file() || SavedRun::load(path).is_ok_and(|old| is_covered(old.ids()));
    let name = usual.file_name().unwrap_or_default().to_string_lossy();
    let endings = [".min.json", ".other.json", ".json"];
    let (stem, ending) =
        endings.iter().find_map(|it| Some((name.strip_suffix(it)?, *it))).unwrap_or((&name, ""));
    let id = ids.first().map_or("", String::as_str);
    // Two runs may share their first failure, and differ in another.
    let numbers = std::iter::once(String::new()).chain((2..).map(|number: u64| format!("-{number}")));
    let others = numbers.map(|number| usual.with_file_name(format!("{stem}-{id}{number}{ending}")));
    std::iter::once(usual.clone()).chain(others).find(is_free).unwrap_or(usual.clone())
}
