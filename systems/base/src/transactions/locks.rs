//! The locks of one participant: many transactions may read a key, or one may write it.

use std::collections::BTreeMap;

use super::Op;

/// For each locked key the transactions that hold its lock, by their identities, and whether they may write.
#[derive(Debug)]
pub struct Locks<T> {
    holders: BTreeMap<String, BTreeMap<T, bool>>,
}

impl<T> Default for Locks<T> {
    fn default() -> Self {
        Locks { holders: BTreeMap::new() }
    }
}

impl<T: Copy + Ord> Locks<T> {
    /// Returns whether a transaction holds the lock of a key, to read or to write.
    pub fn holds(&self, tid: T, key: &str) -> bool {
        self.holders.get(key).is_some_and(|holders| holders.contains_key(&tid))
    }

    /// Returns the other transactions whose locks do not allow this step.
    pub fn conflicts(&self, tid: T, op: &Op) -> Vec<T> {
        let Some(holders) = self.holders.get(op.key()) else { return Vec::new() };
        let others = holders.iter().filter(|(holder, writes)| **holder != tid && (op.writes() || **writes));
        others.map(|(holder, _)| *holder).collect()
    }

    /// Gives a transaction the lock for a step, which must have no [`conflicts`](Locks::conflicts).
    pub fn acquire(&mut self, tid: T, op: &Op) {
        *self.holders.entry(op.key().to_owned()).or_default().entry(tid).or_default() |= op.writes();
    }

    /// Releases the locks of a transaction under which it has only read.
    pub fn release_reads(&mut self, tid: T) {
        self.retain(|holder, writes| holder != tid || writes);
    }

    /// Releases all locks of a transaction.
    pub fn release(&mut self, tid: T) {
        self.retain(|holder, _| holder != tid);
    }

    fn retain(&mut self, keep: impl Fn(T, bool) -> bool) {
        self.holders.retain(|_, holders| {
            holders.retain(|holder, writes| keep(*holder, *writes));
            !holders.is_empty()
        });
    }
}
