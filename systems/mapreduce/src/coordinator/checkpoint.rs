//! The coordinator's checkpoint: a file of [`LogRecord`]s, each durable before a reply depends on it.
//!
//! The rules for disks are those of `kv::log`: what is read at the start may come only from
//! the page cache, so it is written to a new file, synced and renamed first; and a failed fsync ends the
//! process.

use std::io;
use std::path::{Path, PathBuf};

use stormglass_base::storage::directory::sync_name;
use stormglass_base::storage::frames::{self, Damaged};
use stormglass_sim::fs::{self, File};

use crate::protocol::LogRecord;
use crate::slashes::with_slashes;

/// Why a checkpoint cannot be opened or used any longer.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// An operation on the disk failed.
    #[error("cannot {action} {}: {source}", with_slashes(path))]
    Io {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// The file is damaged.
    #[error("{}: {source}", with_slashes(path))]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damage.
        source: Damaged,
    },
    /// The file is not a checkpoint, or one of another version.
    #[error("{}: record {index} is not a record of a checkpoint", with_slashes(path))]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The index of the record, from 0.
        index: usize,
    },
    /// The checkpoint is of another job.
    #[error(
        "{} is of another job: with other input, another application or another number of outputs",
        with_slashes(path)
    )]
    OtherJob {
        /// The file.
        path: PathBuf,
    },
}

/// The [fingerprint](crate::protocol::Job::fingerprint) of the job for which a checkpoint was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MadeFor(pub u64);

impl MadeFor {
    /// Reads the fingerprint from the content of a checkpoint. Returns `None` if it has none.
    pub fn read(bytes: &[u8]) -> Option<MadeFor> {
        let first = *frames::decode(bytes).ok()?.payloads.first()?;
        match postcard::from_bytes(first).ok()? {
            LogRecord::Started { job, .. } => Some(MadeFor(job)),
            _ => None,
        }
    }
}

/// An open checkpoint.
#[derive(Debug)]
pub(super) struct Checkpoint {
    path: PathBuf,
    file: File,
    length: u64,
    synced: u64,
}

impl Checkpoint {
    /// Opens the checkpoint in a directory, or creates one, and returns its records.
    pub(super) async fn open(
        directory: PathBuf,
        job: u64,
    ) -> Result<(Checkpoint, Vec<LogRecord>), CheckpointError> {
        fs::create_dir_all(&directory).await.map_err(error("create the directory", &directory))?;
        let path = directory.join("checkpoint");
        let mut records = Vec::new();
        if fs::try_exists(&path).await.map_err(error("look for", &path))? {
            let bytes = fs::read(&path).await.map_err(error("read", &path))?;
            records = decode(&bytes, &path)?;
        }
        if records
            .iter()
            .any(|record| matches!(record, LogRecord::Started { job: made_for, .. } if *made_for != job))
        {
            return Err(CheckpointError::OtherJob { path });
        }
        let new = directory.join("checkpoint.new");
        let file = File::create(&new).await.map_err(error("create", &new))?;
        let bytes = encode(&records.iter().collect::<Vec<_>>(), 0, 0);
        file.write_all_at(&bytes, 0).await.map_err(error("write", &new))?;
        file.sync_all().await.map_err(error("sync", &new))?;
        fs::rename(&new, &path).await.map_err(error("rename to the checkpoint", &new))?;
        fs::sync_dir(&directory).await.map_err(error("sync the directory", &directory))?;
        sync_name(&directory).await.map_err(|(above, why)| error("sync the directory", above)(why))?;
        let length = bytes.len() as u64;
        Ok((Checkpoint { path, file, length, synced: length }, records))
    }

    /// Appends records and makes them durable. After an error the checkpoint must not be used.
    pub(super) async fn persist(&mut self, records: &[&LogRecord]) -> Result<(), CheckpointError> {
        let bytes = encode(records, self.length, self.synced);
        self.file.write_all_at(&bytes, self.length).await.map_err(error("append to", &self.path))?;
        self.length += bytes.len() as u64;
        self.file.sync_data().await.map_err(error("sync", &self.path))?;
        self.synced = self.length;
        Ok(())
    }
}

fn encode(records: &[&LogRecord], at: u64, synced: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let payload = postcard::to_stdvec(record).expect("a record is plain data, which always encodes");
        let at = at + bytes.len() as u64;
        frames::encode(&mut bytes, at, synced, &payload).expect("a record is shorter than the maximum");
    }
    bytes
}

fn decode(bytes: &[u8], path: &Path) -> Result<Vec<LogRecord>, CheckpointError> {
    let path = path.to_path_buf();
    let decoded =
        frames::decode(bytes).map_err(|source| CheckpointError::Damaged { path: path.clone(), source })?;
    let record = |(index, payload)| {
        postcard::from_bytes(payload).map_err(|_| CheckpointError::Foreign { path: path.clone(), index })
    };
    decoded.payloads.into_iter().enumerate().map(record).collect()
}

fn error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> CheckpointError {
    let path = path.to_owned();
    move |source| CheckpointError::Io { action, path, source }
}
