//! A replica without its data: how long it is, and the checksums of its blocks (section 5.2).

use std::ops::Range;

use bytes::Bytes;
use crc32c::crc32c;
use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};
use crate::message::{Mutate, Mutation};

/// The number of blocks of a full chunk. With chunks of 64 MiB a block has 64 KiB, as in the paper.
const BLOCKS: u64 = 1024;

/// The size of the smallest blocks.
const SMALLEST: u64 = 64;

/// A replica of a chunk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// Its version.
    pub version: u64,
    /// The size of a full chunk.
    pub size: u64,
    /// The length of its data.
    pub length: u64,
    /// Whether the rest of the chunk is padding.
    pub is_padded: bool,
    /// The place of its last mutation: the version of the lease, and the number in its order.
    pub last: (u64, u64),
    /// The checksums of its blocks.
    pub sums: Vec<u32>,
}

/// Data that are written in one piece.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The first byte.
    pub start: u64,
    /// The data.
    pub bytes: Bytes,
}

impl Span {
    /// Returns the offset after the last byte.
    pub fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl Replica {
    /// Creates an empty replica.
    pub fn new(version: u64, size: u64) -> Replica {
        Replica { version, size, ..Replica::default() }
    }

    fn block(&self) -> u64 {
        (self.size / BLOCKS).max(SMALLEST)
    }

    /// Gives a mutation with data of this length its place, at the primary. A record that does not fit makes the rest of the chunk
    /// padding. Returns `None` if there is padding already, or other data do not fit.
    pub fn order(&self, mutate: &Mutate, length: u64, bugs: Bugs) -> Option<Mutation> {
        let offset = mutate.offset.unwrap_or(self.length);
        let fits = offset.saturating_add(length) <= self.size || bugs.has(Bug::Straddles);
        let is_full = if mutate.offset.is_some() { !fits } else { self.is_padded };
        let (version, serial) = self.last;
        let before = if version == self.version { serial } else { 0 };
        (!is_full).then(|| Mutation { serial: before + 1, offset, data: fits.then_some(mutate.data) })
    }

    /// Returns what must be written for data at this offset: zeros fill the gap after the present end.
    pub fn span(&self, offset: u64, bytes: &[u8]) -> Span {
        let start = offset.min(self.length);
        let gap = vec![0; (offset - start) as usize];
        Span { start, bytes: [&gap[..], bytes].concat().into() }
    }

    /// Returns the part of the data whose blocks include those from `start` to `end`.
    pub fn blocks(&self, start: u64, end: u64) -> Range<u64> {
        let block = self.block();
        start / block * block..end.next_multiple_of(block).min(self.length)
    }

    /// Returns whether data that were read have their checksums. They begin with a block, and end with one or with the replica.
    pub fn is_intact(&self, start: u64, bytes: &[u8]) -> bool {
        let block = self.block();
        let sums = self.sums.iter().skip((start / block) as usize);
        let mut blocks = bytes.chunks(block as usize).zip(sums);
        blocks.all(|(content, sum)| crc32c(content) == *sum)
    }

    /// Returns the checksums of the blocks that a write changes, and that have contained `before`: see [`blocks`](Replica::blocks).
    pub fn sums_after(&self, span: &Span, before: &[u8]) -> Vec<u32> {
        let block = self.block();
        let from = (span.start % block) as usize;
        let to = from + span.bytes.len();
        let mut after = before.to_vec();
        after.resize(before.len().max(to), 0);
        after[from..to].copy_from_slice(&span.bytes);
        after.chunks(block as usize).map(crc32c).collect()
    }

    /// Notes that data were written.
    pub fn write(&mut self, span: &Span, sums: &[u32]) {
        let first = (span.start / self.block()) as usize;
        self.length = self.length.max(span.end());
        self.sums.resize(self.sums.len().max(first + sums.len()), 0);
        self.sums[first..first + sums.len()].copy_from_slice(sums);
    }
}
