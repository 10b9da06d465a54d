//! The addresses of a process. The simulator chooses them, so they are the same in every run and on every host.

use std::collections::BTreeMap;
use std::ops::Range;

pub(super) use super::arch::top;
use super::image;
use crate::linux::kernel::Key;

/// The lowest address that hosts allow.
const BOTTOM: u64 = 0x1_0000;

/// Returns the end of the mappings, above which is the room for the stack.
pub(super) fn mappings() -> u64 {
    top() - (128 << 20)
}

/// Returns where Linux puts a position-independent program if addresses are not random, before it is aligned.
pub(super) fn program() -> u64 {
    top() / 3 * 2
}

#[derive(Clone)]
pub(super) struct Layout {
    /// The start and end of each free range. No two touch.
    free: BTreeMap<u64, u64>,
    shared: Vec<Shared>,
    /// The heap that `brk` grows. It ends at the program break, which need not be page-aligned.
    pub(super) heap: Range<u64>,
}

/// Memory that other processes may have too.
#[derive(Clone)]
struct Shared {
    addresses: Range<u64>,
    /// What identifies its first word in all of them.
    first: Key,
}

impl Layout {
    pub(super) fn new() -> Layout {
        let free = [(BOTTOM, image::ADDRESSES.start), (image::ADDRESSES.end, top())].into();
        Layout { free, shared: Vec::new(), heap: 0..0 }
    }

    /// Returns the bytes of all mappings.
    pub(super) fn reserved(&self) -> u64 {
        top() - BOTTOM - self.free.iter().map(|(start, end)| end - start).sum::<u64>()
    }

    pub(super) fn is_free(&self, range: &Range<u64>) -> bool {
        self.free.range(..=range.start).next_back().is_some_and(|(_, end)| range.end <= *end)
    }

    /// Returns whether no part of a range is free.
    pub(super) fn is_used(&self, range: &Range<u64>) -> bool {
        range.start >= BOTTOM
            && self.free.range(..range.end).next_back().is_none_or(|(_, end)| *end <= range.start)
    }

    /// Returns the highest free range of this length that ends at or below `limit`.
    pub(super) fn find(&self, length: u64, limit: u64) -> Option<u64> {
        let fit = |(start, end): (&u64, &u64)| limit.min(*end).checked_sub(length).filter(|at| at >= start);
        self.free.range(..limit).rev().find_map(fit)
    }

    /// Notes that a range has new memory, which is shared if it has a key.
    pub(super) fn occupy(&mut self, range: Range<u64>, first: Option<Key>) {
        while let Some((&start, &end)) =
            self.free.range(..range.end).next_back().filter(|(_, end)| **end > range.start)
        {
            self.free.remove(&start);
            self.free
                .extend([(start, range.start), (range.end, end)].into_iter().filter(|(from, to)| from < to));
        }
        let overlaps = |it: &mut Shared| it.addresses.start < range.end && range.start < it.addresses.end;
        for cut in self.shared.extract_if(.., overlaps).collect::<Vec<_>>() {
            let sides = [cut.addresses.start..range.start, range.end..cut.addresses.end];
            let left = sides.into_iter().filter(|side| !side.is_empty());
            self.shared.extend(left.map(|addresses| Shared { first: cut.key(addresses.start), addresses }));
        }
        self.shared.extend(first.map(|first| Shared { addresses: range, first }));
    }

    pub(super) fn release(&mut self, range: Range<u64>) {
        let mut range = range.start.max(BOTTOM)..range.end.min(top());
        if range.is_empty() {
            return;
        }
        self.occupy(range.clone(), None);
        range.end = self.free.remove(&range.end).unwrap_or(range.end);
        let before = self.free.range(..range.start).next_back().filter(|(_, end)| **end == range.start);
        self.free.insert(before.map_or(range.start, |(start, _)| *start), range.end);
    }

    /// Returns what identifies a word of shared memory; `None` for private memory.
    pub(super) fn shared(&self, address: u64) -> Option<Key> {
        self.shared.iter().find(|it| it.addresses.contains(&address)).map(|it| it.key(address))
    }
}

impl Shared {
    fn key(&self, address: u64) -> Key {
        Key { address: self.first.address + (address - self.addresses.start), ..self.first }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_ranges_merge_and_are_used_again() {
        let mut layout = Layout::new();
        layout.occupy(mappings() - 0x4000..mappings(), Some(Key { space: 9, address: 0 }));
        assert_eq!(layout.find(0x1000, mappings()), Some(mappings() - 0x5000));
        layout.release(mappings() - 0x3000..mappings() - 0x2000);
        assert_eq!(layout.find(0x1000, mappings()), Some(mappings() - 0x3000));
        assert_eq!(layout.find(0x2000, mappings()), Some(mappings() - 0x6000));
        assert!(layout.shared(mappings() - 0x2ffc).is_none());
        assert_eq!(layout.shared(mappings() - 4).map(|key| key.address), Some(0x3ffc));
        assert!(
            layout.is_used(&(mappings() - 0x2000..mappings()))
                && !layout.is_used(&(mappings() - 0x4000..mappings()))
        );
        layout.release(mappings() - 0x8000..mappings());
        assert_eq!(layout.free, Layout::new().free);
    }
}
