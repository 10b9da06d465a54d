//! Durable state: the log with term and vote, and the snapshots.
//!
//! The log is a sequence of segments: files of records in frames ([`stormglass_base::storage::frames`]). One write and one fsync
//! make a whole group of changes durable, because terms, votes, truncations and entries are records of the
//! same file.
//!
//! Rules, each of which other systems have lost data by breaking:
//!
//! * **A failed fsync stops the server.** The kernel may have dropped the dirty pages and marked them clean.
//!   Only a new process that reads the disk again can find out what is there.
//! * **What recovery reads is not yet durable.** It may come from the page cache of a crashed process. So
//!   recovery writes the snapshot and the log to new files and syncs them before the server uses them.
//! * **A file's name is not durable with the file.** The directory is synced after the file, and before
//!   anything depends on it.
//! * **Removed entries must not reappear.** A truncation is a record like any other and is replayed in order.
//! * **The log is deleted after the snapshot is durable**, in whole segments, the oldest first.
//! * **A partial record at the end is dropped; other damage is an error.** Each frame says how much of the
//!   file was synced when it was written, and each segment how long the previous one is.
//! * **A log that has lost its end is an error too.** The [`watermark`](stormglass_base::storage::watermark)
//!   names the newest segment and its synced length.

mod recovery;
mod replay;
mod snapshot;
mod writer;

#[cfg(test)]
mod tests;

use std::io;
use std::path::{Path, PathBuf};

use stormglass_base::storage::directory::sync_name;
use stormglass_base::storage::log::LogError;
use stormglass_sim::fs;

use crate::bugs::{Bug, Bugs};
use crate::protocol::Recovered;

pub(super) use snapshot::{Snapshot, read as read_snapshot, write as write_snapshot};
pub(super) use writer::Storage;

/// Where a server stores its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The directory, used for nothing else. It is created if it does not exist.
    pub directory: PathBuf,
    /// The size in bytes after which a log segment is followed by a new one. Compaction deletes whole
    /// segments.
    pub segment: u64,
}

impl Default for Config {
    /// Returns the directory `raft` and segments of 1 MiB.
    fn default() -> Self {
        Config { directory: "raft".into(), segment: 1 << 20 }
    }
}

impl Config {
    /// Makes the names of the files in the directory durable.
    async fn sync_names(&self, bugs: Bugs) -> Result<(), StorageError> {
        if bugs.has(Bug::ForgetsDirectory) {
            return Ok(());
        }
        fs::sync_dir(&self.directory).await.map_err(io_error("sync the directory", &self.directory))
    }

    /// Makes the name of the directory durable.
    async fn sync_own_name(&self, bugs: Bugs) -> Result<(), StorageError> {
        if bugs.has(Bug::ForgetsDirectory) {
            return Ok(());
        }
        sync_name(&self.directory).await.map_err(|(above, why)| io_error("sync the directory", above)(why))
    }
}

/// Returns the file of a directory whose name is `prefix` and a number of 20 digits.
fn numbered(directory: &Path, prefix: &str, number: u64) -> PathBuf {
    const ZEROS: &str = "00000000000000000000";
    let digits = number.to_string();
    // The padding of `format!` writes the zeros one by one.
    directory.join([prefix, &ZEROS[digits.len()..], &digits].concat())
}

/// Why the disk cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// An operation failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// Data that had been synced is missing or damaged.
    #[error("{}: {reason}", path.display())]
    Damaged {
        /// The file or directory.
        path: PathBuf,
        /// The damage.
        reason: String,
    },
}

impl From<LogError> for StorageError {
    fn from(error: LogError) -> StorageError {
        match error {
            LogError::Io { action, path, source } => StorageError::Io { action, path, source },
            LogError::Content { path, source } => damaged(&path, source),
        }
    }
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StorageError {
    move |source| StorageError::Io { action, path: path.to_owned(), source }
}

fn damaged(path: &Path, reason: impl ToString) -> StorageError {
    StorageError::Damaged { path: path.to_owned(), reason: reason.to_string() }
}

/// What recovery found on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Found {
    /// The state for the protocol. Without a snapshot its configuration is empty.
    pub(super) recovered: Recovered,
    /// The state for the state machine.
    pub(super) snapshot: Option<Snapshot>,
}
