//! An open file, simulated or real.

use super::real::RealFile;
use super::simulated;
use super::stream::SimFile;
use crate::engine::is_simulated;
use crate::model::disk::{Change, Done, Metadata, OpenOptions};
use std::io;
use std::path::Path;

/// An open file, with the interface of `tokio::fs::File` and additional reads and writes at an offset.
///
/// As in tokio, a write through [`AsyncWrite`](tokio::io::AsyncWrite) has only begun when it returns.
/// `flush`, the next write, `sync_all`, `sync_data` and `set_len` wait for it and return its error.
/// Operations at an offset and `metadata` do not wait for it.
#[derive(Debug)]
pub struct File(pub(super) World);

#[derive(Debug)]
pub(super) enum World {
    Sim(SimFile),
    Real(RealFile),
}

impl File {
    /// Takes over a file that is open on the disk of the running node.
    pub(crate) fn from_handle(handle: crate::model::disk::Handle) -> File {
        File(World::Sim(SimFile::new(handle, false)))
    }

    /// Opens a file for reading, or a directory for `sync_all`.
    ///
    /// # Errors
    /// Those of [`std::fs::File::open`].
    pub async fn open(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().read(true).open(path).await
    }

    /// Opens a file for writing. Creates it, or truncates it if it exists.
    ///
    /// # Errors
    /// Those of [`std::fs::File::create`].
    pub async fn create(path: impl AsRef<Path>) -> io::Result<File> {
        OpenOptions::new().write(true).create(true).truncate(true).open(path).await
    }

    /// Returns new options for opening a file.
    #[must_use]
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Reads at `offset`, without moving the stream position. Fewer bytes than requested do not mean that the
    /// file has ended; 0 does.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match &self.0 {
            World::Sim(file) => {
                simulated::wait(simulated::read_time(file.handle)?).await;
                simulated::on_disk(|disk, draw, _| disk.read_at(file.handle, buffer, offset, draw))
            }
            World::Real(file) => file.read_at(buffer, offset).await,
        }
    }

    /// Reads at `offset` until the buffer is full.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file ends before; those of the disk.
    pub async fn read_exact_at(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.read_at(buffer, offset).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => {
                    buffer = &mut buffer[count..];
                    offset += count as u64;
                }
            }
        }
        Ok(())
    }

    /// Writes at `offset`. Returns the number of bytes, which may be less than offered.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        match &self.0 {
            World::Sim(file) => {
                match simulated::change(Change::Write(file.handle, data.to_vec(), offset)).await? {
                    Done::Wrote(count) => Ok(count),
                    _ => Ok(0),
                }
            }
            World::Real(file) => file.write_at(data, offset).await,
        }
    }

    /// Writes all data at `offset`.
    ///
    /// # Errors
    /// Those of the disk. Part of the data may have been written.
    pub async fn write_all_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        match &self.0 {
            World::Sim(file) => {
                simulated::change(Change::WriteAll(file.handle, data.to_vec(), offset)).await.map(drop)
            }
            World::Real(file) => file.write_all_at(data, offset).await,
        }
    }

    /// Writes all data at the end of the file, after the earlier appends of this `File`. Returns the offset
    /// of its first byte.
    ///
    /// # Errors
    /// Those of the disk. Part of the data may have been written.
    pub async fn append(&self, data: &[u8]) -> io::Result<u64> {
        match &self.0 {
            World::Sim(file) => match simulated::change(Change::Append(file.handle, data.to_vec())).await? {
                Done::At(offset) => Ok(offset),
                _ => Ok(0),
            },
            World::Real(file) => file.append(data).await,
        }
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn set_len(&self, len: u64) -> io::Result<()> {
        match &self.0 {
            World::Sim(file) => {
                file.drain().await?;
                simulated::change(Change::SetLen(file.handle, len)).await.map(drop)
            }
            World::Real(file) => file.flushed().await?.set_len(len).await,
        }
    }

    /// Makes the content and length of a file durable, or the names in a directory (fsync). The name of a new
    /// file is durable after an fsync of its *directory*: see [`sync_dir`](super::sync_dir).
    ///
    /// # Errors
    /// Those of the disk. After an error the data may be lost although the next call succeeds, so a program
    /// must not simply retry.
    pub async fn sync_all(&self) -> io::Result<()> {
        match &self.0 {
            World::Sim(file) => {
                file.drain().await?;
                simulated::change(Change::SyncFile(file.handle)).await.map(drop)
            }
            World::Real(file) => file.flushed().await?.sync_all().await,
        }
    }

    /// Makes the content durable, and the length as far as it is needed to read the content (fdatasync).
    ///
    /// # Errors
    /// Those of [`sync_all`](File::sync_all).
    pub async fn sync_data(&self) -> io::Result<()> {
        match &self.0 {
            World::Sim(_) => self.sync_all().await,
            World::Real(file) => file.flushed().await?.sync_data().await,
        }
    }

    /// Returns the length and type.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            World::Sim(file) => {
                simulated::wait(simulated::read_time(file.handle)?).await;
                simulated::on_disk(|disk, _, _| disk.handle_metadata(file.handle))
            }
            World::Real(file) => {
                let metadata = file.stream.lock().await.metadata().await?;
                Ok(Metadata::from_std(&metadata))
            }
        }
    }
}

impl OpenOptions {
    /// Opens a file with these options.
    ///
    /// # Errors
    /// Those of [`std::fs::OpenOptions::open`].
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = path.as_ref();
        if !is_simulated() {
            return RealFile::open(path, self).await.map(|file| File(World::Real(file)));
        }
        match simulated::change(Change::Open(path.to_path_buf(), self.clone())).await? {
            Done::Opened(handle) => Ok(File(World::Sim(SimFile::new(handle, self.appends())))),
            _ => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}
