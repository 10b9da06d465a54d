//! The log on disk, from which a restarted server reads its data.
//!
//! The log is one file of [`records`]. Records are appended and synced before any reply that
//! depends on them. When the file has grown to a multiple of the space that its contents need, a shorter one is
//! written next to it and renamed over it.
//!
//! Three rules, each of which real systems have broken and lost data:
//!
//! * **A failed fsync is final.** The kernel may have marked the dirty pages clean and dropped them, so that
//!   the next fsync succeeds although data is lost (the PostgreSQL project's "fsyncgate" of 2018; Rebello et
//!   al., "Can applications recover from fsync failures?", USENIX ATC 2020). The content of the disk is then
//!   unknown until a new process reads it. So every error here ends the server without a reply.
//! * **What recovery reads is not yet durable.** It may come from the page cache that a crashed process left
//!   behind, even after a failed fsync. So recovery writes everything it read to a new file and syncs that
//!   before any client can read it.
//! * **A file's name is not durable with its content.** A new file is synced, then renamed, then its
//!   directory is synced. In any other order, a power loss can leave the name without the content or the
//!   content without the name.

use std::io;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_sim::fs::{self, File};
use stormglass_sim::node::is_simulated;

use crate::storage::directory::sync_name;
use crate::storage::records::{self, WalError};
use crate::storage::watermark::{Position, Watermark};

/// Why a log cannot be opened or used any longer.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// An operation on the disk failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// The content of the file is not valid.
    #[error("{}: {source}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The reason.
        source: WalError,
    },
}

/// The place of a log, and when it is compacted.
#[derive(Debug, Clone)]
pub struct Place {
    /// Its directory, created if necessary.
    pub directory: PathBuf,
    /// Compact after this many appended bytes, or as many as the compacted log had if that is more.
    pub compact_after: u64,
    /// Whether a [`Watermark`] shows that the log has been emptied, cut or deleted.
    pub has_watermark: bool,
    /// Planted mistakes.
    pub mistakes: Vec<Mistake>,
}

/// A planted mistake in the order of the steps above.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// Repeats a failed fsync.
    RetriesFsync,
    /// Renames a new file before its content is synced.
    RenamesBeforeFsync,
    /// Does not sync the directory.
    ForgetsDirectory,
}

impl Place {
    /// Returns the place of a log without mistakes. The log has a watermark only on a real disk. The stories of the
    /// systems that use this log never cut or delete it, so a watermark would only slow down their runs.
    pub fn new(directory: &Path, compact_after: u64) -> Place {
        let directory = directory.to_owned();
        Place { directory, compact_after, has_watermark: !is_simulated(), mistakes: Vec::new() }
    }

    /// Returns the records of the log, and their length in bytes; `None` if there is no log.
    pub async fn read<R: DeserializeOwned>(&self) -> Result<Option<(Vec<R>, u64)>, LogError> {
        fs::create_dir_all(&self.directory)
            .await
            .map_err(io_error("create the directory", &self.directory))?;
        let path = self.path();
        let synced = self.watermark().await?.map(|end| end.length);
        let damaged = |source| LogError::Content { path: path.clone(), source };
        if !fs::try_exists(&path).await.map_err(io_error("look for", &path))? {
            return if synced.is_some() { Err(damaged(WalError::Missing)) } else { Ok(None) };
        }
        let bytes = fs::read(&path).await.map_err(io_error("read", &path))?;
        let (records, found) = records::decode(&bytes).map_err(damaged)?;
        match synced {
            Some(synced) if found < synced => Err(damaged(WalError::Short { found, synced })),
            _ => Ok(Some((records, found))),
        }
    }

    async fn watermark(&self) -> Result<Option<Position>, LogError> {
        if self.has_watermark { Watermark::read(&self.directory).await } else { Ok(None) }
    }

    /// Replaces the log by one with these records. The old one stays until the new one is complete, so that a
    /// power loss at any moment leaves one of the two.
    pub async fn write<R: Serialize>(self, records: impl IntoIterator<Item = R>) -> Result<Log<R>, LogError> {
        let bytes = encode_file(&self.directory, "log", records)?;
        let end = Position { segment: 0, length: bytes.len() as u64 };
        // A crash may leave the old log or the new one, so first lower the watermark to a length that both reach.
        let lowered = match self.watermark().await? {
            Some(old) => Some(Watermark::create(&self.directory, old.min(end)).await?),
            None => None,
        };
        let file = replace_bytes(&self.directory, "log", &bytes, &self.mistakes).await?;
        let watermark = match lowered {
            Some(watermark) => Some(watermark.advance(end).await.map(|()| watermark)?),
            None if self.has_watermark => Some(Watermark::create(&self.directory, end).await?),
            None => None,
        };
        Ok(Log { watermark, ..Log::opened(self, file, end.length) })
    }

