//! The calls to the operating system for which the standard library has no portable form. Used throughout the harness.
//!
//! `unix.rs` and `windows.rs` have the same functions. One that a platform cannot provide fails with
//! [`ErrorKind::Unsupported`], and a message that says what to do instead.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod host;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

pub use self::host::*;

/// The identity of a file, which is the same for all spellings of its path and all links to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    /// The number of the file system.
    pub device: u64,
    /// The number of the file in its file system.
    pub inode: u64,
}

/// A signal for a child process.
#[derive(Clone, Copy, Debug)]
pub enum Signal {
    /// Asks it to end. This is SIGTERM, since the background jobs of a shell ignore SIGINT.
    Interrupt,
    /// Suspends it.
    Stop,
    /// Resumes it.
    Continue,
}

/// Returns whether an open file still has this path.
pub fn is_at(file: &File, path: &Path) -> bool {
    FileId::of_path(path).is_ok_and(|there| FileId::of_file(file).is_ok_and(|open| open == there))
}

/// Opens the device that discards what is written to it.
pub fn null_device() -> io::Result<File> {
    File::options().write(true).open(if cfg!(windows) { "NUL" } else { "/dev/null" })
}

/// Returns the error for a feature that Windows lacks.
pub fn needs_unix(feature: &str) -> io::Error {
    io::Error::new(ErrorKind::Unsupported, format!("{feature} needs Linux or macOS; on Windows, use WSL 2"))
}

/// Returns the error for a feature that only Linux has.
pub fn needs_linux(feature: &str) -> io::Error {
    let remedy = "use a virtual machine or a container with Linux, or WSL 2 on Windows";
    io::Error::new(ErrorKind::Unsupported, format!("{feature} needs Linux; {remedy}"))
}
