//! The space that files occupy, and what still fits on a disk.
//!
//! A file occupies the blocks that were written or reserved, so a hole is free, and the rest of a block that has been
//! begun is paid for. Two limits can apply to these blocks: their number ([`Disk::leave_blocks`]), as on a real disk,
//! and their bytes without the unused ends of files ([`capacity`](super::DiskConfig::capacity)), with which a test
//! stops a write at an exact byte.

use super::device::Disk;
use super::errno::Errno;
use super::extents::Extents;
use super::pages::Pages;
use super::tree::{Ino, Kind, Node};
use std::io;
use std::ops::Range;
use std::rc::Rc;

/// The longest target of a symbolic link that ext4 stores in the inode instead of a block.
const INLINE_TARGET_MAX: usize = 59;

/// An amount of space, in the units of both limits.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    bytes: u64,
    blocks: u64,
}

/// The blocks that a file occupies.
#[derive(Debug, Default)]
pub(super) struct Allocation {
    blocks: Extents,
    /// The end of what was reserved, which may lie beyond the end of the file.
    reserved_end: u64,
}

impl Pages {
    /// Returns the indices of the blocks that a range of bytes touches.
    pub(super) fn blocks_of(&self, bytes: &Range<u64>) -> Range<u64> {
        if bytes.is_empty() { 0..0 } else { bytes.start / self.size..bytes.end.div_ceil(self.size) }
    }

    pub(super) fn allocate(&mut self, bytes: &Range<u64>) {
        self.allocation.blocks.insert(self.blocks_of(bytes));
    }

    /// Frees all blocks beyond `len`, also the reserved ones.
    pub(super) fn free_beyond(&mut self, len: u64) {
        self.allocation.blocks.remove(len.div_ceil(self.size)..u64::MAX);
        self.allocation.reserved_end = self.allocation.reserved_end.min(len);
    }

    /// Adapts the allocation to what a power loss has left: lost appends are free, and lost truncations are not.
    pub(super) fn reallocate(&mut self) {
        self.free_beyond(self.len.max(self.allocation.reserved_end));
        for index in self.platter.keys() {
            self.allocation.blocks.insert(*index..index + 1);
        }
    }

    fn usage(&self) -> Usage {
        self.usage_with(&(0..0))
    }

    /// Returns the space that the file would occupy if `bytes` were written too.
    fn usage_with(&self, bytes: &Range<u64>) -> Usage {
        let (Allocation { blocks: own, reserved_end }, added) = (&self.allocation, self.blocks_of(bytes));
        let blocks = own.count() + (added.end - added.start) - own.count_within(&added);
        let end = self.len.max(*reserved_end).max(bytes.end);
        let last = end / self.size;
        let unused =
            if added.contains(&last) || own.contains(last) { self.size - end % self.size } else { 0 };
        Usage { bytes: blocks * self.size - unused, blocks }
    }
}

impl Kind {
    fn usage(&self) -> Usage {
        match self {
            Kind::File(pages) => pages.usage(),
            Kind::Directory(_) => Usage { bytes: 0, blocks: 1 },
            Kind::Symlink(target) => Usage { bytes: 0, blocks: (target.len() > INLINE_TARGET_MAX).into() },
            Kind::Socket | Kind::Fifo => Usage::default(),
        }
    }
}

impl Node {
    fn usage(&self) -> Usage {
        if self.in_use() && !self.is_in_memory() { self.kind.usage() } else { Usage::default() }
    }
}

impl Disk {
    /// Sets the [`capacity`](super::DiskConfig::capacity) so that exactly this many more bytes fit.
    pub fn leave_room(&mut self, bytes: u64) {
        self.config.capacity = Some(self.used.bytes.saturating_add(bytes));
    }

    /// Fills the disk, as another program might, until this many blocks are free. `None` ends this limit.
    ///
    /// As on Linux, a program can still write into blocks that it has, such as the rest of a file's last block or
    /// reserved space, and can use the blocks that it frees. A hole and a new directory need a block.
    pub fn leave_blocks(&mut self, blocks: Option<u64>) {
        self.block_limit = blocks.map(|blocks| self.used.blocks.saturating_add(blocks));
    }

    /// Returns the number of bytes that files occupy: their lengths, without holes and with reserved space.
    #[must_use]
    pub fn used(&self) -> u64 {
        self.used.bytes
    }

    /// Returns whether [`leave_blocks`](Disk::leave_blocks) is in effect.
    pub(crate) fn is_filled(&self) -> bool {
        self.block_limit.is_some()
    }

    /// Returns the bytes of all occupied blocks.
    pub(crate) fn occupied_bytes(&self) -> u64 {
        self.used.blocks.saturating_mul(self.config.block_size.into())
    }

