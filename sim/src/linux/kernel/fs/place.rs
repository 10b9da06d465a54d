//! Paths, and what they lead to.

use std::rc::Rc;

use super::disks::{self, with_disk_of};
use super::pseudo::Pseudo;
use super::status::Status;
pub(super) use crate::inputs::encoding::{decode, encode};
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::File;
use crate::model::disk::Inode;

/// A path without links, `.` and `..`, and what was there when it was looked up.
#[derive(Clone)]
pub(in crate::linux::kernel) struct Place {
    pub(super) path: String,
    pub(super) entry: Entry,
    pub(super) status: Status,
}

#[derive(Clone)]
pub(super) enum Entry {
    /// Nothing has the last name of the path.
    Missing,
    /// An inode of the node's disk, by the disk's own number.
    Disk(u64),
    /// An entry of the lower layer, by its path there.
    Lower(Rc<str>),
    Pseudo(Pseudo),
    /// An open file that no directory has, such as a pipe.
    Anonymous(Rc<File>),
}

impl Place {
    /// Returns the root. It has no status until it is refreshed.
    pub(super) fn root() -> Place {
        Place { entry: Entry::Disk(0), ..Place::missing("/".to_owned()) }
    }

    pub(super) fn missing(path: String) -> Place {
        Place { path, entry: Entry::Missing, status: Status::default() }
    }

    pub(super) fn on_disk(path: String, inode: &Inode) -> Place {
        Place { path, entry: Entry::Disk(inode.number), status: Status::of_inode(inode) }
    }

    /// Returns where an inode of the disk is now.
    pub(super) fn of_inode(number: u64) -> Result<Place> {
        let found = with_disk_of(number, |disk| disk.current_path(number).zip(disk.inode(number)))?;
        found.map_or(errno(libc::ENOENT), |(path, inode)| {
            Ok(Place::on_disk(disks::path_on_node(&path), &inode))
        })
    }

    pub(super) fn exists(&self) -> bool {
        !matches!(self.entry, Entry::Missing)
    }

    pub(super) fn existing(self) -> Result<Place> {
        ensure(self.exists(), libc::ENOENT).map(|()| self)
    }

    pub(super) fn is_directory(&self) -> bool {
        self.status.is_directory()
    }

    pub(super) fn is_symlink(&self) -> bool {
        self.status.file_type == libc::S_IFLNK
    }

    pub(super) fn is_in_overlay(&self) -> bool {
        matches!(self.entry, Entry::Disk(_) | Entry::Lower(_))
    }
}

/// Returns whether a path is another one, or below it.
pub(super) fn is_within(inner: &str, outer: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/') || outer == "/")
}

pub(super) fn names(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.split('/').filter(|name| !name.is_empty())
}

pub(super) fn basename(path: &str) -> &str {
    names(path).next_back().unwrap_or("")
}

pub(super) fn join(directory: &str, name: &str) -> String {
    [directory.trim_end_matches('/'), "/", name].concat()
}

/// Returns a path without the slashes after its last name.
pub(super) fn trimmed(path: &str) -> &str {
    Some(path.trim_end_matches('/')).filter(|it| !it.is_empty()).unwrap_or(path)
}

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map(|(above, _)| above).filter(|above| !above.is_empty()).unwrap_or("/")
}
