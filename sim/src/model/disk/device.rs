//! The disk of one node: its state, its configuration, and the operations of a test on it.

use super::draw::Draw;
use super::errno::Errno;
use super::event::{DiskEvent, Recorder};
use super::ext4::Ext4;
use super::faults::{FaultId, FaultRule, Faults};
use super::file_system::FileSystem;
use super::journal::Journal;
use super::memory::Target;
use super::options::OpenOptions;
use super::space::Usage;
use super::tree::{Ino, Tree};
use super::unfinished::UnfinishedOperations;
use super::write_back_errors::{ErrorCursor, WriteBackErrors};
use crate::inputs::Preloaded;
use crate::model::link::{Latency, nanos};
use crate::model::random::Ratio;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// The geometry and latencies of a disk. Faults are set with [`FaultRule`]s.
#[derive(Debug, Clone, PartialEq)]
pub struct DiskConfig {
    /// Bytes per block, the unit in which the page cache writes to the platter. At least 1.
    pub block_size: u32,
    /// Bytes per sector, the unit in which a torn block mixes old and new content. At least 1. Blocks can
    /// only be torn if they have several sectors.
    pub sector_size: u32,
    /// The most bytes that files may [occupy](Disk::used); `None` for no limit. It stops a write at an exact byte,
    /// whereas a real disk runs out of blocks: see [`Disk::leave_blocks`].
    pub capacity: Option<u64>,
    /// The latency of a read, a directory listing or a metadata query.
    pub read: Latency,
    /// The latency of a write to the page cache and of a directory change.
    pub write: Latency,
    /// The latency of an fsync.
    pub sync: Latency,
    /// The probability that the page cache writes one dirty block of a file to the platter after a write.
    pub write_back: Ratio,
    /// The probability that a mixed power loss destroys an unsynced block or directory change.
    pub unsynced_lost: Ratio,
    /// The probability that a mixed power loss tears a dirty block.
    pub torn: Ratio,
}

impl Default for DiskConfig {
    /// An SSD of unlimited size with 4 KiB blocks and 512 B sectors.
    fn default() -> DiskConfig {
        DiskConfig {
            block_size: 4096,
            sector_size: 512,
            capacity: None,
            read: Latency::Constant(Duration::from_micros(50)),
            write: Latency::Constant(Duration::from_micros(5)),
            sync: Latency::Uniform(Duration::from_micros(500), Duration::from_millis(2)),
            write_back: Ratio::ZERO,
            unsynced_lost: Ratio::percent(50),
            torn: Ratio::percent(50),
        }
    }
}

/// An open file. It becomes invalid when the process that opened it ends; operations then return EBADF.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Handle(pub(super) u64);

impl Handle {
    /// Returns the argument of [`Disk::numbered`].
    pub(crate) fn disk_number(self) -> usize {
        (self.0 >> 32) as usize
    }
}

#[derive(Debug)]
pub(super) struct Open {
    pub(super) ino: Ino,
    pub(super) options: OpenOptions,
    /// The number of operations in flight on the file. Closing is deferred until the last one completes.
    pub(super) busy: u64,
    pub(super) closing: bool,
    /// Whether the last write has failed after some bytes, which the next one reports.
    pub(super) has_error: bool,
    /// The failed write-backs of its file that it has reported.
    pub(super) file_errors: ErrorCursor,
    /// Those of the whole disk that it has reported to `syncfs`.
    pub(super) disk_errors: ErrorCursor,
}

/// The simulated disk of one node. The module [`fs`](crate::fs) describes which faults can occur.
#[derive(Debug)]
pub struct Disk {
    pub(super) config: DiskConfig,
    pub(super) tree: Tree,
    pub(super) journal: Journal,
    pub(super) handles: BTreeMap<Handle, Open>,
    pub(super) next_handle: u64,
    pub(super) unfinished: UnfinishedOperations,
    pub(super) faults: Faults,
    pub(super) recorder: Recorder,
    /// The space of all inodes that are in use.
    pub(super) used: Usage,
    /// The number of blocks that inodes may occupy.
    pub(super) block_limit: Option<u64>,
    pub(super) write_back_errors: WriteBackErrors,
    pub(super) stalled_until: u64,
    /// The state of the ext4 model, or `None` if the disk uses the POSIX model.
    pub(super) ext4: Option<Box<Ext4>>,
    /// The file system model under which this disk lost unsynced changes or failed a sync, or
    /// `None` if neither has happened. It is POSIX if any such outcome was outside ext4's rules.
    pub(crate) relied_on: Option<FileSystem>,
    /// The copies of host files that no program has opened yet, by inode number.
    pub(crate) unopened: BTreeMap<u64, Preloaded>,
    /// The inode numbers of all copies of host files. They may hold secrets, so a trace does not show their bytes.
    pub(crate) host_copies: BTreeSet<u64>,
    pub(crate) write_log: Option<super::WriteLog>,
}

impl Default for Disk {
    fn default() -> Disk {
        Disk::new(DiskConfig::default())
    }
}

