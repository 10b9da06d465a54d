//! What the leader of a range knows besides the replicated state: locks, and how far each transaction is.
//!
//! Functions that return `None` have to be called again after the next change.

use std::collections::BTreeMap;

use stormglass_base::transactions::Locks;

use super::Range;
use crate::bugs::{Bug, Bugs};
use crate::message::{Epoch, Op, Part, Prepare, Tid};

/// The volatile state of a leader.
#[derive(Debug)]
pub struct Leader {
    term: u64,
    /// The epoch in which the lease begins. Until then an earlier leader may rely on its own.
    from: Epoch,
    /// The latest epoch that it knows.
    epoch: Epoch,
    locks: Locks<Tid>,
    work: BTreeMap<Tid, Work>,
    /// For each client the last transaction that has ended here. Late copies of its messages get no locks.
    ended: BTreeMap<u64, u64>,
    /// Whether something happened since the last call of [`take_change`](Leader::take_change) for which others may wait.
    has_changed: bool,
    bugs: Bugs,
}

/// A transaction that has locks, or waits for them.
#[derive(Debug)]
struct Work {
    stage: Stage,
    /// The epoch in which it got here, or was prepared.
    since: Epoch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It takes locks. It can be aborted here.
    Running,
    /// Its promise, or its end, is being replicated.
    Replicating,
    /// It waits for its decision.
    Prepared {
        /// Whether the promise is replicated: not if it has only read here.
        is_replicated: bool,
    },
}

/// The answer to [`Prepare`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vote {
    /// The transaction has no locks.
    No,
    /// The promise must be replicated, and then [`Leader::prepared`] be called.
    Replicate,
    /// It can commit.
    Yes,
}

impl Leader {
    /// Creates the leader that begins with the present lease of the range, in an epoch that has begun.
    pub fn new(range: &Range, epoch: Epoch, bugs: Bugs) -> Leader {
        let (lease, locks) = (range.lease(), Locks::default());
        let (work, ended) = (BTreeMap::new(), BTreeMap::new());
        let mut leader = Leader {
            term: lease.term,
            from: lease.from,
            epoch,
            locks,
            work,
            ended,
            has_changed: false,
            bugs,
        };
        for (tid, part) in range.prepared() {
            if !bugs.has(Bug::ForgetsPreparedLocks) {
                ops(&part.keys).iter().for_each(|op| leader.locks.acquire(*tid, op));
            }
            let stage = Stage::Prepared { is_replicated: true };
            // Its client has waited for the end of the last lease already.
            leader.work.insert(*tid, Work { stage, since: 0 });
        }
        leader
    }

    /// Returns the term.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns whether the lease has begun.
    pub fn has_begun(&self) -> bool {
        self.epoch >= self.from.max(1) || self.bugs.has(Bug::BeginsAtOnce)
    }

    /// Returns the epoch after which the leader has something to do: begin, or extend its lease, which lasts so many epochs.
    pub fn next_renewal(&self, lease: Epoch) -> Epoch {
        if self.has_begun() { self.epoch + lease / 4 } else { self.from.saturating_sub(1) }
    }

    /// Returns whether others that wait should try again.
    pub fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// Learns that an epoch has begun.
    pub fn learn(&mut self, epoch: Epoch) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Locks keys for a transaction, one after the other. Returns whether it has them. Without `may_wait` it gets none for which
    /// it would have to wait.
    pub fn lock(&mut self, tid: Tid, keys: &[(String, bool)], may_wait: bool) -> Option<bool> {
        if self.ended.get(&tid.client).is_some_and(|ended| *ended >= tid.number) {
            return Some(false);
        }
        self.work.entry(tid).or_insert(Work { stage: Stage::Running, since: self.epoch });
        for op in ops(keys) {
            if !self.locks.conflicts(tid, &op).is_empty() {
                return if may_wait { None } else { Some(false) };
            }
            self.locks.acquire(tid, &op);
        }
        Some(true)
    }

