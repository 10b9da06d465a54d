//! The status of files of all kinds.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use super::disks::{self, DiskId};
use super::mounts::Mount;
use super::place::{Entry, Place};
use super::pseudo::Pseudo;
use super::{FileId, now};
use crate::linux::kernel::abi::Fd;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::Result;
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::running_node;
use crate::model::disk::{Attributes, FileType, Inode, Volume};
use crate::model::random::name_hash;

/// The preferred size of reads and writes.
pub(super) const BLOCK: u64 = 4096;

/// The first inode numbers of the disk, of anonymous files, and of those that are known by their paths.
const FIRST_ON_DISK: u64 = 2;
const FIRST_ANONYMOUS: u64 = 1 << 30;
const FIRST_BY_PATH: u64 = 1 << 48;

#[derive(Clone, Copy, Default)]
pub(super) struct Status {
    pub(super) mount: Mount,
    pub(super) disk: DiskId,
    pub(super) ino: u64,
    /// `S_IFREG` or one of its relatives.
    pub(super) file_type: u32,
    pub(super) links: u32,
    pub(super) size: u64,
    /// The number of a device.
    pub(super) rdev: libc::dev_t,
    pub(super) attributes: Attributes,
}

/// The inode of a pipe, a socket or the like. It is created when a program first asks for it.
#[derive(Default)]
pub(in crate::linux::kernel) struct AnonymousInode(OnceCell<Box<RefCell<Status>>>);

/// Returns an inode number that is the same on every machine.
pub(super) fn ino_of_path(path: &str) -> u64 {
    FIRST_BY_PATH + (name_hash(path) >> 16)
}

impl Status {
    /// Returns the status of a pseudo-terminal. glibc flushes such a file after each line, without asking `isatty`.
    pub(super) fn like_terminal(self) -> Status {
        // No simulated terminal has this number.
        const TERMINAL_MAJOR: u32 = 143;
        Status { file_type: libc::S_IFCHR, rdev: libc::makedev(TERMINAL_MAJOR, 0), ..self }
    }

    /// Describes an empty file of root.
    pub(super) fn new(mount: Mount, ino: u64, mode: u32) -> Status {
        let attributes = Attributes { mode: Some(mode & 0o7777), is_owned: true, ..Attributes::default() };
        Status {
            mount,
            disk: None,
            ino,
            file_type: mode & libc::S_IFMT,
            links: 1,
            size: 0,
            rdev: 0,
            attributes,
        }
    }

    pub(super) fn of_inode(inode: &Inode) -> Status {
        let attributes = inode.attributes;
        // As on overlayfs, a merged directory does not count its subdirectories.
        let may_be_merged = inode.file_type == FileType::Directory
            && (attributes.lower_ino.is_some() || !attributes.is_owned);
        Status {
            mount: match attributes.volume {
                Volume::Root => Mount::Root,
                Volume::Data => Mount::Data,
                Volume::Memory => Mount::SharedMemory,
            },
            disk: disks::of_inode(inode.number),
            ino: attributes.lower_ino.unwrap_or(FIRST_ON_DISK + inode.number),
            file_type: match inode.file_type {
                FileType::Regular => libc::S_IFREG,
                FileType::Directory => libc::S_IFDIR,
                FileType::Symlink => libc::S_IFLNK,
                FileType::Socket => libc::S_IFSOCK,
                FileType::Fifo => libc::S_IFIFO,
            },
            links: if may_be_merged && attributes.volume == Volume::Root {
                inode.links.min(1)
            } else {
                inode.links
            },
            size: inode.length,
            rdev: 0,
            attributes,
        }
    }

    /// Identifies it, as a file of the running node.
    pub(super) fn id(&self) -> FileId {
        FileId { node: self.disk.unwrap_or_else(running_node), ino: self.ino }
    }

    /// Returns whether names can be moved and linked between it and another file.
    pub(super) fn has_storage_of(&self, other: &Status) -> bool {
        self.disk == other.disk && self.mount.storage() == other.mount.storage()
    }

    pub(super) fn permissions(&self) -> u32 {
        self.attributes.mode.unwrap_or(if self.is_directory() { 0o755 } else { 0o644 })
    }