impl Disk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new(config: DiskConfig) -> Disk {
        Disk::numbered(config, 0)
    }

    /// Creates an empty disk whose handles are tagged with a number, so that a file passed to another node is
    /// invalid there.
    #[must_use]
    pub fn numbered(mut config: DiskConfig, number: u32) -> Disk {
        let first = u64::from(number) << 32;
        config.block_size = config.block_size.max(1);
        config.sector_size = config.sector_size.clamp(1, config.block_size);
        Disk {
            config,
            tree: Tree::new(),
            journal: Journal::default(),
            handles: BTreeMap::new(),
            next_handle: first,
            unfinished: UnfinishedOperations::starting(first),
            faults: Faults::default(),
            recorder: Recorder::default(),
            used: Usage::default(),
            block_limit: None,
            write_back_errors: WriteBackErrors::default(),
            stalled_until: 0,
            ext4: None,
            relied_on: None,
            unopened: BTreeMap::new(),
            host_copies: BTreeSet::new(),
            write_log: None,
        }
    }

    /// Returns the configuration.
    #[must_use]
    pub fn config(&self) -> &DiskConfig {
        &self.config
    }

    /// Changes the latencies, probabilities and the capacity. The block and sector sizes stay as they are.
    pub fn configure(&mut self, change: impl FnOnce(&mut DiskConfig)) {
        let geometry = (self.config.block_size, self.config.sector_size);
        change(&mut self.config);
        (self.config.block_size, self.config.sector_size) = geometry;
    }

    /// Adds a fault.
    pub fn fault(&mut self, rule: FaultRule) -> FaultId {
        self.faults.add(rule)
    }

    /// Removes a fault. Returns false if it was already removed or exhausted.
    ///
    /// A file system that a failed sync has made read-only becomes writable again.
    pub fn remove_fault(&mut self, id: FaultId) -> bool {
        self.remount();
        self.faults.remove(id)
    }

    /// Removes all faults, ends a stall, and makes a read-only file system writable again.
    pub fn clear_faults(&mut self) {
        self.remount();
        self.faults.clear();
        self.stalled_until = 0;
    }

    /// Sets whether the disk is exempt from destructive faults (bit rot, lost and misdirected writes). A test
    /// protects as many disks as the protocol needs to survive.
    pub fn protect(&mut self, protected: bool) {
        self.faults.protected = protected;
    }

    /// Returns whether the disk is exempt from destructive faults: see [`protect`](Disk::protect).
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.faults.protected
    }

    /// Delays all operations until `now + time`.
    pub fn stall(&mut self, now: u64, time: Duration) {
        self.stalled_until = self.stalled_until.max(now.saturating_add(nanos(time)));
    }

    /// Flips one bit of a file on the platter. The page cache is unchanged. Returns false if the disk is
    /// protected or the platter has no such byte.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR, EISDIR.
    pub fn flip_bit(&mut self, path: impl AsRef<Path>, offset: u64, bit: u8) -> io::Result<bool> {
        let ino = self.tree.lookup(path.as_ref())?;
        let protected = self.faults.protected;
        let pages = self.tree.file_mut(ino)?;
        Ok(!protected && pages.flip(offset, bit))
    }

    /// Drops all clean pages from the page cache, so that the next reads access the platter.
    pub fn drop_caches(&mut self) {
        for ino in self.files() {
            if let Ok(pages) = self.tree.file_mut(ino) {
                pages.evict();
            }
        }
    }

    /// Sets whether to record events. The default is off.
    pub fn record_events(&mut self, on: bool) {
        self.recorder.on = on;
    }

    /// Takes the events recorded since the last call.
    pub fn take_events(&mut self) -> Vec<DiskEvent> {
        self.recorder.take()
    }

    /// Sets whether events get details for a trace. Returns the earlier setting.
    pub(crate) fn record_details(&mut self, on: bool) -> bool {
        std::mem::replace(&mut self.recorder.is_detailed, on)
    }

    /// Passes the recorded events to `act`, each with its detail, and forgets them.
    #[inline]
    pub(crate) fn drain_events(&mut self, mut act: impl FnMut(&DiskEvent, Option<&str>)) {
        let mut details = self.recorder.details.iter().peekable();
        for (index, event) in self.recorder.events.iter().enumerate() {
            act(event, details.next_if(|(of, _)| *of == index).map(|(_, text)| text.as_str()));
        }
        self.recorder.details.clear();
        self.recorder.events.clear();
    }

    /// Returns the open handles and the paths of their files, in the order of opening.
    #[must_use]
    pub fn handles(&self) -> Vec<(Handle, Rc<str>)> {
        let open = self.handles.iter().filter(|(_, open)| !open.closing);
        open.map(|(handle, open)| (*handle, Rc::clone(self.tree.path(open.ino)))).collect()
    }

    /// Returns the number of directory changes that a power loss could still undo.
    #[must_use]
    pub fn pending_changes(&self) -> usize {
        self.journal.directory_changes()
    }

    pub(super) fn files(&self) -> Vec<Ino> {
        self.tree.nodes.iter().filter(|(_, node)| !node.is_dir()).map(|(ino, _)| *ino).collect()
    }

    pub(super) fn opened(&self, handle: Handle) -> Result<&Open, Errno> {
        self.handles.get(&handle).filter(|open| !open.closing).ok_or(Errno::BadHandle)
    }

    pub(super) fn path_of(&self, handle: Handle) -> Rc<str> {
        self.handles
            .get(&handle)
            .map_or_else(|| Rc::from("(closed)"), |open| Rc::clone(self.tree.path(open.ino)))
    }

    /// Decides whether a fault strikes an operation on `target`, whose path is `path`.
    pub(super) fn fault_occurs(
        &mut self,
        fault: super::Fault,
        target: Target<'_>,
        path: &Rc<str>,
        draw: &mut dyn Draw,
    ) -> bool {
        let fault_occurs =
            self.faults.any() && !self.is_in_memory(target) && self.faults.strike(fault, path, draw);
        if fault_occurs {
            self.recorder.fault(fault, path);
        }
        fault_occurs
    }
}