    /// Promises that a transaction can commit, if this leader has given it its locks.
    pub fn prepare(&mut self, Prepare { tid, term, part }: &Prepare) -> Option<Vote> {
        let has_lost = *term != self.term;
        if has_lost && (!self.bugs.has(Bug::LocksAgain) || !self.lock(*tid, &part.keys, true)?) {
            return Some(Vote::No);
        }
        let (is_replicated, since) = (!part.appends.is_empty(), self.epoch);
        let Some(work) = self.work.get_mut(tid) else { return Some(Vote::No) };
        match work.stage {
            Stage::Running if is_replicated => {
                *work = Work { stage: Stage::Replicating, since };
                Some(Vote::Replicate)
            }
            Stage::Running => {
                *work = Work { stage: Stage::Prepared { is_replicated }, since };
                Some(Vote::Yes)
            }
            // A copy: the first one is being replicated.
            Stage::Replicating => None,
            Stage::Prepared { .. } => Some(Vote::Yes),
        }
    }

    /// Notes that a promise is replicated.
    pub fn prepared(&mut self, tid: Tid) {
        if let Some(work) = self.work.get_mut(&tid) {
            (work.stage, self.has_changed) = (Stage::Prepared { is_replicated: true }, true);
        }
    }

    /// Receives the decision about a transaction. Returns whether it must be replicated, and then [`end`](Leader::end) be called.
    /// Otherwise the transaction has ended.
    pub fn finish(&mut self, tid: Tid) -> Option<bool> {
        match self.work.get_mut(&tid) {
            Some(work) if work.stage == Stage::Replicating => None,
            Some(work) if work.stage == (Stage::Prepared { is_replicated: true }) => {
                work.stage = Stage::Replicating;
                Some(true)
            }
            _ => {
                self.end(tid);
                Some(false)
            }
        }
    }

    /// Releases the locks of a transaction.
    pub fn end(&mut self, tid: Tid) {
        self.locks.release(tid);
        self.work.remove(&tid);
        let ended = self.ended.entry(tid.client).or_default();
        *ended = (*ended).max(tid.number);
        self.has_changed = true;
    }

    /// Returns the transactions that have been prepared for more than so many epochs, and aborts those that have had locks for as
    /// long without a promise: their clients may have failed.
    pub fn overdue(&mut self, limit: Epoch) -> Vec<Tid> {
        let (mut prepared, mut running, epoch) = (Vec::new(), Vec::new(), self.epoch);
        for (tid, work) in self.work.iter_mut().filter(|(_, work)| work.since + limit < epoch) {
            match work.stage {
                Stage::Running => running.push(*tid),
                Stage::Prepared { .. } => {
                    work.since = epoch;
                    prepared.push(*tid);
                }
                Stage::Replicating => {}
            }
        }
        running.into_iter().for_each(|tid| self.end(tid));
        prepared
    }

    /// Returns the transactions that may write these keys, and commit in an epoch that has begun. Those that lock the keys
    /// later commit in a later one.
    pub fn writers(&self, keys: &[String]) -> Vec<Tid> {
        if self.bugs.has(Bug::IgnoresWriters) {
            return Vec::new();
        }
        // It has no locks.
        let reader = Tid { client: 0, number: 0 };
        let writers = |key: &String| self.locks.conflicts(reader, &Op::Read { key: key.clone() });
        keys.iter().flat_map(writers).collect()
    }

    /// Returns whether this leader has promised that a transaction can commit, and keeps others from what it has locked.
    pub fn keeps(&self, tid: Tid, part: &Part) -> bool {
        let has_promised = match self.work.get(&tid).map(|work| work.stage) {
            Some(Stage::Replicating | Stage::Prepared { is_replicated: true }) => true,
            None | Some(Stage::Running | Stage::Prepared { is_replicated: false }) => false,
        };
        // It has no locks. It would read what the transaction writes, and write what that has read.
        let other = Tid { client: 0, number: 0 };
        let keys: Vec<_> = part.keys.iter().map(|(key, writes)| (key.clone(), !writes)).collect();
        has_promised && ops(&keys).iter().all(|op| self.locks.conflicts(other, op).contains(&tid))
    }

    /// Returns whether all these transactions have ended here.
    pub fn have_ended(&self, tids: &[Tid]) -> bool {
        !tids.iter().any(|tid| self.work.contains_key(tid))
    }
}

/// Returns the steps for which a transaction needs these locks.
fn ops(keys: &[(String, bool)]) -> Vec<Op> {
    let op = |(key, writes): &(String, bool)| match writes {
        true => Op::Append { key: key.clone(), value: 0 },
        false => Op::Read { key: key.clone() },
    };
    keys.iter().map(op).collect()
}
