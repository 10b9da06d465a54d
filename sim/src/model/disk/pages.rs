//! The content of a file, in the page cache and on the platter.
//!
//! The two share blocks as long as these are equal; a write copies the block. So a clean file is stored once,
//! an append costs its own bytes, and an fsync costs its dirty blocks. A block may be shorter than the block
//! size. Missing bytes and missing blocks are zeros.

use super::history::{Earlier, History, Unsynced};
use super::platter::Syncing;
use super::space::Allocation;
use crate::model::collect::CollectByInsert;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

pub(super) type Block = Rc<Vec<u8>>;
pub(super) type Blocks = BTreeMap<u64, Block>;

#[derive(Debug)]
pub(super) struct Pages {
    pub(super) size: u64,
    pub(super) len: u64,
    pub(super) cache: Blocks,
    /// The blocks that an fsync must write, because the cache and the platter may differ. A dirty block that
    /// is not in the cache is a hole made by `set_len`.
    pub(super) dirty: BTreeSet<u64>,
    /// The blocks that were last written with `O_DIRECT`, each with the number of that operation. While such a block is
    /// dirty it stands for one in the drive's cache, so a failed sync does not drop it.
    pub(super) in_drive: BTreeMap<u64, u64>,
    pub(super) platter: Blocks,
    pub(super) platter_len: u64,
    /// The minimum length since the last sync. The platter must first be truncated to it.
    pub(super) floor: u64,
    /// The unfinished fsyncs, in the order in which they began.
    pub(super) syncs: Vec<Syncing>,
    pub(super) history: History,
    pub(super) allocation: Allocation,
}

