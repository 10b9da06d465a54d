//! The output of a map task in memory: combined (§4.3), partitioned (§4.1) and sorted (§4.2) before it is
//! written.
//!
//! All keys and values are in one byte array, the arena. With a combiner there is one entry per key, found by
//! a hash table with open addressing; without one, an entry per pair. Keys are partitioned when the buffer is
//! written, not when they are emitted.

use std::hash::Hasher;

use super::run::encode;
use crate::app::{Application, Emit};
use crate::message::Counters;

/// A pair in the arena. The value follows the key unless it has been moved.
#[derive(Debug, Clone, Copy)]
struct Entry {
    /// See [`prefix`]. Together with the length, it identifies a key of up to eight bytes without a look at
    /// the arena.
    prefix: u64,
    key: u32,
    key_length: u32,
    value: u32,
    value_length: u32,
}

/// A slot of the hash table: a hash, and an index in `entries` plus one; 0 means free.
#[derive(Debug, Clone, Copy, Default)]
struct Slot {
    hash: u32,
    index: u32,
}

/// The pairs of a buffer in the order of part, key, and time of emission.
#[derive(Debug)]
pub struct Sorted {
    order: Vec<(u32, u64, u32)>,
    /// The number of encoded pairs.
    next: usize,
    /// The number of bytes of the encoded pairs.
    length: u64,
    parts: u32,
    /// The end of each part among the encoded bytes, complete when the last pair is encoded.
    pub ends: Vec<u64>,
}

/// A buffer for the pairs that a map task emits.
#[derive(Debug)]
pub struct PairBuffer {
    arena: Vec<u8>,
    entries: Vec<Entry>,
    /// The hash table. Its length is a power of two.
    table: Vec<Slot>,
    scratch: Vec<u8>,
    combines: bool,
    capacity: usize,
    /// The maximum length of the arena, whose offsets have 32 bits.
    limit: usize,
    /// Whether a pair did not fit and is missing.
    overflowed: bool,
    emitted: u64,
    counts: Vec<(&'static str, u64)>,
}

impl PairBuffer {
    /// Makes a buffer for about `capacity` bytes of pairs.
    pub fn new(combines: bool, capacity: usize) -> PairBuffer {
        let table = if combines { vec![Slot::default(); 1024] } else { Vec::new() };
        PairBuffer {
            arena: Vec::new(),
            entries: Vec::new(),
            table,
            scratch: Vec::new(),
            combines,
            // The pairs of the last record may exceed it.
            capacity: capacity.min(1 << 30),
            limit: u32::MAX as usize,
            overflowed: false,
            emitted: 0,
            counts: Vec::new(),
        }
    }

    /// Returns whether one record emitted more than the maximum of 4 GiB, so that pairs are missing.
    pub fn has_overflowed(&self) -> bool {
        self.overflowed
    }

    /// Returns whether the buffer should be written: [`sort`](PairBuffer::sort),
    /// [`encode`](PairBuffer::encode), and then [`clear`](PairBuffer::clear).
    #[inline]
    pub fn is_full(&self) -> bool {
        // An entry, and its share of a hash table that is at most half full.
        let entries = self.entries.len() * (size_of::<Entry>() + 3 * size_of::<Slot>());
        self.arena.len() + entries >= self.capacity
    }

    /// Returns whether no pair was emitted since the buffer was cleared.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns an [`Emit`] for the map function of `app`, which adds to this buffer.
    pub fn emitter<'a>(&'a mut self, app: &'a dyn Application) -> BufferEmitter<'a> {
        BufferEmitter { buffer: self, app }
    }

    /// Returns the counters of the application, and the number of emitted pairs.
    pub fn counters(&self) -> Counters {
        let own = self.counts.iter().map(|(name, times)| ((*name).to_owned(), *times));
        own.chain([("pairs emitted".to_owned(), self.emitted)]).collect()
    }

