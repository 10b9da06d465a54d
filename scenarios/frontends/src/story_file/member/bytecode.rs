//! Keeps the bytecode of copied Python code valid, so that a start does not compile it again.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::Copied;

/// Returns the modification times that source files must keep, because a copied cache records them.
/// Other files lose their times, so that a run depends only on the contents of its files.
pub(super) fn times_to_keep(files: &BTreeMap<PathBuf, Copied>) -> BTreeMap<PathBuf, Duration> {
    let mut times = BTreeMap::new();
    for (path, cache) in files {
        if let Some((path, source)) = source_of(path).and_then(|source| files.get_key_value(&source)) {
            // After its magic number, a cache has the flags 0 and the time of its source (PEP 552).
            let seconds = source.modified_seconds as u32;
            if cache.content.get(4..12) == Some([0, seconds].map(u32::to_le_bytes).as_flattened()) {
                times.insert(path.clone(), Duration::from_secs(seconds.into()));
            }
        }
    }
    times
}

fn source_of(cache: &Path) -> Option<PathBuf> {
    let folder = cache.parent().filter(|folder| folder.ends_with("__pycache__"))?;
    let module = cache.file_name()?.to_str()?.split('.').next()?;
    Some(folder.with_file_name(format!("{module}.py")))
}
