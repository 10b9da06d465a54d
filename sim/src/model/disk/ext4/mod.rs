//! The rules that ext4 adds to POSIX with its default mount options (`data=ordered`, `delalloc`,
//! `auto_da_alloc`, `commit=5`). The manual lists them in `docs/reference/file-system.md`.
//!
//! The journal is ordered, and has [`InodeChange`]s in addition to directory changes. A *position*
//! in the journal is the number of its next entry. Background work needs no timers or random
//! decisions: the disk catches up with it before each access.

mod inode_change;
mod recovery;

pub(super) use inode_change::InodeChange;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use super::attributes::Volume;
use super::device::Disk;
use super::errno::Errno;
use super::file_system::FileSystem;
use super::tree::Ino;
use inode_change::{Effect, Permissions, sync_id};

const SECOND: u64 = 1_000_000_000;
/// The age at which a transaction is committed (the mount option `commit`).
const COMMIT_INTERVAL: u64 = 5 * SECOND;
/// The age at which dirty data is due for write-back (`vm.dirty_expire_centisecs`).
pub(crate) const DIRTY_EXPIRY: u64 = 30 * SECOND;
/// The interval at which Linux looks for expired dirty data (`vm.dirty_writeback_centisecs`).
const WRITE_BACK_INTERVAL: u64 = 5 * SECOND;
/// The number of dirty blocks that the journal may keep in memory before it commits early.
const RETAINED_BLOCKS_MAX: usize = 1 << 14;

/// The state that only an ext4 disk has.
#[derive(Debug, Default)]
pub(super) struct Ext4 {
    /// The files that have changed since they were last written back.
    files: BTreeMap<Ino, ChangedFile>,
    /// No file is due for write-back before this time.
    next_write_back: Option<u64>,
    /// The blocks that the journal has retained since it was last empty.
    retained_blocks: usize,
    /// Whether a commit has failed, which makes the file system read-only.
    is_aborted: bool,
}

#[derive(Debug, Default)]
struct ChangedFile {
    write_back_at: Option<u64>,
    /// Whether the file was truncated to zero, in which case the next `close` starts a write-back.
    is_being_replaced: bool,
    /// The file's earlier lengths, oldest first.
    lengths: Vec<EarlierLength>,
}

/// If a power loss discards a journal entry before `position`, the file is at most this long.
#[derive(Debug)]
struct EarlierLength {
    position: u64,
    length: u64,
}

/// The part of a file that a sync covers.
pub(super) enum Coverage {
    /// `fsync`
    Inode,
    /// `fdatasync`, or the sync of a range: these bytes, and the metadata that a read of them needs.
    Data(Range<u64>),
}

impl Disk {
    /// Performs the write-backs and commits that are due by `now`, in their order.
    #[inline(never)]
    pub(super) fn catch_up(&mut self, now: u64) {
        while let Some(ext4) = self.ext4.as_mut().filter(|it| !it.is_aborted) {
            let commit_at = self.journal.oldest_time().map(|at| at.saturating_add(COMMIT_INTERVAL));
            let next = commit_at.into_iter().chain(ext4.next_write_back).min();
            let Some(at) = next.map(|at| at.max(self.stalled_until)).filter(|at| *at <= now) else { break };
            self.journal.now = self.journal.now.max(at);
            if next == commit_at { self.commit() } else { self.write_back_expired() }
        }
        self.journal.now = self.journal.now.max(now);
        if let Some(ext4) = self.ext4.as_mut().filter(|_| self.journal.is_empty()) {
            ext4.retained_blocks = 0;
        }
    }

    fn write_back_expired(&mut self) {
        let Some(ext4) = &mut self.ext4 else { return };
        let mut expired = Vec::new();
        ext4.files.retain(|ino, file| {
            let exists = self.tree.nodes.contains_key(ino);
            if file.write_back_at.take_if(|at| *at <= self.journal.now).is_some() && exists {
                expired.push(*ino);
            }
            file.lengths.retain(|it| it.position > self.journal.committed());
            exists && (file.write_back_at.is_some() || file.is_being_replaced || !file.lengths.is_empty())
        });
        ext4.next_write_back = ext4.files.values().filter_map(|file| file.write_back_at).min();
        expired.into_iter().for_each(|ino| self.start_write_back(ino));
    }

    /// Performs a mapped file's write-back that was due at `due`. The write-back is late because
    /// the disk does not see memory writes when they happen.
    pub(crate) fn write_back_late(&mut self, number: u64, due: u64) {
        let position = self.journal.position();
        self.start_write_back(Ino(number));
        let is_committed = due.max(self.stalled_until).saturating_add(COMMIT_INTERVAL) <= self.journal.now;
        if is_committed && self.journal.position() > position {
            self.commit();
        }
    }

    /// Makes the present content of a file durable with the next commit.
    fn start_write_back(&mut self, ino: Ino) {
        if self.is_journaled(ino)
            && !self.is_aborted()
            && let Ok(pages) = self.tree.file_mut(ino)
            && !pages.dirty.is_empty()
        {
            pages.begin_sync(sync_id(self.journal.position()));
            let blocks = pages.dirty.len();
            self.journal.record_inode(&mut self.tree, InodeChange { ino, effect: Effect::WriteBack });
            self.retain_blocks(blocks);
        }
    }

    /// Starts the write-back of a file that replaces another, if it has unallocated blocks.
    pub(super) fn write_back_replacement(&mut self, ino: Ino) {
        if self.tree.file(ino).is_ok_and(|pages| pages.allocates(&(0..u64::MAX))) {
            self.start_write_back(ino);
        }
    }

    fn commit(&mut self) {
        self.commit_before(self.journal.position());
    }