    /// Sorts the pairs. `part` returns the part of a key, below `parts`; it receives the index of the pair,
    /// too.
    pub fn sort(&self, parts: u32, part: impl Fn(usize, &[u8]) -> u32) -> Sorted {
        let mut order: Vec<(u32, u64, u32)> = (0..)
            .zip(&self.entries)
            .map(|(index, entry)| {
                (part(index as usize, self.key_of(entry)).min(parts - 1), entry.prefix, index)
            })
            .collect();
        let key = |index: u32| self.key(index as usize);
        order.sort_unstable_by(|a, b| {
            (a.0, a.1).cmp(&(b.0, b.1)).then_with(|| key(a.2).cmp(key(b.2))).then(a.2.cmp(&b.2))
        });
        Sorted { order, next: 0, length: 0, parts, ends: Vec::new() }
    }

    /// Appends the next pairs to `out` until it has `room` bytes. Returns whether any pairs are left.
    pub fn encode(&self, sorted: &mut Sorted, out: &mut Vec<u8>, room: usize) -> bool {
        while let Some(&(part, _, index)) = sorted.order.get(sorted.next) {
            if out.len() >= room {
                return true;
            }
            sorted.ends.resize(sorted.ends.len().max(part as usize), sorted.length);
            let (entry, before) = (&self.entries[index as usize], out.len());
            let value = &self.arena[entry.value as usize..][..entry.value_length as usize];
            encode(out, self.key_of(entry), value);
            sorted.length += (out.len() - before) as u64;
            sorted.next += 1;
        }
        sorted.ends.resize(sorted.parts as usize, sorted.length);
        false
    }

    /// Returns the key of the pair with this index.
    pub fn key(&self, index: usize) -> &[u8] {
        self.key_of(&self.entries[index])
    }

    fn key_of(&self, entry: &Entry) -> &[u8] {
        &self.arena[entry.key as usize..][..entry.key_length as usize]
    }

    /// Removes all pairs.
    pub fn clear(&mut self) {
        self.arena.clear();
        self.entries.clear();
        self.table.fill(Slot::default());
    }

    /// Returns whether the arena has space for `bytes` more bytes, and remembers if it has not.
    #[inline]
    fn has_room(&mut self, bytes: usize) -> bool {
        self.overflowed |= bytes > self.limit - self.arena.len();
        !self.overflowed
    }

    fn push(&mut self, prefix: u64, key: &[u8], value: &[u8]) -> bool {
        if !self.has_room(key.len() + value.len()) {
            return false;
        }
        let at = self.arena.len();
        self.arena.extend_from_slice(key);
        self.arena.extend_from_slice(value);
        self.entries.push(Entry {
            prefix,
            key: at as u32,
            key_length: key.len() as u32,
            value: (at + key.len()) as u32,
            value_length: value.len() as u32,
        });
        true
    }

    fn combine(&mut self, app: &dyn Application, key: &[u8], value: &[u8]) {
        let mut hasher = rustc_hash::FxHasher::default();
        hasher.write(key);
        let hash = (hasher.finish() >> 32) as u32;
        let prefix = prefix(key);
        let mask = self.table.len() - 1;
        let mut slot = hash as usize & mask;
        loop {
            let Slot { hash: known, index } = self.table[slot];
            if index == 0 {
                break;
            }
            if known == hash && self.is_key(index as usize - 1, prefix, key) {
                return self.combine_with(app, index as usize - 1, key, value);
            }
            slot = (slot + 1) & mask;
        }
        if !self.push(prefix, key, value) {
            return;
        }
        self.table[slot] = Slot { hash, index: self.entries.len() as u32 };
        if self.entries.len() * 2 > self.table.len() {
            self.grow();
        }
    }

    #[inline]
    fn is_key(&self, index: usize, prefix: u64, key: &[u8]) -> bool {
        let entry = &self.entries[index];
        let alike = entry.prefix == prefix && entry.key_length as usize == key.len();
        alike && (key.len() <= 8 || self.arena[entry.key as usize..][..key.len()] == *key)
    }

