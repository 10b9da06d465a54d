//! Spells paths alike on all platforms, because the texts of errors travel in messages and so affect a run.

use std::path::{MAIN_SEPARATOR, Path};

/// Returns a path with `/` between its parts.
pub(crate) fn with_slashes(path: &Path) -> String {
    path.to_string_lossy().replace(MAIN_SEPARATOR, "/")
}
