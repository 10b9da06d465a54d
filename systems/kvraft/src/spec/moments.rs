//! The history of the replicated keys, by which scans are checked.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_raft::message::Index;

use super::{Fingerprint, fingerprint};
use crate::message::{PAGE_BYTES, PAGE_KEYS, Page, Range};

/// The changes of each key: the index of the entry, and the [`fingerprint`] of the new value.
#[derive(Debug, Default)]
pub struct Moments(BTreeMap<String, Vec<(Index, Fingerprint)>>);

impl Moments {
    /// Records the value of a key after an entry. Entries come in ascending order.
    pub(super) fn note(&mut self, index: Index, key: &str, fingerprint: Fingerprint) {
        let changes = self.0.entry(key.to_owned()).or_default();
        if changes.last().is_none_or(|(_, last)| *last != fingerprint) {
            changes.push((index, fingerprint));
        }
    }

    /// Returns the moments that a scan may show: `since`, and every later entry that changed a key of the
    /// range.
    pub fn of(&self, range: &Range, since: Index) -> BTreeSet<Index> {
        let changes = self.keys(range).flat_map(|(_, changes)| changes.iter().map(|(index, _)| *index));
        changes.filter(|index| *index > since).chain([since]).collect()
    }

    /// Returns the number of keys in the range that changed after `since`.
    pub fn changed(&self, range: &Range, since: Index) -> usize {
        self.keys(range)
            .filter(|(_, changes)| changes.last().is_some_and(|(index, _)| *index > since))
            .count()
    }

    /// Returns whether the page shows its range as it was after the entry `moment`, and ends where its limits
    /// demand.
    pub fn show(&self, range: &Range, moment: Index, page: &Page) -> bool {
        let mut there = self.keys(range).filter_map(|(key, changes)| {
            let until = changes.partition_point(|(index, _)| *index <= moment);
            let (_, fingerprint) = changes[..until].last()?;
            Some((key, *fingerprint))
        });
        page.entries.len() <= range.limit.clamp(1, PAGE_KEYS)
            && (page.entries.len() == 1 || bytes(page) <= PAGE_BYTES)
            && page
                .entries
                .iter()
                .all(|(key, found)| there.next() == Some((key.as_str(), fingerprint(found))))
            && match (there.next(), page.next.as_deref()) {
                (Some((key, found)), Some(next)) => key == next && is_full(range, page, key, found),
                (rest, next) => rest.is_none() && next.is_none(),
            }
    }

    fn keys<'a>(&'a self, range: &'a Range) -> impl Iterator<Item = (&'a str, &'a [(Index, Fingerprint)])> {
        let keys = self.0.range(range.from.clone()..);
        let keys = keys.take_while(|(key, _)| range.to.as_ref().is_none_or(|to| *key < to));
        keys.map(|(key, changes)| (key.as_str(), changes.as_slice()))
    }
}

/// Returns whether the next key exceeds the limits of the page.
fn is_full(range: &Range, page: &Page, next: &str, found: Fingerprint) -> bool {
    let too_long = !page.entries.is_empty() && bytes(page) + next.len() + found.bytes > PAGE_BYTES;
    page.entries.len() == range.limit.clamp(1, PAGE_KEYS) || too_long
}

/// Returns the length of the keys and values of a page.
fn bytes(page: &Page) -> usize {
    page.entries.iter().map(|(key, found)| key.len() + found.value.len()).sum()
}
