//! The versions that transactions read and write.

use super::facts::{At, Facts};
use crate::grouped::Grouped;

/// A read or a write of a version by a transaction. The first versions are the initial ones, by key.
#[derive(Clone, Copy, Default)]
pub(super) struct Access {
    pub(super) key: u32,
    pub(super) version: u32,
    /// The micro-operation.
    pub(super) micro: u32,
    /// Of a write: whether the transaction has read the key before.
    pub(super) reads: bool,
}

/// What each transaction reads of others, and its last write to each key; both in the order of the keys.
pub(super) struct Accesses {
    pub(super) reads: Grouped<Access>,
    pub(super) writes: Grouped<Access>,
    /// By version, the write that made it.
    pub(super) writers: Vec<Option<At>>,
    /// By version, the number of reads that saw it.
    pub(super) readers: Vec<u32>,
    pub(super) keys: usize,
}

impl Accesses {
    /// Transactions that read and write nothing.
    pub(super) fn none(transactions: usize) -> Self {
        let none = || Grouped::new(transactions, std::iter::empty());
        Self { reads: none(), writes: none(), writers: Vec::new(), readers: Vec::new(), keys: 0 }
    }

    pub(super) fn new(facts: &Facts<'_>) -> Self {
        let (transactions, keys) = (facts.history.len(), facts.keys.len());
        let mut writers: Vec<Option<At>> = vec![None; keys];
        let mut first = Vec::with_capacity(keys);
        for key in &facts.keys {
            first.push(writers.len());
            writers.extend(key.writes.iter().map(|at| Some(*at)));
        }
        let mut readers = vec![0_u32; writers.len()];
        let mut reads = Vec::new();
        for (number, key) in facts.keys.iter().enumerate() {
            for sight in &key.sights {
                let version = match sight.version {
                    None => number,
                    Some(seen) => match key.writes.binary_search_by_key(&seen.txn(), |at| at.txn()) {
                        Ok(place) => first[number] + place,
                        Err(_) => continue,
                    },
                };
                readers[version] += 1;
                let (key, version, micro) = (number as u32, version as u32, sight.at.op() as u32);
                reads.push((sight.at.txn() as u32, Access { key, version, micro, reads: true }));
            }
        }
        let reads = Grouped::new(transactions, reads.iter().copied());
        let written = facts.keys.iter().enumerate().flat_map(|(number, key)| {
            let (first, reads) = (first[number], &reads);
            key.writes.iter().enumerate().map(move |(place, at)| {
                let read =
                    reads.get(at.txn()).binary_search_by_key(&(number as u32), |read| read.key).is_ok();
                let (key, version, micro) = (number as u32, (first + place) as u32, at.op() as u32);
                (at.txn() as u32, Access { key, version, micro, reads: read })
            })
        });
        let writes = Grouped::new(transactions, written);
        Self { reads, writes, writers, readers, keys }
    }

    /// Returns the reads of each version.
    pub(super) fn reads_by_version(&self) -> Grouped<At> {
        let reads = (0..self.reads.len()).flat_map(|txn| {
            self.reads.get(txn).iter().map(move |read| (read.version, At::new(txn, read.micro as usize)))
        });
        Grouped::new(self.writers.len(), reads)
    }
}