impl Pages {
    pub(super) fn new(size: u64) -> Pages {
        Pages {
            size,
            len: 0,
            cache: Blocks::new(),
            dirty: BTreeSet::new(),
            in_drive: BTreeMap::new(),
            platter: Blocks::new(),
            platter_len: 0,
            floor: 0,
            syncs: Vec::new(),
            history: History::default(),
            allocation: Allocation::default(),
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn platter_len(&self) -> u64 {
        self.platter_len
    }

    /// Returns whether the current content would survive any power loss unchanged.
    pub(super) fn is_settled(&self) -> bool {
        self.dirty.is_empty()
            && self.len == self.platter_len
            && !self.cuts()
            && self.history.truncations() == 0
            && !self.syncs.iter().any(Syncing::is_of_journal)
    }

    /// Returns all that is unsynced now. The blocks are shared.
    pub(super) fn unsynced(&self, earlier: &Earlier) -> Unsynced {
        let blocks =
            self.dirty_data().map(|index| (index, Rc::clone(&self.cache[&index]))).collect_by_insert();
        Unsynced { len: self.len, floor: self.floor, blocks, earlier: earlier.clone() }
    }

    pub(super) fn cuts(&self) -> bool {
        self.floor < self.platter_len
    }

    /// Returns the dirty blocks that hold data.
    pub(super) fn dirty_data(&self) -> impl Iterator<Item = u64> {
        self.dirty.iter().copied().filter(|index| self.cache.contains_key(index))
    }

    /// Returns the blocks in `offset..offset + len` that a read would load from the platter.
    pub(super) fn uncached(&self, offset: u64, len: u64) -> Vec<u64> {
        let end = (offset + len).min(self.len);
        if offset >= end {
            return Vec::new();
        }
        let here = offset / self.size..end.div_ceil(self.size);
        here.filter(|index| !self.cache.contains_key(index) && !self.dirty.contains(index)).collect()
    }

    /// Reads through the cache and fills it. Returns the number of bytes.
    pub(super) fn read(&mut self, offset: u64, buffer: &mut [u8]) -> usize {
        let end = (offset.saturating_add(buffer.len() as u64)).min(self.len);
        let mut at = offset;
        while at < end {
            let (index, within) = (at / self.size, to_usize(at % self.size));
            let count = to_usize(end - at).min(to_usize(self.size) - within);
            let target = to_usize(at - offset)..to_usize(at - offset) + count;
            copy_padded(self.fetch(index).map_or(&[], |block| block.as_slice()), within, &mut buffer[target]);
            at += count as u64;
        }
        to_usize(end.saturating_sub(offset))
    }

    /// Reads without filling the cache. Returns the number of bytes.
    pub(super) fn peek(&self, offset: u64, buffer: &mut [u8]) -> usize {
        let total = buffer.len().min(to_usize(self.len.saturating_sub(offset)));
        let mut done = 0;
        while done < total {
            let at = offset + done as u64;
            let (index, within) = (at / self.size, to_usize(at % self.size));
            let count = (total - done).min(to_usize(self.size) - within);
            let below = || self.platter.get(&index).filter(|_| !self.dirty.contains(&index));
            let block = self.cache.get(&index).or_else(below).map_or(&[][..], |block| block.as_slice());
            copy_padded(block, within, &mut buffer[done..done + count]);
            done += count;
        }
        total
    }

    /// Returns a block from the cache, and loads it from the platter if necessary.
    fn fetch(&mut self, index: u64) -> Option<&Block> {
        if !self.cache.contains_key(&index) && !self.dirty.contains(&index) {
            let block = Rc::clone(self.platter.get(&index)?);
            self.cache.insert(index, block);
        }
        self.cache.get(&index)
    }

    /// Writes to the cache. A gap before `offset` is filled with zeros.
    pub(super) fn write(&mut self, offset: u64, data: &[u8]) {
        let mut at = offset;
        let mut rest = data;
        while !rest.is_empty() {
            let (index, within) = (at / self.size, to_usize(at % self.size));
            let (now, later) = rest.split_at(rest.len().min(to_usize(self.size) - within));
            self.fetch(index);
            let block = self.cache.entry(index).or_default();
            if !self.dirty.insert(index) && !block.is_empty() {
                self.history.before_write(index, block, within);
            }
            overwrite(block, within, now);
            self.in_drive.remove(&index);
            at += now.len() as u64;
            rest = later;
        }
        self.allocate(&(offset..at));
        self.grow(at);
    }

    fn grow(&mut self, len: u64) {
        if len > self.len {
            if self.len > self.floor {
                self.history.before_growth(self.len);
            }
            self.len = len;
        }
    }

    pub(super) fn set_len(&mut self, len: u64) {
        if len < self.len {
            let settled = self.is_settled();
            let mut history = std::mem::take(&mut self.history);
            if !settled {
                history.before_discard(|earlier| self.unsynced(earlier));
            }
            history.cut(self.size, len);
            self.history = history;
            let first = len.div_ceil(self.size);
            if !len.is_multiple_of(self.size) && self.fetch(len / self.size).is_some() {
                self.dirty.insert(len / self.size);
            }
            self.dirty.extend(self.cache.range(first..).map(|(index, _)| *index));
            self.dirty.extend(self.platter.range(first..).map(|(index, _)| *index));
            cut(&mut self.cache, self.size, len);
            self.floor = self.floor.min(len);
            self.syncs.iter_mut().for_each(|sync| sync.cut(len));
            self.len = len;
        }
        self.grow(len);
    }

    /// Drops all clean pages, so that the next read accesses the platter.
    pub(super) fn evict(&mut self) {
        let dirty = &self.dirty;
        self.cache.retain(|index, _| dirty.contains(index));
    }

    /// Returns the content of the platter.
    pub(super) fn durable(&self) -> Vec<u8> {
        let mut content = vec![0; to_usize(self.platter_len)];
        for (index, block) in &self.platter {
            self.place(&mut content, *index, block);
        }
        content
    }

    /// Returns the content that a read would return, without filling the cache.
    pub(super) fn content(&self) -> Vec<u8> {
        let mut content = vec![0; to_usize(self.len)];
        let below = self.platter.iter().filter(|(index, _)| !self.dirty.contains(index));
        for (index, block) in below.chain(&self.cache) {
            self.place(&mut content, *index, block);
        }
        content
    }

    fn place(&self, content: &mut [u8], index: u64, block: &[u8]) {
        let start = to_usize(index * self.size).min(content.len());
        let end = to_usize((index + 1) * self.size).min(content.len());
        copy_padded(block, 0, &mut content[start..end]);
    }
}

/// Converts an offset. Files are held in memory, so their offsets fit into a `usize`.
pub(super) fn to_usize(n: u64) -> usize {
    usize::try_from(n).unwrap_or(usize::MAX)
}

pub(super) fn cut(blocks: &mut Blocks, size: u64, len: u64) {
    while let Some(last) = blocks.last_entry()
        && *last.key() >= len.div_ceil(size)
    {
        last.remove();
    }
    if let Some(last) = blocks.get_mut(&(len / size))
        && last.len() as u64 > len % size
    {
        Rc::make_mut(last).truncate(to_usize(len % size));
    }
}

fn overwrite(block: &mut Block, at: usize, data: &[u8]) {
    if Rc::get_mut(block).is_none() {
        // Copy by hand: the copy of `make_mut` would have no spare capacity for the data.
        let mut copy = Vec::with_capacity(block.len().max(at + data.len()));
        copy.extend_from_slice(block);
        *block = Rc::new(copy);
    }
    let block = Rc::make_mut(block);
    if block.len() < at {
        block.resize(at, 0);
    }
    let covered = (block.len() - at).min(data.len());
    block[at..at + covered].copy_from_slice(&data[..covered]);
    block.extend_from_slice(&data[covered..]);
}

pub(super) fn copy_padded(block: &[u8], from: usize, target: &mut [u8]) {
    let stored = block.get(from..).unwrap_or(&[]);
    let count = stored.len().min(target.len());
    target[..count].copy_from_slice(&stored[..count]);
    target[count..].fill(0);
}