    /// Combines a value with the existing one of its key. If the result has another length, it moves to the
    /// end of the arena.
    fn combine_with(&mut self, app: &dyn Application, index: usize, key: &[u8], value: &[u8]) {
        let Entry { value: at, value_length: length, .. } = self.entries[index];
        let known = &mut self.arena[at as usize..][..length as usize];
        self.scratch.clear();
        self.scratch.extend_from_slice(known);
        app.combine(key, &mut self.scratch, value);
        if self.scratch.len() == known.len() {
            known.copy_from_slice(&self.scratch);
        } else if self.has_room(self.scratch.len()) {
            let entry = &mut self.entries[index];
            entry.value = self.arena.len() as u32;
            entry.value_length = self.scratch.len() as u32;
            self.arena.extend_from_slice(&self.scratch);
        }
    }

    fn grow(&mut self) {
        let old = std::mem::take(&mut self.table);
        self.table = vec![Slot::default(); old.len() * 2];
        let mask = self.table.len() - 1;
        for full in old.into_iter().filter(|slot| slot.index != 0) {
            let mut slot = full.hash as usize & mask;
            while self.table[slot].index != 0 {
                slot = (slot + 1) & mask;
            }
            self.table[slot] = full;
        }
    }
}

/// Returns the first eight bytes of a key, padded with zeros, as a number that sorts like the key.
#[inline]
fn prefix(key: &[u8]) -> u64 {
    if let Some(first) = key.first_chunk() {
        return u64::from_be_bytes(*first);
    }
    let shift = 8 * (8 - key.len());
    match (key.first_chunk(), key.last_chunk(), key) {
        // The first four and the last four bytes, which may overlap.
        (Some(first), Some(last), _) => {
            u64::from(u32::from_be_bytes(*first)) << 32 | u64::from(u32::from_be_bytes(*last)) << shift
        }
        (.., [one]) => u64::from(*one) << 56,
        (.., [one, two]) => u64::from(u16::from_be_bytes([*one, *two])) << 48,
        (.., [one, two, three]) => u64::from(u32::from_be_bytes([0, *one, *two, *three])) << 40,
        _ => 0,
    }
}

/// An [`Emit`] that adds pairs to a [`PairBuffer`].
pub struct BufferEmitter<'a> {
    buffer: &'a mut PairBuffer,
    app: &'a dyn Application,
}

impl BufferEmitter<'_> {
    /// Returns whether the buffer should be written, or has overflowed.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.buffer.is_full() || self.buffer.overflowed
    }
}

impl Emit for BufferEmitter<'_> {
    #[inline]
    fn emit(&mut self, key: &[u8], value: &[u8]) {
        self.buffer.emitted += 1;
        if self.buffer.combines {
            self.buffer.combine(self.app, key, value);
        } else {
            self.buffer.push(prefix(key), key, value);
        }
    }

    fn count(&mut self, name: &'static str, by: u64) {
        let counts = &mut self.buffer.counts;
        match counts.iter_mut().find(|(known, _)| *known == name) {
            Some((_, times)) => *times += by,
            None => counts.push((name, by)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{PairBuffer, prefix};
    use crate::app::{Emit, WordCount};

    #[test]
    fn an_overflow_is_noticed() {
        for combines in [false, true] {
            let mut buffer = PairBuffer { limit: 32, ..PairBuffer::new(combines, 1 << 20) };
            for key in [b"one", b"two", b"six"] {
                assert!(!buffer.has_overflowed());
                buffer.emitter(&WordCount).emit(key, &1_u64.to_le_bytes());
            }
            assert!(buffer.has_overflowed(), "33 bytes do not fit into 32");
            let (mut sorted, mut out) = (buffer.sort(1, |_, _| 0), Vec::new());
            assert!(!buffer.encode(&mut sorted, &mut out, 1 << 10) && buffer.entries.len() == 2);
        }
    }

    #[test]
    fn a_prefix_is_the_first_eight_bytes() {
        for length in 0..12 {
            let key: Vec<u8> = (0..length).map(|n| 0xf1 - 7 * n).collect();
            let mut padded = [0; 8];
            let known = key.len().min(8);
            padded[..known].copy_from_slice(&key[..known]);
            assert_eq!(prefix(&key), u64::from_be_bytes(padded), "{key:x?}");
        }
    }
}