    /// Commits all entries before a position.
    pub(super) fn commit_before(&mut self, position: u64) {
        self.journal.settle(&mut self.tree, position.checked_sub(1));
    }

    /// Counts dirty blocks that stay in memory only because a power loss could bring them back.
    pub(super) fn retain_blocks(&mut self, count: usize) {
        let Some(ext4) = &mut self.ext4 else { return };
        ext4.retained_blocks += count;
        if ext4.retained_blocks > RETAINED_BLOCKS_MAX {
            ext4.retained_blocks = 0;
            self.commit();
        }
    }

    /// Returns whether an inode is in use on ext4, and not on a tmpfs.
    pub(super) fn is_journaled(&self, ino: Ino) -> bool {
        self.ext4.is_some() && self.inode(ino.0).is_some_and(|it| it.attributes.volume != Volume::Memory)
    }

    /// Records a write that is about to happen and ends at the offset `end`.
    #[inline(never)]
    pub(super) fn before_write(&mut self, ino: Ino, end: u64) {
        if !self.is_journaled(ino) {
            return;
        }
        let (Some(ext4), Ok(pages)) = (&mut self.ext4, self.tree.file(ino)) else { return };
        let file = ext4.files.entry(ino).or_default();
        if pages.dirty.is_empty() || file.write_back_at.is_none() {
            let expiry = self.journal.now.saturating_add(DIRTY_EXPIRY);
            file.write_back_at = expiry.checked_next_multiple_of(WRITE_BACK_INTERVAL);
            ext4.next_write_back = ext4.next_write_back.or(file.write_back_at);
        }
        if end > pages.len {
            file.note_length(self.journal.committed()..self.journal.position(), pages.len);
        }
    }

    /// Sets the length of a file, with an entry in the journal.
    pub(super) fn resize_in_journal(&mut self, ino: Ino, length: u64) {
        self.before_write(ino, 0);
        let (Some(ext4), Ok(pages)) = (&mut self.ext4, self.tree.file_mut(ino)) else { return };
        let number = self.journal.position();
        let file = ext4.files.entry(ino).or_default();
        file.is_being_replaced |= length == 0;
        if length == pages.len {
            return;
        }
        file.note_length(self.journal.committed()..number + 1, pages.len);
        let effect = Effect::of_resize(pages, length);
        let blocks = effect.retained_blocks();
        pages.set_len(length);
        pages.begin_length_sync(sync_id(number));
        self.journal.record_inode(&mut self.tree, InodeChange { ino, effect });
        self.retain_blocks(blocks);
    }

    pub(super) fn before_close(&mut self, ino: Ino) {
        let file = self.ext4.as_mut().and_then(|ext4| ext4.files.get_mut(&ino));
        if file.is_some_and(|file| std::mem::take(&mut file.is_being_replaced)) {
            self.write_back_replacement(ino);
        }
    }

    /// Records that the attributes of an inode are about to change.
    pub(crate) fn before_attribute_change(&mut self, number: u64) -> std::io::Result<()> {
        let ino = Ino(number);
        self.check_writable(ino)?;
        if self.is_journaled(ino) {
            let effect = Effect::Attributes(Permissions::of(&self.tree.node(ino).attributes));
            self.journal.record_inode(&mut self.tree, InodeChange { ino, effect });
        }
        Ok(())
    }

    /// Returns the position up to which syncing this file commits the journal. Returns `None` if
    /// the relevant metadata is already durable, as for `fdatasync` after an overwrite.
    #[inline(never)]
    pub(super) fn commit_of_sync(&self, ino: Ino, coverage: &Coverage) -> Option<u64> {
        let pages = self.tree.file(ino).ok()?;
        let commits = match coverage {
            // A write changes the modification time.
            Coverage::Inode => !pages.is_settled() || self.journal.changes_inode(ino),
            Coverage::Data(range) => pages.allocates(range) || self.journal.changes_layout(ino),
        };
        commits.then(|| self.journal.position())
    }

    /// Handles a failed commit.
    pub(super) fn abort_journal(&mut self) {
        match &mut self.ext4 {
            Some(ext4) if !self.stays_writable => ext4.is_aborted = true,
            _ => self.rely_on(FileSystem::Posix),
        }
    }

    /// Makes the file system writable again after a failed commit, as an operator would.
    pub(super) fn remount(&mut self) {
        if let Some(ext4) = &mut self.ext4 {
            ext4.is_aborted = false;
        }
    }

    #[inline]
    pub(super) fn is_aborted(&self) -> bool {
        self.ext4.as_ref().is_some_and(|ext4| ext4.is_aborted)
    }

    #[inline]
    pub(super) fn check_writable(&self, ino: Ino) -> Result<(), Errno> {
        if self.is_aborted() && self.is_journaled(ino) { Err(Errno::ReadOnly) } else { Ok(()) }
    }

    /// Fails if a name cannot be changed because the file system is read-only.
    #[inline]
    pub(super) fn check_name_writable(&self, path: &str) -> Result<(), Errno> {
        match self.is_aborted().then(|| self.tree.slot(Path::new(path))) {
            Some(Ok(Some(place))) => self.check_writable(place.dir),
            _ => Ok(()),
        }
    }
}

impl ChangedFile {
    /// Records the length before a change that depends on the `pending` entries of the journal.
    fn note_length(&mut self, pending: Range<u64>, length: u64) {
        if !pending.is_empty() && self.lengths.last().is_none_or(|last| last.position < pending.end) {
            let outdated = self.lengths.partition_point(|it| it.position <= pending.start);
            self.lengths.drain(..outdated);
            self.lengths.push(EarlierLength { position: pending.end, length });
        }
    }
}
