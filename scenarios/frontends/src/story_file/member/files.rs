//! Reads the host files that a node gets.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use stormglass_sim::inputs::{self, Preloaded};

use crate::assertions::{STOP_FAULTS, mentions_setup};

/// The most levels of a folder in `files`. More are a cycle of links.
const MAX_DEPTH: usize = 32;

/// A host file that is copied to a node's disk.
pub(in crate::story_file) struct Copied {
    /// The path on the host, as written in the story file.
    pub(in crate::story_file) source: PathBuf,
    pub(in crate::story_file) content: Vec<u8>,
    pub(super) modified_seconds: i64,
    pub(super) preloaded: Preloaded,
}

/// The permissions of a copied file or folder. Its owner may always read and write it, even if the checkout is
/// read-only.
pub(super) struct Mode {
    pub(super) path: PathBuf,
    pub(super) bits: u32,
    pub(super) is_folder: bool,
}

/// Reads a file, or all files below a folder, and returns their modes. `source` begins at `folder`.
pub(super) fn copy(
    folder: &Path,
    source: &Path,
    target: &Path,
    files: &mut BTreeMap<PathBuf, Copied>,
    depth: usize,
) -> Result<Vec<Mode>, String> {
    let path = folder.join(source);
    let failed = |why: &dyn std::fmt::Display| format!("cannot copy {}: {why}", path.display());
    let found = inputs::metadata(&path).map_err(|error| failed(&error))?;
    // The write bits of others depend on the umask of a checkout, and servers reject such files.
    let mode = |of_owner| Mode {
        path: target.to_owned(),
        bits: found.mode & 0o755 | of_owner,
        is_folder: found.is_dir(),
    };
    if found.is_file() {
        let (preloaded, content) = Preloaded::read(&path).map_err(|error| failed(&error))?;
        // A replay lacks the content of a file that nothing opens, so what follows from it is recorded.
        let detect = || match content.starts_with(b"#!") || content.starts_with(b"\x7fELF") {
            true => Ok("yes".to_owned()),
            false => Err(std::io::ErrorKind::NotFound.into()),
        };
        let is_program = inputs::remember(&format!("{} is a program", path.display()), detect).is_ok();
        if mentions_setup(&content) || memchr::memmem::find(&content, STOP_FAULTS.as_bytes()).is_some() {
            preloaded.note_opened();
        }
        files.insert(
            target.to_owned(),
            Copied { source: source.to_owned(), content, modified_seconds: found.seconds, preloaded },
        );
        return Ok(vec![mode(if is_program { 0o700 | (found.mode & 0o044) >> 2 } else { 0o600 })]);
    }
    if !found.is_dir() || depth == MAX_DEPTH {
        return Err(failed(&"it is neither a regular file nor a folder"));
    }
    let mut modes = vec![mode(0o700)];
    for name in inputs::names(&path).map_err(|error| failed(&error))? {
        modes.extend(copy(folder, &source.join(&name), &target.join(&name), files, depth + 1)?);
    }
    Ok(modes)
}