    pub(super) fn is_directory(&self) -> bool {
        self.file_type == libc::S_IFDIR
    }

    pub(super) fn is_regular(&self) -> bool {
        self.file_type == libc::S_IFREG
    }
}

impl AnonymousInode {
    pub(super) fn get_or_init(&self, create: impl FnOnce() -> Status) -> &RefCell<Status> {
        self.0.get_or_init(|| Box::new(create().into()))
    }
}

impl Caller<'_> {
    /// Returns the status of a file that no directory has.
    pub(super) fn anonymous_status<'a>(&self, file: &'a File) -> &'a RefCell<Status> {
        let (inode, mount, mode) = match &file.kind {
            Kind::Pipe(pipe) => (&pipe.channel.inode, Mount::Pipes, libc::S_IFIFO | 0o600),
            // The standard streams of a linked process.
            Kind::Device(_) => (&file.anonymous, Mount::Pipes, libc::S_IFIFO | 0o600),
            Kind::Socket(_) => (&file.anonymous, Mount::Sockets, libc::S_IFSOCK | 0o777),
            _ => (&file.anonymous, Mount::Anonymous, 0o600),
        };
        let flushes_lines = matches!(&file.kind, Kind::Pipe(pipe) if pipe.channel.flushes_lines.get());
        inode.get_or_init(|| {
            let status = Status {
                attributes: self.new_attributes(mode),
                ..Status::new(mount, FIRST_ANONYMOUS + self.kernel.files.next_serial(), mode)
            };
            if flushes_lines { status.like_terminal() } else { status }
        })
    }

    /// Returns the attributes of a file that the caller creates now.
    pub(super) fn new_attributes(&self, mode: u32) -> Attributes {
        let now = Some(now());
        Attributes {
            mode: Some(mode & 0o7777),
            uid: self.process.fsuid(),
            gid: self.process.fsgid(),
            is_owned: true,
            accessed: now,
            modified: now,
            changed: now,
            created: now,
            is_new: true,
            ..Attributes::default()
        }
    }

    /// Returns where an open file is. The path is the one that `/proc/PID/fd` shows.
    pub(in crate::linux::kernel) fn place_of(&self, file: &Rc<File>) -> Result<Place> {
        let anonymous = |kind: &str| {
            let status = *self.anonymous_status(file).borrow();
            let path = if status.file_type == 0 {
                format!("anon_inode:{kind}")
            } else {
                format!("{kind}:[{}]", status.ino)
            };
            Ok(Place { path, entry: Entry::Anonymous(file.clone()), status })
        };
        match &file.kind {
            Kind::Inode(file) => file.place(),
            Kind::Pseudo(file) => Ok(file.place.clone()),
            Kind::Device(device) => match device.name() {
                Some(name) => Ok(Place {
                    entry: Entry::Pseudo(Pseudo::Device(*device)),
                    ..self.pseudo_place(format!("/dev/{name}"))?
                }),
                None => anonymous("pipe"),
            },
            Kind::Terminal(end) if end.is_master => self.pseudo_place("/dev/ptmx".to_owned()),
            Kind::Terminal(end) => Ok(self.terminal_place(&end.terminal)),
            Kind::Pipe(pipe) => {
                pipe.channel.fifo.as_ref().map_or_else(|| anonymous("pipe"), |it| self.place_of(it))
            }
            Kind::Socket(_) => anonymous("socket"),
            Kind::Counter(_) => anonymous("[eventfd]"),
            Kind::Epoll(_) => anonymous("[eventpoll]"),
            Kind::Inotify(_) => anonymous("inotify"),
            Kind::Pid(_) => anonymous("[pidfd]"),
            Kind::Signals(_) => anonymous("[signalfd]"),
            Kind::Timer(_) => anonymous("[timerfd]"),
        }
    }

    /// Returns where the file of an fd is, unless it was opened with `O_PATH`.
    pub(in crate::linux::kernel) fn opened_place(&self, fd: Fd) -> Result<Place> {
        self.place_of(&self.opened_file(fd)?)
    }
}
