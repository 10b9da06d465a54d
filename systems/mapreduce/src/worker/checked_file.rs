//! A worker's files, with checksums. The checksums are only kept in memory, because a restarted worker deletes its files.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use crc32c::{crc32c, crc32c_append};
use stormglass_sim::fs::File;

use super::{TaskError, Worker};
use crate::bugs::Bug;
use crate::slashes::with_slashes;

/// The number of bytes that share a checksum.
const BLOCK: u64 = 4096;

/// What was written to a file.
pub(super) struct Written {
    pub(super) path: PathBuf,
    pub(super) length: u64,
    /// The CRC-32C of each block. The last block may be incomplete.
    checksums: Vec<u32>,
    /// Whether [`Bug::IntermediateNotChecked`] is planted.
    is_trusted: bool,
}

/// A new file, which is written from its start to its end.
pub(super) struct CheckedWriter {
    file: File,
    pub(super) written: Written,
}

impl CheckedWriter {
    pub(super) async fn create(worker: &Worker, name: &str) -> Result<CheckedWriter, TaskError> {
        let path = worker.file(name);
        let file = File::create(&path).await.map_err(TaskError::disk)?;
        let is_trusted = worker.config.bugs.has(Bug::IntermediateNotChecked);
        Ok(CheckedWriter { file, written: Written { path, length: 0, checksums: Vec::new(), is_trusted } })
    }

    pub(super) async fn append(&mut self, bytes: &[u8]) -> Result<(), TaskError> {
        let Written { length, checksums, .. } = &mut self.written;
        self.file.write_all_at(bytes, *length).await.map_err(TaskError::disk)?;
        let room = (length.next_multiple_of(BLOCK) - *length) as usize;
        let (first, rest) = bytes.split_at(room.min(bytes.len()));
        if let Some(last) = checksums.last_mut() {
            *last = crc32c_append(*last, first);
        }
        checksums.extend(rest.chunks(BLOCK as usize).map(crc32c));
        *length += bytes.len() as u64;
        Ok(())
    }

    /// Closes the file.
    pub(super) fn finish(self) -> Arc<Written> {
        Arc::new(self.written)
    }
}

/// An open file that returns only what was written to it.
pub(super) struct CheckedReader {
    file: File,
    written: Arc<Written>,
}

impl CheckedReader {
    pub(super) async fn open(written: &Arc<Written>) -> io::Result<CheckedReader> {
        Ok(CheckedReader { file: File::open(&written.path).await?, written: written.clone() })
    }

    /// Reads `length` bytes, which must lie within what was written.
    pub(super) async fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        if length == 0 {
            return Ok(Vec::new());
        }
        let Written { path, length: total, checksums, is_trusted } = &*self.written;
        let start = offset - offset % BLOCK;
        let end = (offset + length as u64).next_multiple_of(BLOCK).min(*total);
        let mut bytes = vec![0; (end - start) as usize];
        self.file.read_exact_at(&mut bytes, start).await?;
        let mut blocks = bytes.chunks(BLOCK as usize).zip(&checksums[(start / BLOCK) as usize..]);
        if !is_trusted && blocks.any(|(block, checksum)| crc32c(block) != *checksum) {
            let why = format!("{} has changed since it was written", with_slashes(path));
            return Err(io::Error::new(ErrorKind::InvalidData, why));
        }
        bytes.drain(..(offset - start) as usize);
        bytes.truncate(length);
        Ok(bytes)
    }
}

/// Returns whether an error of a [`CheckedReader`] shows that its file was removed, cut or changed. Other errors may be
/// temporary.
pub(super) fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof | ErrorKind::InvalidData)
}
