//! The effects of an fsync and of write-back on the platter of one file.
//!
//! An fsync covers what was written before it *began*. Writes during the fsync are not made durable by it,
//! which exposes a group commit that relies on them.

use super::history::History;
use super::pages::{Block, Pages, cut, to_usize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

/// The maximum number of dirty blocks of a removed file that are kept in case the removal is lost.
const REMOVED_BLOCKS_MAX: usize = 16;

/// Sync ids from this value upwards represent ext4 journal entries.
pub(super) const FIRST_JOURNAL_SYNC: u64 = 1 << 63;

/// An unfinished fsync, with the file as it was when the fsync began. Blocks are shared with the cache until
/// they are written to.
#[derive(Debug)]
pub(super) struct Syncing {
    id: u64,
    len: u64,
    /// The number of writes that the history had counted when the fsync began.
    writes: u64,
    /// The length to which the platter had to be truncated when the fsync began.
    cut_to: u64,
    /// The minimum length since the fsync began.
    floor: u64,
    /// The blocks to write, in the order of their indices; `None` is a hole.
    blocks: Vec<(u64, Option<Block>)>,
    /// The blocks that another, failed fsync has marked clean since. This fsync must still write them.
    owed: BTreeSet<u64>,
}

impl Syncing {
    pub(super) fn cut(&mut self, len: u64) {
        self.floor = self.floor.min(len);
    }

    pub(super) fn is_of_journal(&self) -> bool {
        self.id >= FIRST_JOURNAL_SYNC
    }

    fn writes_data(&self, index: u64) -> bool {
        position(&self.blocks, index).is_ok_and(|at| self.blocks[at].1.is_some())
    }

    /// Keeps this fsync from undoing a later sync of some blocks, which has left the platter with this length and has made
    /// all truncations durable.
    fn overtaken(&mut self, written: &[u64], platter_len: u64, size: u64) {
        let left = self.blocks.iter().filter(|(index, _)| written.binary_search(index).is_err());
        self.blocks = match self.floor < self.len {
            true => left.filter_map(|(index, _)| Some((*index, self.owes(*index, size)?))).collect(),
            false => left.cloned().collect(),
        };
        self.len = self.floor.max(platter_len);
        self.floor = self.len;
        self.cut_to = u64::MAX;
    }

    /// Returns the content that this fsync must still write to a block, after all truncations since it began;
    /// `None` if there is nothing to write.
    fn owes(&self, index: u64, size: u64) -> Option<Option<Block>> {
        let left = self.floor.checked_sub(index * size).filter(|left| *left > 0)?;
        let block = self.blocks[position(&self.blocks, index).ok()?].1.as_ref();
        Some(block.map(|block| match block.get(..to_usize(left)) {
            Some(kept) => Rc::new(kept.to_vec()),
            None => Rc::clone(block),
        }))
    }
}

/// Returns the position of a block in the list of an fsync, or its insertion point.
fn position(blocks: &[(u64, Option<Block>)], index: u64) -> Result<usize, usize> {
    blocks.binary_search_by_key(&index, |(index, _)| *index)
}

impl Pages {
    /// Begins an fsync. It may complete before earlier ones, so it also covers their blocks.
    pub(super) fn begin_sync(&mut self, id: u64) {
        let mut blocks: Vec<_> =
            self.dirty.iter().map(|index| (*index, self.cache.get(index).cloned())).collect();
        for sync in self.syncs.iter().rev() {
            for index in &sync.owed {
                if let (Err(at), Some(block)) = (position(&blocks, *index), sync.owes(*index, self.size)) {
                    blocks.insert(at, (*index, block));
                }
            }
        }
        let owed = BTreeSet::new();
        let (len, writes) = (self.len, self.history.writes);
        self.syncs.push(Syncing { id, len, writes, cut_to: self.floor, floor: len, blocks, owed });
    }

    /// Completes an fsync: makes the content at its start durable. `lands` decides for each block whether the
    /// write reaches the platter. Returns the number of dirty blocks. Has no effect if a later fsync has
    /// already completed.
    pub(super) fn finish_sync(&mut self, id: u64, mut lands: impl FnMut(u64, &Block) -> bool) -> u64 {
        let Some(at) = self.syncs.iter().position(|sync| sync.id == id) else { return 0 };
        let Some(sync) = self.syncs.drain(..=at).next_back() else { return 0 };
        if sync.cut_to < self.platter_len {
            self.cut_platter(sync.cut_to);
        }
        for (index, block) in &sync.blocks {
            match block {
                None => drop(self.platter.remove(index)),
                Some(block) if lands(*index, block) => drop(self.platter.insert(*index, Rc::clone(block))),
                Some(_) => {}
            }
            self.clean(*index, block.as_ref());
        }
        cut(&mut self.platter, self.size, sync.len);
        self.platter_len = sync.len;
        self.floor = sync.floor;
        self.history.synced(sync.writes, self.floor);
        sync.blocks.len() as u64
    }

    /// Begins a sync that makes the file's current length durable, but none of its data.
    pub(super) fn begin_length_sync(&mut self, id: u64) {
        self.syncs.push(Syncing {
            id,
            len: self.len,
            writes: 0,
            cut_to: u64::MAX,
            floor: self.len,
            blocks: Vec::new(),
            owed: BTreeSet::new(),
        });
    }

    /// Completes the pending sync `id` and all that began before it, without injecting faults.
    pub(super) fn finish_syncs_through(&mut self, id: u64) {
        let Some(last) = self.syncs.iter().position(|sync| sync.id == id) else { return };
        for _ in 0..=last {
            self.finish_sync(self.syncs[0].id, |_, _| true);
        }
    }

    /// Returns whether syncing this byte range would extend the file on disk, or allocate or free
    /// blocks, rather than only overwrite existing ones.
    pub(super) fn allocates(&self, range: &Range<u64>) -> bool {
        let is_overwrite = |index| self.platter.contains_key(index) && self.cache.contains_key(index);
        self.len.min(range.end) > self.floor || !self.dirty_within(range).iter().all(is_overwrite)
    }

    fn dirty_within(&self, range: &Range<u64>) -> Vec<u64> {
        self.dirty.range(range.start / self.size..range.end.div_ceil(self.size)).copied().collect()
    }

    /// Makes the blocks of a range durable, with the length that is needed to read them. Returns their number.
    pub(super) fn sync_range(
        &mut self,
        range: &Range<u64>,
        mut lands: impl FnMut(u64, &Block) -> bool,
    ) -> u64 {
        if self.cuts() {
            self.cut_platter(self.floor);
        }
        let written = self.dirty_within(range);
        for index in &written {
            match self.cache.get(index) {
                None => drop(self.platter.remove(index)),
                Some(block) if lands(*index, block) => drop(self.platter.insert(*index, Rc::clone(block))),
                Some(_) => {}
            }
            self.dirty.remove(index);
            self.history.written_back(*index);
        }
        // A length that `set_len` has given is metadata, and is committed. That of an append waits for its data.
        let after = range.end.div_ceil(self.size);
        let has_later_data = self.dirty.range(after..).any(|index| self.cache.contains_key(index));
        self.platter_len = self.platter_len.max(if has_later_data { after * self.size } else { self.len });
        self.floor = self.platter_len;
        self.history.synced(0, self.floor);
        self.syncs.iter_mut().for_each(|sync| sync.overtaken(&written, self.platter_len, self.size));
        written.len() as u64
    }

    /// Fails the sync of a range, with the effect of [`fail_sync`](Pages::fail_sync).
    pub(super) fn fail_range(&mut self, range: &Range<u64>) -> bool {
        let mut dropped = self.dirty_within(range);
        dropped.retain(|index| self.cache.contains_key(index) && !self.in_drive.contains_key(index));
        for &index in &dropped {
            self.dirty.remove(&index);
            self.history.forget_versions(index);
            self.syncs.iter_mut().for_each(|sync| _ = sync.owed.insert(index));
        }
        !dropped.is_empty()
    }

    /// Fails an fsync: the blocks that it would have written are marked clean and remain only in the cache.
    /// Holes stay dirty, because they are metadata. Returns whether there was data to write.
    pub(super) fn fail_sync(&mut self, id: u64) -> bool {
        let Some(at) = self.syncs.iter().position(|sync| sync.id == id) else { return false };
        let mut failed = self.syncs.remove(at);
        failed.blocks.retain(|(index, _)| !self.in_drive.contains_key(index));
        let had_data = failed.blocks.iter().any(|(_, block)| block.is_some());
        self.history.synced(failed.writes, self.floor);
        for (index, block) in failed.blocks {
            if block.is_some() {
                self.clean(index, block.as_ref());
                for other in self.syncs.iter_mut().filter(|sync| position(&sync.blocks, index).is_ok()) {
                    other.owed.insert(index);
                }
            }
        }
        had_data
    }

    /// Abandons an fsync without an effect.
    pub(super) fn abort_sync(&mut self, id: u64) {
        self.syncs.retain(|sync| sync.id != id);
    }

    /// Marks a block clean, unless it was written to since `then`.
    fn clean(&mut self, index: u64, then: Option<&Block>) {
        let same = match (self.cache.get(&index), then) {
            (Some(now), Some(then)) => Rc::ptr_eq(now, then),
            // The block is now a hole, but a pending sync may still write the block's old data.
            (None, None) => self.syncs.iter().all(|sync| !sync.writes_data(index)),
            _ => false,
        };
        if same {
            self.dirty.remove(&index);
        }
    }

    /// Writes one dirty block back to the platter: the first at or after `index`. Does nothing during an
    /// fsync.
    pub(super) fn write_back(&mut self, index: u64) {
        if !self.syncs.is_empty() {
            return;
        }
        let next = self.dirty.range(index..).find(|index| self.cache.contains_key(index)).copied();
        let Some(index) = next else { return };
        let end = self.len.min((index + 1) * self.size);
        if end > self.floor && self.cuts() {
            self.cut_platter(self.floor);
        }
        if !self.cuts() {
            self.platter_len = self.platter_len.max(end);
            self.floor = self.platter_len;
        }
        self.platter.insert(index, Rc::clone(&self.cache[&index]));
        self.dirty.remove(&index);
        self.history.written_back(index);
    }

    /// Empties the cache of a file that has neither a name nor a handle any more. If its removal is lost, what
    /// was unsynced may have been written back before. To bound memory, that holds for a few blocks only.
    pub(super) fn discard(&mut self) {
        let keeps = !self.is_settled() && self.dirty.len() <= REMOVED_BLOCKS_MAX;
        let state = keeps.then(|| self.unsynced(&self.history.earlier.without_copies()));
        self.restart();
        if let Some(state) = state {
            self.history.before_discard(|_| state);
        }
    }

    /// Resets the file to the content of the platter.
    pub(super) fn restart(&mut self) {
        cut(&mut self.platter, self.size, self.platter_len);
        self.cache.clear();
        self.dirty.clear();
        self.in_drive.clear();
        self.history = History::default();
        self.len = self.platter_len;
        self.floor = self.len;
    }

    pub(super) fn cut_platter(&mut self, len: u64) {
        cut(&mut self.platter, self.size, len);
        self.platter_len = self.platter_len.min(len);
        self.floor = len;
    }

    /// Returns the indices of the blocks on the platter.
    pub(super) fn on_platter(&self) -> impl ExactSizeIterator<Item = u64> {
        self.platter.keys().copied()
    }

    /// Overwrites a block of the platter without changing the cache.
    pub(super) fn overwrite_block(&mut self, index: u64, block: Block) {
        self.platter.insert(index, block);
        cut(&mut self.platter, self.size, self.platter_len);
    }

    /// Flips one bit on the platter without changing the cache. Returns false if nothing is stored there.
    pub(super) fn flip(&mut self, offset: u64, bit: u8) -> bool {
        if offset >= self.platter_len {
            return false;
        }
        let block = Rc::make_mut(self.platter.entry(offset / self.size).or_default());
        let within = to_usize(offset % self.size);
        if block.len() <= within {
            block.resize(within + 1, 0);
        }
        block[within] ^= 1 << (bit % 8);
        true
    }
}
