//! Decides whether a missing input, such as the folder of `--corpus`, is misspelt or has not been written yet.

use std::path::Path;

use crate::outcome::Remark;
use crate::support::{CommandError, CommandResult, printable};

/// The usual names of a corpus, which may be missing because git stores no empty folder.
const CORPUS_NAMES: [&str; 2] = ["stormglass-corpus", "corpus"];

/// The most edits by which a name counts as a misspelling of another.
const MAX_EDITS: usize = 2;

/// Returns a warning if the folder of `--corpus` does not exist yet, and is certainly not misspelt. Any other missing
/// folder gives no warning here, and is an error when it is read.
pub(super) fn missing_corpus(path: &Path) -> CommandResult<Option<String>> {
    let is_usual = CORPUS_NAMES.iter().any(|name| path.ends_with(name))
        && parent(path).is_dir()
        && CORPUS_NAMES.iter().all(|name| !path.with_file_name(name).exists());
    let note = missing("--corpus", path, "no earlier finding was replayed")?;
    Ok(if is_usual { note } else { None })
}

/// Returns a warning if the file of `--compare` does not exist yet.
pub(super) fn missing_result(path: &Path) -> CommandResult<Option<String>> {
    missing("--compare", path, "nothing was compared")
}

/// Returns a warning if a path does not exist, and fails if a similar one does.
fn missing(flag: &str, path: &Path, consequence: &str) -> CommandResult<Option<String>> {
    let Some(absent) = path.ancestors().take_while(|path| is_absent(path)).last() else { return Ok(None) };
    // Ignore digits: names that differ only in a date or a shard number are not misspellings of each other.
    let letters =
        |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().replace(char::is_numeric, "");
    let is_similar =
        |other: &Path| (1..=MAX_EDITS).contains(&strsim::osa_distance(&letters(absent), &letters(other)));
    let siblings = parent(absent).read_dir().into_iter().flatten().flatten();
    let text = format!("{flag} {} does not exist", path.display());
    let siblings = siblings.map(|entry| absent.with_file_name(entry.file_name()));
    if let Some(similar) = siblings.filter(|path| is_similar(path)).min() {
        return Err(CommandError::usage(printable(&format!("{text}; did you mean {}?", similar.display()))));
    }
    Ok(Some(Remark::MissingInput { flag, path: &path.display().to_string(), consequence }.to_string()))
}

fn is_absent(path: &Path) -> bool {
    path.file_name().is_some() && matches!(path.try_exists(), Ok(false))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|path| !path.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