    /// Returns the number of bytes that still fit; `None` without a limit.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let Usage { bytes, blocks } = self.free();
        let is_limited = self.is_filled() || self.config.capacity.is_some();
        is_limited.then(|| bytes.min(blocks.saturating_mul(self.config.block_size.into())))
    }

    fn free(&self) -> Usage {
        let left = |limit: Option<u64>, used| limit.map_or(u64::MAX, |limit| limit.saturating_sub(used));
        Usage {
            bytes: left(self.config.capacity, self.used.bytes),
            blocks: left(self.block_limit, self.used.blocks),
        }
    }

    /// Updates the disk's total after an inode's space, or its use, may have changed.
    pub(super) fn account(&mut self, ino: Ino) {
        let Some(node) = self.tree.nodes.get_mut(&ino) else { return };
        let (old, new) = (node.accounted, node.usage());
        node.accounted = new;
        // Reservations on a disk without a limit can add up to more than 64 bits.
        self.used.bytes = self.used.bytes.wrapping_sub(old.bytes).wrapping_add(new.bytes);
        self.used.blocks = self.used.blocks.wrapping_sub(old.blocks).wrapping_add(new.blocks);
    }

    /// Counts an inode that was copied up. It stands for one that was always there, so it takes no free block.
    pub(super) fn account_as_existing(&mut self, ino: Ino) {
        self.account(ino);
        let blocks = self.tree.node(ino).accounted.blocks;
        self.block_limit = self.block_limit.map(|limit| limit.saturating_add(blocks));
    }

    /// Stores bytes like [`poke`](Disk::poke), but as if before the disk was filled, so they take no free block.
    pub(crate) fn poke_earlier(&mut self, number: u64, offset: u64, bytes: &[u8]) {
        let used = self.used.blocks;
        self.poke(number, offset, bytes);
        let gained = self.used.blocks.saturating_sub(used);
        self.block_limit = self.block_limit.map(|limit| limit.saturating_add(gained));
    }

    /// Counts all inodes again, after a power loss.
    pub(super) fn account_all(&mut self) {
        self.used = Usage::default();
        self.tree.nodes.values_mut().for_each(|node| node.accounted = Usage::default());
        for ino in self.tree.nodes.keys().copied().collect::<Vec<_>>() {
            self.account(ino);
        }
    }

    /// Fails unless there is space for a new inode in the directory `parent`.
    pub(super) fn check_space_for(&self, kind: &Kind, parent: Ino) -> Result<(), Errno> {
        let fits = kind.usage().blocks <= self.free().blocks || self.tree.node(parent).is_in_memory();
        if fits { Ok(()) } else { Err(Errno::NoSpace) }
    }

    /// Returns the end of the longest prefix of `bytes` for which a file has or can get space.
    pub(super) fn reach(&self, ino: Ino, bytes: &Range<u64>) -> u64 {
        if self.free_bytes().is_none() || self.tree.node(ino).is_in_memory() {
            return bytes.end;
        }
        let Ok(pages) = self.tree.file(ino) else { return bytes.end };
        let (before, free) = (pages.usage(), self.free());
        let fits = |end: u64| {
            let after = pages.usage_with(&(bytes.start..end));
            after.blocks - before.blocks <= free.blocks && after.bytes - before.bytes <= free.bytes
        };
        let (mut fitting, mut most) = (bytes.start, bytes.end);
        while fitting < most {
            let middle = most - (most - fitting) / 2;
            if fits(middle) { fitting = middle } else { most = middle - 1 }
        }
        fitting
    }

    /// Reserves space for a range of a file, as far as it fits, and returns the end of that part.
    ///
    /// # Errors
    /// EROFS.
    pub(crate) fn reserve(&mut self, number: u64, bytes: Range<u64>) -> io::Result<u64> {
        let ino = Ino(number);
        self.check_writable(ino)?;
        let end = self.reach(ino, &bytes);
        if end > bytes.start {
            let pages = self.tree.file_mut(ino)?;
            pages.allocate(&(bytes.start..end));
            pages.allocation.reserved_end = pages.allocation.reserved_end.max(end);
            self.account(ino);
        }
        if end < bytes.end {
            let (path, result) = (Rc::clone(self.tree.path(ino)), Err(Errno::NoSpace.into()));
            _ = self.recorder.note("allocate", &path, (bytes.start, bytes.end - bytes.start), result, |()| 0);
        }
        Ok(end)
    }

    /// Frees what is reserved beyond the end of a file, and beyond `kept`. ext4 does so when a write that would extend
    /// the file finds no space, and then repeats a buffered one.
    pub(super) fn free_reserved_tail(&mut self, ino: Ino, kept: u64) {
        if let Ok(pages) = self.tree.file_mut(ino) {
            pages.free_beyond(pages.len.max(kept));
            self.account(ino);
        }
    }

    /// Frees the whole blocks of a range of a file, in which it has no data.
    pub(crate) fn free_range(&mut self, number: u64, bytes: Range<u64>) {
        if let Ok(pages) = self.tree.file_mut(Ino(number)) {
            pages.allocation.blocks.remove(bytes.start.div_ceil(pages.size)..bytes.end / pages.size);
            self.account(Ino(number));
        }
    }

    /// Returns the bytes of the blocks that a file occupies.
    pub(crate) fn allocated_bytes(&self, number: u64) -> u64 {
        self.pages(number).map_or(0, |pages| pages.allocation.blocks.count() * pages.size)
    }

    /// Returns the ranges of bytes within a file that have no blocks.
    pub(crate) fn unallocated(&self, number: u64) -> Vec<Range<u64>> {
        let Some(Pages { allocation, len, size, .. }) = self.pages(number) else { return Vec::new() };
        allocation.blocks.gaps(len.div_ceil(*size)).map(|gap| gap.start * size..gap.end * size).collect()
    }
}
