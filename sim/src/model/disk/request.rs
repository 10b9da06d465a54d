//! The operations that take time and change the disk: the public ones, and those of processes only.

use super::attributes::Attributes;
use super::device::{Disk, Handle};
use super::inode::FileType;
use super::names::normalized;
use super::unfinished::Change;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

/// A single call of write(2) or one of its relatives.
#[derive(Debug)]
pub(crate) struct SystemWrite {
    pub(crate) handle: Handle,
    pub(crate) data: Vec<u8>,
    /// `None` appends.
    pub(crate) offset: Option<u64>,
    /// Whether it has `O_DIRECT`.
    pub(crate) is_direct: bool,
}

/// An operation that changes the disk.
#[derive(Debug)]
pub(crate) enum Request {
    /// An operation of the public interface.
    Change(Change),
    /// Its result is [`At`](super::Done::At) if all data was written, and otherwise [`Wrote`](super::Done::Wrote).
    Write(SystemWrite),
    /// link(2)
    HardLink { from: PathBuf, to: PathBuf },
    /// symlink(2)
    Symlink { target: String, path: PathBuf },
    /// mknod(2) of a socket or a FIFO.
    MakeNode { path: PathBuf, file_type: FileType },
    /// renameat2(2) with `RENAME_EXCHANGE`.
    Exchange { one: PathBuf, other: PathBuf },
    /// sync(2)
    SyncEverything,
    /// fdatasync(2)
    SyncData(Handle),
    /// The sync of a range of bytes: `O_DSYNC`, msync(2).
    SyncRange { handle: Handle, range: Range<u64> },
    /// linkat(2) of a file that was opened with `O_TMPFILE`.
    LinkUnnamed { handle: Handle, to: PathBuf },
    /// Another request. If it creates an inode, that has these attributes from the start.
    Create { request: Box<Request>, attributes: Box<Attributes> },
}

impl Request {
    /// Returns whether the operation makes something durable.
    pub(crate) fn syncs(&self) -> bool {
        matches!(
            self,
            Request::Change(Change::SyncFile(_) | Change::SyncDir(_))
                | Request::SyncEverything
                | Request::SyncData(_)
                | Request::SyncRange { .. }
        )
    }

    /// Returns the path by which fault rules apply.
    pub(crate) fn path(&self, disk: &Disk) -> Rc<str> {
        match self {
            Request::Change(
                Change::Open(path, _)
                | Change::SyncDir(path)
                | Change::CreateDir(path)
                | Change::RemoveFile(path)
                | Change::RemoveDir(path)
                | Change::Rename(path, _),
            )
            | Request::HardLink { to: path, .. }
            | Request::LinkUnnamed { to: path, .. }
            | Request::Symlink { path, .. }
            | Request::MakeNode { path, .. }
            | Request::Exchange { one: path, .. } => normalized(path),
            Request::Create { request, .. } => request.path(disk),
            _ => self.handle().map_or_else(|| Rc::from("/"), |handle| disk.path_of(handle)),
        }
    }

    /// Returns the open file on which the operation acts.
    pub(super) fn handle(&self) -> Option<Handle> {
        match self {
            Request::Change(
                Change::Write(handle, ..)
                | Change::WriteAll(handle, ..)
                | Change::Append(handle, _)
                | Change::SetLen(handle, _)
                | Change::SyncFile(handle),
            )
            | Request::Write(SystemWrite { handle, .. })
            | Request::SyncData(handle)
            | Request::SyncRange { handle, .. }
            | Request::LinkUnnamed { handle, .. } => Some(*handle),
            _ => None,
        }
    }

    /// Returns the data of a write.
    pub(super) fn data_mut(&mut self) -> Option<&mut Vec<u8>> {
        match self {
            Request::Change(
                Change::Write(_, data, _) | Change::WriteAll(_, data, _) | Change::Append(_, data),
            )
            | Request::Write(SystemWrite { data, .. }) => Some(data),
            _ => None,
        }
    }

    /// Returns the position in its file at which a write begins.
    pub(super) fn offset(&self, disk: &Disk) -> Option<u64> {
        match self {
            Request::Change(Change::Write(_, _, offset) | Change::WriteAll(_, _, offset))
            | Request::Write(SystemWrite { offset: Some(offset), .. }) => Some(*offset),
            Request::Change(Change::Append(handle, _))
            | Request::Write(SystemWrite { handle, offset: None, .. }) => {
                Some(disk.tree.nodes.get(&disk.handles.get(handle)?.ino)?.length())
            }
            _ => None,
        }
    }
}
