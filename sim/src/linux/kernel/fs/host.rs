//! Reads host files for the simulated kernel: metadata, directory listings, links and contents.
//! Every read goes through [`inputs`].

use std::fs;
use std::io::Read;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileExt;

use crate::inputs;
use crate::inputs::encoding::{from_text, to_text};
use crate::linux::kernel::failure::Result;
use crate::model::disk::Timestamp;

#[derive(Clone, Copy)]
pub(super) struct Metadata {
    pub(super) mode: u32,
    pub(super) size: u64,
    pub(super) modified: Timestamp,
}

/// A regular file that is open for reading.
pub(super) struct File(fs::File);

/// Describes a regular file, a directory or a symbolic link. Devices, sockets and FIFOs count as missing.
pub(super) fn metadata(path: &str) -> Option<Metadata> {
    let found = inputs::symlink_metadata(from_text(path))
        .ok()
        .filter(|it| it.is_file() || it.is_dir() || it.is_symlink())?;
    Some(Metadata {
        mode: found.mode,
        size: found.size,
        modified: Timestamp { seconds: found.seconds, nanos: found.nanos },
    })
}

/// Returns the names in a directory.
pub(super) fn names(directory: &str) -> Vec<String> {
    inputs::names(from_text(directory)).into_iter().flatten().map(to_text).collect()
}

pub(super) fn read_link(path: &str) -> Result<String> {
    Ok(to_text(inputs::read_link(from_text(path))?))
}

/// Returns a path without its symbolic links.
pub(super) fn canonical(path: &str) -> Option<String> {
    inputs::canonicalize(from_text(path)).ok().map(to_text)
}

pub(super) fn read(path: &str) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.0.read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl File {
    pub(super) fn open(path: &str) -> Result<File> {
        Ok(File(inputs::open(from_text(path))?))
    }

    pub(super) fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<usize> {
        Ok(self.0.read_at(bytes, offset)?)
    }

    /// Returns the real fd, for `mmap`.
    pub(super) fn fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}
