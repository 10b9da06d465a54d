//! The record of all that was observed.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use super::observation::Observation;
use crate::message::{Decision, Ending, Epoch, Lock, Op, Part, Tid};
use crate::protocol::{Command, Lease};

/// How often certain events have occurred.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// Commits that write in several ranges.
    pub distributed: u64,
    /// Leases that began after another one.
    pub successions: u64,
    /// Commands that extend a lease, or begin one.
    pub renewals: u64,
}

/// What is known of a transaction.
#[derive(Debug, Default)]
struct Transaction {
    /// The last key of which it may have the lock.
    last_lock: Option<String>,
    parts: Vec<Part>,
    /// For each range the term of the leader that has its locks.
    terms: BTreeMap<usize, u64>,
    /// The latest epoch in which others have committed that had its keys before.
    floor: Epoch,
    decision: Option<Decision>,
    /// Whether the state store has forgotten the decision. A late request may then get another one, which has no effect.
    is_forgotten: bool,
    /// The ranges in which it was prepared, and in which it has ended since.
    prepared: BTreeSet<u32>,
    ended: BTreeSet<u32>,
}

/// What is known of a key.
#[derive(Debug, Default)]
struct Key {
    /// Its numbers, with their epochs.
    list: Vec<(Epoch, i64)>,
    /// The latest epochs of transactions that have written, or locked it.
    written: Epoch,
    locked: Epoch,
    /// The latest epoch before which it was read.
    read: Epoch,
    /// The ranges in which transactions were prepared that have locked it.
    ranges: BTreeSet<u32>,
}

/// What is known of a range.
#[derive(Debug, Default)]
struct Range {
    /// The last command in its log.
    index: u64,
    /// The present lease.
    lease: Lease,
    /// The end of each lease, by its term.
    ends: BTreeMap<u64, Epoch>,
    /// The terms in which a server has begun to lead.
    led: BTreeSet<u64>,
    /// How many commands in a row have extended the lease by nothing.
    vain: u32,
    /// For each command what the first server has found after it.
    results: BTreeMap<u64, Executed>,
}

/// Whether a command had an effect, and the lease and the number of prepared transactions after it.
type Executed = (bool, Lease, usize);

/// The record of all that was observed.
#[derive(Debug, Default)]
pub struct Ghost {
    /// The latest epoch that a reader has received.
    epoch: Epoch,
    /// The latest epoch that each server of the epoch service has stored.
    stored: BTreeMap<usize, Epoch>,
    transactions: BTreeMap<Tid, Transaction>,
    keys: BTreeMap<String, Key>,
    ranges: BTreeMap<u32, Range>,
    /// The last request in the log of the state store, and the number of decisions that it knew after it.
    store: (u64, usize),
    counts: Counts,
}

impl Ghost {
    /// Returns how often certain events have occurred.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns the latest epoch that a reader has received.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the server that has the lease of a range; 0 before the first.
    pub fn leader(&self, range: u32) -> u64 {
        self.ranges.get(&range).map_or(0, |range| range.lease.server)
    }

    /// Returns the ranges that have had a transaction with this key.
    pub fn ranges_of(&self, key: &str) -> Vec<u32> {
        self.keys.get(key).into_iter().flat_map(|key| &key.ranges).copied().collect()
    }

    /// Returns the latest epoch that a server of the epoch service has stored.
    pub(super) fn stored(&self, server: usize) -> Epoch {
        self.stored.get(&server).copied().unwrap_or_default()
    }

    /// Returns what the first server of a range has found after a command.
    pub(super) fn executed(&self, range: u32, index: u64) -> Option<Executed> {
        self.ranges.get(&range)?.results.get(&index).copied()
    }

    /// Returns how many commands in a row have extended the lease of a range by nothing, including this one.
    pub(super) fn vain(&self, range: u32, holder: u64, until: Epoch) -> u32 {
        let is_vain = |range: &&Range| range.lease.holder == holder && until <= range.lease.until;
        self.ranges.get(&range).filter(is_vain).map_or(0, |range| range.vain + 1)
    }

    /// Returns how many servers of the epoch service have stored an epoch, or a later one.
    pub(super) fn copies(&self, epoch: Epoch) -> usize {
        self.stored.values().filter(|stored| **stored >= epoch).count()
    }

    /// Returns whether a server has begun to lead a range in this term.
    pub(super) fn has_leader(&self, range: u32, term: u64) -> bool {
        self.ranges.get(&range).is_some_and(|range| range.led.contains(&term))
    }

