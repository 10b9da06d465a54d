//! Snapshot files.
//!
//! A snapshot is written under a temporary name, synced and renamed, and then its directory is synced. So a
//! file under its final name is complete, or damaged. The content is a sequence of frames, of which the last
//! holds the [`SnapshotMeta`].

use std::path::{Path, PathBuf};

use stormglass_base::storage::frames::{self, HEADER};
use stormglass_sim::fs::{self, File};

use super::{Config, StorageError, damaged, io_error, numbered};
use crate::bugs::{Bug, Bugs};
use crate::message::{Index, SnapshotMeta};

/// The maximal bytes per frame.
const PIECE: usize = 1 << 20;

/// A snapshot in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Snapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) bytes: Vec<u8>,
}

/// Returns the file of the snapshot up to `index`.
pub(super) fn path(directory: &Path, index: Index) -> PathBuf {
    numbered(directory, PREFIX, index)
}

const PREFIX: &str = "snapshot-";

/// Returns the index in the name of a snapshot file.
pub(super) fn index_of(name: &str) -> Option<Index> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

/// A snapshot file that is being written.
#[derive(Debug)]
pub(super) struct SnapshotWriter {
    file: File,
    path: PathBuf,
    length: u64,
}

impl SnapshotWriter {
    /// Creates the file under a temporary name. Replaces one that was never finished.
    pub(super) async fn begin(directory: &Path, name: &str) -> Result<Self, StorageError> {
        let path = directory.join(name);
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let file = options.open(&path).await.map_err(io_error("create", &path))?;
        Ok(SnapshotWriter { file, path, length: 0 })
    }

    /// Appends bytes.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        let mut framed = Vec::with_capacity(bytes.len() + HEADER);
        for piece in bytes.chunks(PIECE) {
            let at = self.length + framed.len() as u64;
            frames::encode(&mut framed, at, 0, piece).map_err(|error| damaged(&self.path, error))?;
        }
        self.file.write_all_at(&framed, self.length).await.map_err(io_error("write", &self.path))?;
        self.length += framed.len() as u64;
        Ok(())
    }

    /// Completes the file and makes it durable under its final name.
    pub(super) async fn finish(
        mut self,
        config: &Config,
        meta: &SnapshotMeta,
        bugs: Bugs,
    ) -> Result<(), StorageError> {
        let last = postcard::to_stdvec(meta).expect("the type always serializes");
        self.write(&last).await?;
        if !bugs.has(Bug::CompactsBeforeDurable) {
            self.file.sync_all().await.map_err(io_error("sync", &self.path))?;
        }
        let path = path(&config.directory, meta.last_index);
        fs::rename(&self.path, &path).await.map_err(io_error("rename to a snapshot", &self.path))?;
        if !bugs.has(Bug::CompactsBeforeDurable) {
            config.sync_names(bugs).await?;
        }
        Ok(())
    }
}

/// Writes a snapshot of the server's own state machine.
pub(crate) async fn write(config: &Config, snapshot: &Snapshot, bugs: Bugs) -> Result<(), StorageError> {
    let mut writing = SnapshotWriter::begin(&config.directory, "snapshot.new").await?;
    writing.write(&snapshot.bytes).await?;
    writing.finish(config, &snapshot.meta, bugs).await
}

/// Reads the snapshot up to `index`.
pub(crate) async fn read(config: &Config, index: Index) -> Result<Snapshot, StorageError> {
    let path = path(&config.directory, index);
    let bytes = fs::read(&path).await.map_err(io_error("read", &path))?;
    decode(&bytes, index).map_err(|reason| damaged(&path, reason))
}

fn decode(file: &[u8], index: Index) -> Result<Snapshot, String> {
    let decoded = frames::decode(file).map_err(|damaged| damaged.to_string())?;
    if decoded.length != file.len() {
        return Err(format!("the snapshot is damaged at byte {}, although it was synced", decoded.length));
    }
    let (last, pieces) = decoded.payloads.split_last().ok_or("the snapshot is empty")?;
    let meta: SnapshotMeta = postcard::from_bytes(last)
        .map_err(|error| format!("its last frame is not the description of a snapshot: {error}"))?;
    if meta.last_index != index {
        return Err(format!(
            "its name says that it ends at entry {index}, its last frame at entry {}",
            meta.last_index
        ));
    }
    Ok(Snapshot { meta, bytes: pieces.concat() })
}

/// Deletes snapshots.
pub(super) async fn remove(
    directory: &Path,
    indexes: impl IntoIterator<Item = Index>,
) -> Result<(), StorageError> {
    for index in indexes {
        let path = path(directory, index);
        fs::remove_file(&path).await.map_err(io_error("remove", &path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tries every truncation and every flipped bit.
    #[test]
    fn damaged_snapshots_are_rejected() {
        let meta = SnapshotMeta { last_index: 7, last_term: 2, ..SnapshotMeta::default() };
        let mut file = Vec::new();
        for piece in [b"some".as_slice(), b"bytes", &postcard::to_stdvec(&meta).unwrap()] {
            let at = file.len() as u64;
            frames::encode(&mut file, at, 0, piece).unwrap();
        }
        assert_eq!(decode(&file, 7), Ok(Snapshot { meta, bytes: b"somebytes".to_vec() }));
        assert!(decode(&file, 8).is_err());
        for cut in 0..file.len() {
            assert!(decode(&file[..cut], 7).is_err(), "cut at {cut}");
        }
        for bit in 0..file.len() * 8 {
            let mut flipped = file.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&flipped, 7).is_err(), "bit {bit}");
        }
    }
}
