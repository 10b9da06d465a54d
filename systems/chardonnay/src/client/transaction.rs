//! A transaction in progress, as its program sees it.

use std::collections::BTreeMap;

use stormglass_sim::time::Instant;

use super::Client;
use crate::bugs::Bug;
use crate::message::{Epoch, Lock, Op, Tid};
use crate::protocol::range_of;
use crate::spec::{Observation, Steps};

/// The transaction cannot continue. Its program must return this error, and may be called again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the transaction cannot continue")]
pub struct Interrupted;

/// A transaction in progress.
#[derive(Debug)]
pub struct Transaction<'a> {
    pub(super) client: &'a mut Client,
    pub(super) tid: Tid,
    /// In a dry run the epoch before which it reads.
    pub(super) before: Option<Epoch>,
    pub(super) started: Instant,
    /// The keys that its program has used, and whether it writes them.
    pub(super) wanted: BTreeMap<String, bool>,
    /// The keys that it has locked, and whether for writing.
    pub(super) keys: BTreeMap<String, bool>,
    /// For each range the term of the leader that has its locks.
    pub(super) terms: BTreeMap<usize, u64>,
    /// The lists that it knows, without its own appends.
    pub(super) lists: BTreeMap<String, Vec<i64>>,
    pub(super) appends: Vec<(String, i64)>,
    pub(super) steps: Steps,
}

impl Transaction<'_> {
    /// Reads a list, with what this transaction has appended to it.
    ///
    /// # Errors
    /// If the transaction cannot continue.
    pub async fn read(&mut self, key: &str) -> Result<Vec<i64>, Interrupted> {
        self.access(key, false).await?;
        let own = self.appends.iter().filter(|(other, _)| other == key).map(|(_, value)| *value);
        let list: Vec<i64> = self.lists.get(key).into_iter().flatten().copied().chain(own).collect();
        self.steps.observe(Op::Read { key: key.to_owned() }, Some(&list));
        Ok(list)
    }

    /// Appends to a list, if the transaction commits.
    ///
    /// # Errors
    /// If the transaction cannot continue.
    pub async fn append(&mut self, key: &str, value: i64) -> Result<(), Interrupted> {
        self.access(key, true).await?;
        self.appends.push((key.to_owned(), value));
        self.steps.observe(Op::Append { key: key.to_owned(), value }, None);
        Ok(())
    }

    /// Locks a key, unless the transaction has the lock. In a dry run it is only read.
    async fn access(&mut self, key: &str, writes: bool) -> Result<(), Interrupted> {
        *self.wanted.entry(key.to_owned()).or_default() |= writes;
        match self.before {
            Some(before) if !self.lists.contains_key(key) => {
                let (keys, retry) = ([key.to_owned()], self.client.retry(self.started));
                let found = self.client.read_before(&keys, before, retry).await.ok_or(Interrupted)?;
                self.lists.extend(keys.into_iter().zip(found));
            }
            None if self.keys.get(key).is_none_or(|may_write| writes && !may_write) => {
                self.lock(vec![(key.to_owned(), writes)]).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Locks keys in ascending order, range by range, so that no two transactions can wait for each other. One that holds a lock of a
    /// later key does not wait.
    pub(super) async fn lock(&mut self, keys: Vec<(String, bool)>) -> Result<(), Interrupted> {
        let mut by_range: BTreeMap<usize, Vec<(String, bool)>> = BTreeMap::new();
        for key in keys {
            by_range.entry(range_of(&self.client.starts, &key.0)).or_default().push(key);
        }
        for (range, keys) in by_range {
            let is_ascending = self.keys.last_key_value().is_none_or(|(last, _)| *last < keys[0].0);
            let may_wait = is_ascending || self.client.has(Bug::WaitsInAnyOrder);
            let lock = Lock { tid: self.tid, keys, may_wait };
            self.client.config.probe.observe(|| Observation::Locks(lock.clone()));
            let retry = self.client.retry(self.started);
            // From now on the range has to be told about the end.
            let term = self.terms.entry(range).or_default();
            let locked = self.client.ranges[range].read(&lock, retry).await.flatten().ok_or(Interrupted)?;
            if *term != 0 && *term != locked.term {
                // Another leader has the earlier locks.
                return Err(Interrupted);
            }
            *term = locked.term;
            for ((key, writes), list) in lock.keys.into_iter().zip(locked.found) {
                if self.client.has(Bug::TrustsTheDryRun) {
                    self.lists.entry(key.clone()).or_insert(list);
                } else {
                    self.lists.insert(key.clone(), list);
                }
                self.keys.insert(key, writes);
            }
        }
        Ok(())
    }
}