    /// Returns the ranges in which a transaction has locks, with the ends of the leases under which it has them.
    pub(super) fn leases(&self, tid: Tid) -> impl Iterator<Item = (usize, Epoch)> {
        let terms = self.transactions.get(&tid).into_iter().flat_map(|transaction| &transaction.terms);
        terms.map(|(range, term)| {
            let known = self.ranges.get(&(*range as u32));
            (*range, known.and_then(|known| known.ends.get(term)).copied().unwrap_or_default())
        })
    }

    /// Returns a range in which a transaction is prepared that is not decided.
    pub fn participant(&self) -> Option<u32> {
        let open = self.transactions.values().filter(|transaction| transaction.decision.is_none());
        open.flat_map(|transaction| transaction.prepared.difference(&transaction.ended).copied()).next()
    }

    /// Returns the number of transactions that are prepared in a range, and have not ended there.
    pub fn unfinished(&self) -> usize {
        self.transactions.values().filter(|transaction| transaction.prepared != transaction.ended).count()
    }

    /// Returns the number of decisions that the state store knows.
    pub fn known_decisions(&self) -> usize {
        self.store.1
    }

    /// Returns a new decision of the state store: other servers execute the same requests.
    pub(super) fn decided(&self, seen: &Observation) -> Option<(Tid, Decision)> {
        let Observation::Decided { index, tid, decision, .. } = seen else { return None };
        (*index > self.store.0).then_some((*tid, *decision))
    }

    /// Returns a new commit.
    pub(super) fn committed(&self, seen: &Observation) -> Option<(Tid, Epoch)> {
        match self.decided(seen)? {
            (tid, Decision::Commit(epoch)) if self.decision(tid).is_none() => Some((tid, epoch)),
            _ => None,
        }
    }

