//! Keeps the arguments that precede the subcommand when this program starts itself as a worker, so that the worker
//! finds the same stories.

use std::ffi::OsString;
use std::sync::OnceLock;

static PREFIX: OnceLock<Vec<OsString>> = OnceLock::new();

/// Sets the arguments that precede the subcommand. Only the first call in a process has an effect.
pub fn set_prefix(words: Vec<OsString>) {
    PREFIX.get_or_init(|| words);
}

pub(crate) fn prefix() -> &'static [OsString] {
    PREFIX.get().map_or(&[], Vec::as_slice)
}
