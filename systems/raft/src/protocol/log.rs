//! The log in memory: the entries after the latest snapshot.

use std::collections::VecDeque;

use crate::message::{Entry, Index, Payload, Term};

/// Consecutive entries that follow a snapshot.
#[derive(Debug, Clone)]
pub(crate) struct Log {
    /// Index and term of the last entry that the snapshot replaces; zeros without a snapshot.
    base: (Index, Term),
    entries: VecDeque<Entry>,
}

impl Log {
    pub(super) fn new(base_index: Index, base_term: Term, entries: Vec<Entry>) -> Log {
        Log { base: (base_index, base_term), entries: entries.into() }
    }

    pub(crate) fn base_index(&self) -> Index {
        self.base.0
    }

    pub(crate) fn last_index(&self) -> Index {
        self.base.0.saturating_add(self.entries.len() as u64)
    }

    pub(crate) fn next_index(&self) -> Index {
        self.last_index().saturating_add(1)
    }

    pub(super) fn last_term(&self) -> Term {
        self.entries.back().map_or(self.base.1, |entry| entry.term)
    }

    pub(super) fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.position(index)?)
    }

    /// Returns the term of the entry at `index`, which may be the last one of the snapshot.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.0 { Some(self.base.1) } else { self.get(index).map(|entry| entry.term) }
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
    }

    /// Removes the entry at `from` and all after it.
    pub(super) fn truncate(&mut self, from: Index) {
        self.entries.truncate(self.position(from).unwrap_or(0));
    }

    /// Removes the entries up to `index`, which has `term`: a snapshot replaces them.
    pub(super) fn compact(&mut self, index: Index, term: Term) {
        let removed = self.position(index).map_or(0, |position| position + 1).min(self.entries.len());
        self.entries.drain(..removed);
        self.base = (index, term);
    }

    /// Removes all entries. The log continues after a snapshot that ends at `index`.
    pub(super) fn reset(&mut self, index: Index, term: Term) {
        self.entries.clear();
        self.base = (index, term);
    }

    /// Returns the entries from `from` on for one message: at most `max_entries`, with at most `max_bytes` of
    /// commands unless the first command alone is longer.
    pub(super) fn batch(&self, from: Index, max_entries: usize, max_bytes: usize) -> Vec<Entry> {
        let Some(start) = self.position(from).filter(|&start| start < self.entries.len()) else {
            return Vec::new();
        };
        let mut room = max_bytes;
        let fits = |(taken, entry): (usize, &Entry)| {
            let size = if let Payload::Command(command) = &entry.payload { command.len() } else { 0 };
            let fits = taken == 0 || size <= room;
            room = room.saturating_sub(size);
            fits
        };
        let candidates = self.entries.range(start..).take(max_entries);
        let count = candidates.enumerate().map(fits).take_while(|&fits| fits).count();
        self.entries.range(start..start + count).cloned().collect()
    }

    /// Returns the first index of the term that the entry at `index` has. Terms never decrease along a log,
    /// hence the binary search.
    pub(super) fn first_of_same_term(&self, index: Index) -> Index {
        let Some(entry) = self.get(index) else { return index };
        self.index_at(self.entries.partition_point(|other| other.term < entry.term))
    }

    /// Returns the last index of `term`, if the log has an entry of it.
    pub(super) fn last_of_term(&self, term: Term) -> Option<Index> {
        let position = self.entries.partition_point(|entry| entry.term <= term).checked_sub(1);
        match position {
            Some(position) => (self.entries[position].term == term).then(|| self.index_at(position)),
            None => (self.base.1 == term).then_some(self.base.0),
        }
    }

    fn position(&self, index: Index) -> Option<usize> {
        usize::try_from(index.checked_sub(self.base.0)?.checked_sub(1)?).ok()
    }

    fn index_at(&self, position: usize) -> Index {
        self.base.0.saturating_add(position as u64).saturating_add(1)
    }
}