    /// Returns a command that the first server of a range has executed.
    pub(super) fn command<'a>(&self, seen: &'a Observation) -> Option<(u32, &'a Command)> {
        let Observation::Applied { range, index, command } = seen else { return None };
        let last = self.ranges.get(range).map_or(0, |range| range.index);
        (*index > last).then_some((*range, command))
    }

    pub(super) fn decision(&self, tid: Tid) -> Option<Decision> {
        self.transactions.get(&tid)?.decision
    }

    /// Returns whether the state store has forgotten a decision.
    pub(super) fn is_forgotten(&self, tid: Tid) -> bool {
        self.transactions.get(&tid).is_some_and(|transaction| transaction.is_forgotten)
    }

    pub(super) fn last_lock(&self, tid: Tid) -> Option<&String> {
        self.transactions.get(&tid)?.last_lock.as_ref()
    }

    /// Returns whether a range does not know yet that a transaction was committed.
    pub(super) fn is_in_doubt(&self, tid: Tid) -> bool {
        self.transactions.get(&tid).is_some_and(|transaction| {
            matches!(transaction.decision, Some(Decision::Commit(_)))
                && transaction.prepared != transaction.ended
        })
    }

    /// Returns the number of ranges in which a transaction is prepared, and of those in which it writes.
    pub(super) fn promises(&self, tid: Tid) -> (usize, usize) {
        let Some(transaction) = self.transactions.get(&tid) else { return (0, 0) };
        let needed = transaction.parts.iter().filter(|part| !part.appends.is_empty()).count();
        (transaction.prepared.difference(&transaction.ended).count(), needed)
    }

    /// Returns what a transaction appends.
    pub(super) fn appends(&self, tid: Tid) -> impl Iterator<Item = &(String, i64)> {
        let parts = self.transactions.get(&tid).into_iter().flat_map(|transaction| &transaction.parts);
        parts.flat_map(|part| &part.appends)
    }

    /// Returns the latest epoch in which others have committed that had the keys of a transaction before it.
    pub(super) fn floor(&self, tid: Tid) -> Epoch {
        self.transactions.get(&tid).map_or(0, |transaction| transaction.floor)
    }

    /// Returns the latest epoch in which transactions have committed whose locks exclude these.
    fn conflicts(&self, parts: &[Part]) -> Epoch {
        let latest = |(key, writes): &(String, bool)| {
            self.keys.get(key).map_or(0, |key| if *writes { key.locked } else { key.written })
        };
        parts.iter().flat_map(|part| &part.keys).map(latest).max().unwrap_or_default()
    }

    /// Returns a list as it was before an epoch.
    pub(super) fn list(&self, key: &str, before: Epoch) -> Vec<i64> {
        let list = self.keys.get(key).map_or(&[][..], |key| &key.list);
        list.iter().filter(|(epoch, _)| *epoch < before).map(|(_, value)| *value).collect()
    }

    /// Returns the latest epoch before which a key was read.
    pub(super) fn last_read(&self, key: &str) -> Epoch {
        self.keys.get(key).map_or(0, |key| key.read)
    }

    fn record_commit(&mut self, tid: Tid, epoch: Epoch) {
        let Some(transaction) = self.transactions.get(&tid) else { return };
        for part in &transaction.parts {
            for (key, writes) in &part.keys {
                let key = self.keys.entry(key.clone()).or_default();
                key.locked = key.locked.max(epoch);
                key.written = if *writes { key.written.max(epoch) } else { key.written };
            }
            for (key, value) in &part.appends {
                self.keys.entry(key.clone()).or_default().list.push((epoch, *value));
            }
        }
        let writes = transaction.parts.iter().filter(|part| !part.appends.is_empty()).count();
        self.counts.distributed += u64::from(writes > 1);
    }

    fn record_command(&mut self, range: u32, index: u64, command: Command) {
        let vain = match &command {
            Command::Lease { holder, until, .. } => self.vain(range, *holder, *until),
            _ => 0,
        };
        let known = self.ranges.entry(range).or_default();
        known.index = index;
        match command {
            Command::Lease { holder, server, until } => {
                known.vain = vain;
                let before = known.lease.holder;
                let is_same = known.lease.claim(index, holder, server, until);
                known.ends.insert(known.lease.term, known.lease.until);
                self.counts.successions += u64::from(!is_same && before != 0);
                self.counts.renewals += 1;
            }
            Command::Prepare { tid, part, .. } => {
                self.transactions.entry(tid).or_default().prepared.insert(range);
                for (key, _) in part.keys {
                    self.keys.entry(key).or_default().ranges.insert(range);
                }
            }
            Command::Finish { tid, .. } => _ = self.transactions.entry(tid).or_default().ended.insert(range),
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Vec<Op>;
    type Outcome = Ending;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        if let Some((tid, epoch)) = self.committed(&seen) {
            self.record_commit(tid, epoch);
        }
        let is_new = self.command(&seen).is_some() || self.decided(&seen).is_some();
        match seen {
            Observation::EpochRead { epoch, .. } => self.epoch = self.epoch.max(epoch),
            Observation::EpochStored { server, epoch } => {
                let stored = self.stored.entry(server).or_default();
                *stored = epoch.max(*stored);
            }
            Observation::Locks(Lock { tid, keys, .. }) => {
                let last = &mut self.transactions.entry(tid).or_default().last_lock;
                *last = keys.into_iter().map(|(key, _)| key).chain(last.take()).max();
            }
            Observation::Asked { tid, parts, terms } => {
                let floor = self.conflicts(&parts);
                let transaction = self.transactions.entry(tid).or_default();
                (transaction.parts, transaction.terms, transaction.floor) = (parts, terms, floor);
            }
            Observation::Decided { index, tid, decision, ended, known } if is_new => {
                self.store = (index, known);
                for tid in ended {
                    self.transactions.entry(tid).or_default().is_forgotten = true;
                }
                self.transactions.entry(tid).or_default().decision.get_or_insert(decision);
            }
            Observation::Applied { range, index, command } if is_new => {
                self.record_command(range, index, command);
            }
            Observation::Executed { range, index, has_effect, lease, prepared } => {
                let results = &mut self.ranges.entry(range).or_default().results;
                results.entry(index).or_insert((has_effect, lease, prepared));
            }
            Observation::Leads { range, term } => _ = self.ranges.entry(range).or_default().led.insert(term),
            Observation::Read { before, key, .. } => {
                let key = self.keys.entry(key).or_default();
                key.read = key.read.max(before);
            }
            _ => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Leads { range, term } => format!("leads range {range} in term {term}"),
            Observation::Decided { tid, decision, .. } => format!("records {decision:?} for {tid}"),
            _ => return None,
        })
    }

    fn returned(_: &Vec<Op>, _: &Ending) -> Observation {
        Observation::Returned
    }

    fn describe(ops: &Vec<Op>, ending: Option<&Ending>) -> String {
        stormglass_base::transactions::spec::describe(ops, ending)
    }
}