    /// Opens the existing log, of which `length` bytes are valid, as if all of them were durable: a mistake.
    pub async fn trust<R: Serialize>(self, length: u64) -> Result<Log<R>, LogError> {
        let path = self.path();
        let file = File::options().write(true).open(&path).await.map_err(io_error("open", &path))?;
        file.set_len(length).await.map_err(io_error("truncate", &path))?;
        Ok(Log::opened(self, file, length))
    }

    fn path(&self) -> PathBuf {
        self.directory.join("log")
    }
}

/// Replaces the file `name` in one step by one with these records. Returns the open file and its length.
pub(crate) async fn replace_file<R: Serialize>(
    directory: &Path,
    name: &str,
    records: impl IntoIterator<Item = R>,
    mistakes: &[Mistake],
) -> Result<(File, u64), LogError> {
    let bytes = encode_file(directory, name, records)?;
    Ok((replace_bytes(directory, name, &bytes, mistakes).await?, bytes.len() as u64))
}

fn encode_file<R: Serialize>(
    directory: &Path,
    name: &str,
    records: impl IntoIterator<Item = R>,
) -> Result<Vec<u8>, LogError> {
    records::encode(records, 0, 0).map_err(|source| LogError::Content { path: directory.join(name), source })
}

async fn replace_bytes(
    directory: &Path,
    name: &str,
    bytes: &[u8],
    mistakes: &[Mistake],
) -> Result<File, LogError> {
    let (path, new) = (directory.join(name), directory.join([name, ".new"].concat()));
    let mut create = File::options();
    create.write(true).create(true).truncate(true);
    let file = create.open(&new).await.map_err(io_error("create", &new))?;
    file.write_all_at(bytes, 0).await.map_err(io_error("write", &new))?;
    if !mistakes.contains(&Mistake::RenamesBeforeFsync) {
        file.sync_all().await.map_err(io_error("sync", &new))?;
    }
    fs::rename(&new, &path).await.map_err(io_error("rename", &new))?;
    if !mistakes.contains(&Mistake::ForgetsDirectory) {
        fs::sync_dir(directory).await.map_err(io_error("sync the directory", directory))?;
        sync_name(directory).await.map_err(|(above, why)| io_error("sync the directory", above)(why))?;
    }
    Ok(file)
}

/// An open log of records of type `R`. After an error it must not be used.
#[derive(Debug)]
pub struct Log<R> {
    place: Place,
    file: File,
    watermark: Option<Watermark>,
    length: u64,
    /// The length of the part that is certainly on stable storage.
    synced: u64,
    /// The length after the last compaction.
    compacted: u64,
    records: PhantomData<R>,
}

impl<R: Serialize> Log<R> {
    fn opened(place: Place, file: File, length: u64) -> Log<R> {
        Log { place, file, watermark: None, length, synced: length, compacted: length, records: PhantomData }
    }

    /// Appends records, which a power loss may take until the next [`sync`](Log::sync).
    pub async fn append(&mut self, records: impl IntoIterator<Item = R>) -> Result<(), LogError> {
        self.write(records::encode(records, self.length, self.synced)).await
    }

    /// Does the same with groups of records. A crash or a power loss leaves all records of a group or none.
    pub async fn append_groups(&mut self, groups: &[Vec<R>]) -> Result<(), LogError> {
        self.write(records::encode_groups(groups, self.length, self.synced)).await
    }

    async fn write(&mut self, bytes: Result<Vec<u8>, WalError>) -> Result<(), LogError> {
        let path = self.place.path();
        let bytes = bytes.map_err(|source| LogError::Content { path: path.clone(), source })?;
        if !bytes.is_empty() {
            self.file.write_all_at(&bytes, self.length).await.map_err(io_error("append to", &path))?;
            self.length += bytes.len() as u64;
        }
        Ok(())
    }

    /// Makes all appended records durable.
    pub async fn sync(&mut self) -> Result<(), LogError> {
        if self.synced == self.length {
            return Ok(());
        }
        let mut result = self.file.sync_data().await;
        if result.is_err() && self.place.mistakes.contains(&Mistake::RetriesFsync) {
            result = self.file.sync_data().await;
        }
        result.map_err(io_error("sync", &self.place.path()))?;
        self.synced = self.length;
        match &self.watermark {
            Some(watermark) => watermark.advance(Position { segment: 0, length: self.length }).await,
            None => Ok(()),
        }
    }

    /// Returns whether the log has grown enough to be compacted.
    pub fn is_long(&self) -> bool {
        self.length - self.compacted >= self.place.compact_after.max(self.compacted)
    }

    /// Replaces the log by one with these records, which must say the same.
    pub async fn compact(&mut self, records: impl IntoIterator<Item = R>) -> Result<(), LogError> {
        *self = self.place.clone().write(records).await?;
        Ok(())
    }
}

pub(crate) fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogError {
    let path = path.to_owned();
    move |source| LogError::Io { action, path, source }
}
