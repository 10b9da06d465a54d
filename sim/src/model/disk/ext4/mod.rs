//! The rules that ext4 adds to POSIX with its default mount options (`data=ordered`, `delalloc`,
//! `auto_da_alloc`, `commit=5`). The manual lists them in `docs/reference/file-system.md`.
//!
//! The journal holds directory changes and [`InodeChange`]s, which are numbered and committed in
//! order. *Position* `n` is the point just before entry `n`. Periodic commits and write-backs need
//! no timers or random decisions: before each access, the disk performs those that have become due.

mod direct;
mod inode_change;
mod recovery;

pub(super) use inode_change::InodeChange;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use super::attributes::Volume;
use super::device::Disk;
use super::errno::Errno;
use super::file_system::FileSystem;
use super::tree::Ino;
use inode_change::{Effect, Permissions, sync_id};

const SECOND: u64 = 1_000_000_000;
/// The journal is committed when its oldest entry reaches this age (the `commit` mount option).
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
    /// The files whose direct overwrites may be only in the drive's cache.
    unflushed: BTreeSet<Ino>,
    /// No file is due for write-back before this time.
    next_write_back: Option<u64>,
    /// The number of dirty blocks kept in memory for uncommitted journal entries. This may be too
    /// high, because a partial commit does not reduce it.
    retained_blocks: usize,
    /// Whether a commit has failed, which makes the file system read-only.
    is_aborted: bool,
    /// Whether a rename starts no write-back. Linux's `xfs_rename` starts none, while XFS treats a truncation as ext4 does.
    pub(super) renames_like_xfs: bool,
    /// Whether that has made a difference.
    pub(super) has_renamed_unwritten: bool,
}

impl Ext4 {
    /// Returns the state that a reboot discards, and resets it. Unlike `mem::take`, it keeps the two XFS flags, since
    /// the disk has the same file system afterwards.
    pub(super) fn take(&mut self) -> Self {
        let Self { renames_like_xfs, has_renamed_unwritten, .. } = *self;
        std::mem::replace(self, Self { renames_like_xfs, has_renamed_unwritten, ..Self::default() })
    }
}

#[derive(Debug, Default)]
struct ChangedFile {
    write_back_at: Option<u64>,
    /// Whether the file was truncated to zero, in which case the next `close` starts a write-back.
    is_being_replaced: bool,
    /// The file's earlier lengths, oldest first.
    lengths: Vec<EarlierLength>,
}

/// The length that a file had before it grew or shrank. The file reverts to this length if a power
/// loss discards any journal entry before `position`.
#[derive(Debug)]
struct EarlierLength {
    position: u64,
    length: u64,
}

/// The part of a file that a sync covers.
pub(super) enum Coverage {
    /// All of the file's data and metadata, as with `fsync`.
    Inode,
    /// Only this byte range and the metadata needed to read it, as with `fdatasync` or `msync`.
    Data(Range<u64>),
}

impl Disk {
    /// Performs the background write-backs and journal commits that are due by `now`, oldest first.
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

    /// Writes back the memory-mapped file with inode `number` as if at the earlier time `due`. The
    /// disk cannot do that on time, because it learns of writes to mapped memory only afterwards.
    pub(crate) fn write_back_late(&mut self, number: u64, due: u64) {
        let position = self.journal.position();
        self.start_write_back(Ino(number));
        let is_committed = due.max(self.stalled_until).saturating_add(COMMIT_INTERVAL) <= self.journal.now;
        if is_committed && self.journal.position() > position {
            self.commit();
        }
    }

    /// Adds a journal entry that makes the file's current contents durable at the next commit.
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

    /// Implements `auto_da_alloc`: when a rename or a truncation to zero replaces a file's
    /// contents, starts writing back the new contents if they have unallocated blocks.
    pub(super) fn write_back_replacement(&mut self, ino: Ino) {
        if self.tree.file(ino).is_ok_and(|pages| pages.allocates(&(0..u64::MAX))) {
            self.start_write_back(ino);
        }
    }

    /// Does the same for a file that is renamed over another, except under the rules of XFS.
    pub(super) fn write_back_renamed(&mut self, ino: Ino) {
        match &mut self.ext4 {
            Some(ext4) if ext4.renames_like_xfs => {
                ext4.has_renamed_unwritten |=
                    self.tree.file(ino).is_ok_and(|pages| pages.allocates(&(0..u64::MAX)));
            }
            Some(_) => self.write_back_replacement(ino),
            None => {}
        }
    }

    fn commit(&mut self) {
        self.commit_before(self.journal.position());
    }

    /// Commits all journal entries whose number is less than `position`.
    pub(super) fn commit_before(&mut self, position: u64) {
        self.journal.settle(&mut self.tree, position.checked_sub(1));
    }

    /// Records that `count` more dirty blocks are kept in memory for recovery from a power loss.
    /// Above `RETAINED_BLOCKS_MAX`, commits the journal early to free them.
    pub(super) fn retain_blocks(&mut self, count: usize) {
        let Some(ext4) = &mut self.ext4 else { return };
        ext4.retained_blocks += count;
        if ext4.retained_blocks > RETAINED_BLOCKS_MAX {
            ext4.retained_blocks = 0;
            self.commit();
        }
    }

    /// Returns whether changes to this inode go through the ext4 journal. False in the POSIX model,
    /// on a tmpfs, and for an inode that is not in use.
    pub(super) fn is_journaled(&self, ino: Ino) -> bool {
        self.ext4.is_some() && self.inode(ino.0).is_some_and(|it| it.attributes.volume != Volume::Memory)
    }

    /// Prepares for a write that ends at offset `end`: schedules the file's write-back and, if the
    /// write extends the file, records the old length.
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
            // `fsync` commits after any write, because the modification time is metadata too.
            Coverage::Inode => !pages.is_settled() || self.journal.changes_inode(ino),
            Coverage::Data(range) => pages.allocates(range) || self.journal.changes_layout(ino),
        };
        commits.then(|| self.journal.position())
    }

    /// Makes the file system read-only after a failed journal commit, as ext4 does. Under the POSIX model it stays
    /// writable.
    pub(super) fn abort_journal(&mut self) {
        match &mut self.ext4 {
            Some(ext4) => ext4.is_aborted = true,
            None => self.rely_on(FileSystem::Posix),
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

    /// Fails with `EROFS` if the directory that contains `path` is read-only after a failed commit.
    #[inline]
    pub(super) fn check_name_writable(&self, path: &str) -> Result<(), Errno> {
        match self.is_aborted().then(|| self.tree.slot(Path::new(path))) {
            Some(Ok(Some(place))) => self.check_writable(place.dir),
            _ => Ok(()),
        }
    }
}

impl ChangedFile {
    /// Records `length` as the length to restore if a power loss discards any of the uncommitted
    /// journal entries in `pending`.
    fn note_length(&mut self, pending: Range<u64>, length: u64) {
        if !pending.is_empty() && self.lengths.last().is_none_or(|last| last.position < pending.end) {
            let outdated = self.lengths.partition_point(|it| it.position <= pending.start);
            self.lengths.drain(..outdated);
            self.lengths.push(EarlierLength { position: pending.end, length });
        }
    }
}
