//! The files that a process sees: an [`overlay`] of its node's disk over a [`lower`] layer from the host, and the
//! [`pseudo`] file systems `/proc`, `/sys` and `/dev`.

mod allocation;
mod attributes;
mod container;
mod device;
mod disks;
mod etc;
mod host;
mod image;
mod inode_file;
mod inotify;
mod listing;
mod locks;
mod lower;
mod mapping;
mod memfd;
mod mounts;
mod names;
mod open;
mod overlay;
mod path;
mod permissions;
mod place;
mod programs;
mod pseudo;
mod reports;
mod stat;
mod status;
mod sync;
mod xattr;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

pub(crate) use device::Device;
pub(crate) use inode_file::InodeFile;
pub(super) use inode_file::SECTOR;
pub(crate) use inotify::Inotify;
pub(super) use locks::LockOwner;
pub(crate) use lower::is_system;
pub(crate) use mapping::{Mapping, memory_file, memory_file_number};
use place::Place;
pub(crate) use programs::Executable;
pub(crate) use pseudo::PseudoFile;
pub(super) use status::AnonymousInode;
pub(super) use sync::Synced;

use super::aio::Contexts;
use super::clock::Clock;
use super::failure::Result;
use super::file::File;
use super::pipe::Channel;
use super::process::Process;
use super::terminal::Terminals;
use crate::NodeId;
use crate::engine::node_disk;
use crate::model::disk::{Disk, Timestamp};

/// A file of any file system of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    /// For a file of a shared volume, the node that holds it.
    node: NodeId,
    /// The number that `stat` shows. The file systems of a node use different ranges.
    ino: u64,
}

/// What the kernel keeps about files besides their content.
#[derive(Default)]
pub(super) struct Files {
    lower: lower::Lower,
    /// The open files of the overlay, by their serial numbers.
    open: RefCell<BTreeMap<(FileId, u64), Weak<File>>>,
    /// The program of each address space.
    programs: RefCell<BTreeMap<u64, Rc<File>>>,
    locks: Rc<locks::Locks>,
    mappings: mapping::Mappings,
    origins: mapping::origins::Origins,
    watches: Rc<inotify::Watches>,
    fifos: RefCell<BTreeMap<FileId, Weak<Channel>>>,
    pub(super) terminals: Terminals,
    pub(super) aio: Contexts,
    /// The mount point of the data volume.
    data_directory: RefCell<Option<String>>,
    /// The key of the order in which each node lists its directories.
    orders: RefCell<BTreeMap<NodeId, u64>>,
    last_serial: Cell<u64>,
    reports: std::cell::OnceCell<reports::Reports>,
}

/// What the file systems keep about a process. A child inherits it.
#[derive(Clone)]
pub(super) struct FsContext {
    cwd: RefCell<Place>,
    root: RefCell<Place>,
    pub(super) umask: Cell<u32>,
    oom_score_adj: Cell<i32>,
    coredump_filter: Cell<u32>,
}

impl Default for FsContext {
    fn default() -> FsContext {
        FsContext {
            cwd: Place::root().into(),
            root: Place::root().into(),
            umask: 0o022.into(),
            oom_score_adj: 0.into(),
            coredump_filter: 0x33.into(),
        }
    }
}

impl Files {
    /// Returns a number that it has not returned before.
    fn next_serial(&self) -> u64 {
        self.last_serial.update(|last| last + 1);
        self.last_serial.get()
    }

    /// Returns the open file descriptions of a file of the overlay.
    fn descriptions(&self, id: FileId) -> Vec<Rc<File>> {
        self.open.borrow().range((id, 0)..(id, u64::MAX)).filter_map(|(_, file)| file.upgrade()).collect()
    }

    /// Gives the address space of a fork the program and the mapped files of its parent.
    pub(super) fn copy_space(&self, from: u64, to: u64) {
        self.mappings.copy(from, to);
        self.origins.copy(from, to);
        let program = self.programs.borrow().get(&from).cloned();
        self.programs.borrow_mut().extend(program.map(|program| (to, program)));
    }

    /// Releases the files of an address space.
    pub(super) fn end_space(&self, process: &Process) {
        self.aio.end_space(process);
        self.mappings.end_process(process);
        self.origins.end(process.family.space.get());
        self.programs.borrow_mut().remove(&process.family.space.get());
    }

    /// Forgets the files of a linked process. Threads that were in a call never drop theirs.
    pub(super) fn end_process(&self, process: &Process) {
        self.watches.end_node(process.node);
        self.end_space(process);
        self.locks.end_node(process.node);
        self.terminals.end_node(process.node);
        self.fifos.borrow_mut().retain(|id, _| id.node != process.node);
        self.open.borrow_mut().retain(|(id, _), _| id.node != process.node);
    }
}

/// Calls `act` with the disk of the running node. No time passes, and no fault occurs.
fn with_disk<R>(act: impl FnOnce(&mut Disk) -> R) -> Result<R> {
    Ok(node_disk::with_disk(|disk, _, _| act(disk))?)
}

pub(super) fn is_on_shared_volume(number: u64) -> bool {
    disks::of_inode(number).is_some()
}

/// Returns the time that a change of a file gets now.
fn now() -> Timestamp {
    Clock::Wall.now().into()
}
