//! An acceptor: promises, accepts, and remembers both. It also learns which of the values that it has accepted are decided.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::{Accept, Accepted, Ballot, Prepare, Promise, Pvalue, ServerId, Slot, Snapshot, Value};

/// What an acceptor must remember after a crash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Memory {
    /// The highest ballot in which the acceptor has taken part. It accepts nothing in lower ones.
    pub promised: Ballot,
    /// What it accepted last in each slot that is not in the snapshot.
    pub accepted: BTreeMap<Slot, (Ballot, Value)>,
    /// The state that the other slots led to.
    pub snapshot: Snapshot,
}

/// A change of a [`Memory`]. It must be durable before any message that depends on it leaves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The acceptor has promised a ballot.
    Promised(Ballot),
    /// It has accepted a value.
    Accepted(Pvalue),
    /// It has replaced slots by a snapshot.
    Compacted(Snapshot),
}

impl Memory {
    fn change(&mut self, record: Record) {
        match record {
            Record::Promised(ballot) => self.promised = ballot,
            Record::Accepted(Pvalue { ballot, slot, value }) => {
                self.accepted.insert(slot, (ballot, value));
            }
            Record::Compacted(snapshot) => {
                self.accepted = self.accepted.split_off(&snapshot.slot_out);
                self.snapshot = snapshot;
            }
        }
    }

    /// Returns what was accepted from this slot on.
    pub fn accepted_from(&self, slot: Slot) -> impl Iterator<Item = Pvalue> {
        let accepted = self.accepted.range(slot..);
        accepted.map(|(slot, (ballot, value))| Pvalue { ballot: *ballot, slot: *slot, value: value.clone() })
    }
}

/// An acceptor.
#[derive(Debug)]
pub struct Acceptor {
    memory: Memory,
    /// The first slot whose decision is not known.
    slot_out: Slot,
    /// Until then only the leader of the promised ballot gets promises.
    leased_until: Duration,
    /// The changes of the memory since the last call of [`take_records`](Acceptor::take_records).
    records: Vec<Record>,
    lease: Duration,
    bugs: Bugs,
}

impl Acceptor {
    /// Creates an acceptor that has never run. Once it has accepted a leader, it promises nothing to others for the time
    /// of a `lease`.
    pub fn new(lease: Duration, bugs: Bugs) -> Acceptor {
        let (memory, records) = (Memory::default(), Vec::new());
        Acceptor { memory, slot_out: 1, leased_until: Duration::ZERO, records, lease, bugs }
    }

    /// Returns what the acceptor must remember after a crash.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Returns the first slot whose decision is not known.
    pub fn slot_out(&self) -> Slot {
        self.slot_out
    }

    /// Returns the changes of the memory since the last call.
    pub fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    /// Returns the leader that has a lease, if there is one.
    pub fn leased_to(&self, now: Duration) -> Option<ServerId> {
        (now < self.leased_until).then_some(self.memory.promised.leader)
    }

    /// Phase 1b: promises a ballot, unless a higher one was promised or another leader has a lease.
    pub fn prepare(&mut self, now: Duration, prepare: &Prepare) -> Promise {
        let Prepare { ballot, slot_out } = *prepare;
        let is_leased = self.leased_to(now).is_some_and(|leader| leader != ballot.leader);
        if ballot < self.memory.promised || is_leased {
            return Promise::Refused(self.memory.promised);
        }
        self.promise(ballot);
        let snapshot = &self.memory.snapshot;
        let is_needed = slot_out < snapshot.slot_out && !self.bugs.has(Bug::PromisesWithoutSnapshot);
        let snapshot = is_needed.then(|| snapshot.clone());
        Promise::Granted { snapshot, accepted: self.memory.accepted_from(slot_out).collect() }
    }

    /// Phase 2b: accepts values, unless a higher ballot was promised. The leader then has a lease.
    pub fn accept(&mut self, now: Duration, accept: Accept) -> Accepted {
        let Accept { ballot, slot_out, snapshot, proposals } = accept;
        if ballot < self.promised_for(&proposals) {
            return Accepted { promised: self.memory.promised, slot_out: self.slot_out };
        }
        self.promise(ballot);
        self.leased_until = now + self.lease;
        snapshot.into_iter().for_each(|snapshot| self.install(snapshot));
        for (slot, value) in proposals {
            // A ballot has one value for each slot, so this is a copy.
            let is_copy = self.memory.accepted.get(&slot).is_some_and(|(before, _)| *before == ballot);
            if !is_copy && slot >= self.memory.snapshot.slot_out {
                self.change(Record::Accepted(Pvalue { ballot, slot, value }));
            }
        }
        self.learn(ballot, slot_out);
        Accepted { promised: ballot, slot_out: self.slot_out }
    }

    /// Learns that all slots before this one are decided. The decision is what was accepted in this ballot; a value of a
    /// lower one may have been replaced.
    pub fn learn(&mut self, ballot: Ballot, slot_out: Slot) {
        let is_known = |slot: &Slot| {
            let accepted = self.memory.accepted.get(slot);
            accepted.is_some_and(|(before, _)| *before == ballot || self.bugs.has(Bug::LearnsOldValues))
        };
        let known = (self.slot_out..slot_out).take_while(is_known).count();
        self.slot_out += known as Slot;
    }

    /// Returns the decided values from this slot on, in order.
    pub fn decided(&self, from: Slot) -> impl Iterator<Item = (Slot, &Value)> {
        let decided = self.memory.accepted.range(from..self.slot_out.max(from));
        decided.map(|(slot, (_, value))| (*slot, value))
    }

    /// Takes over the snapshot of another server, if that knows more decisions.
    pub fn install(&mut self, snapshot: Snapshot) {
        if snapshot.slot_out > self.slot_out {
            self.slot_out = snapshot.slot_out;
            self.change(Record::Compacted(snapshot));
        }
    }

    /// Replaces all decided slots by the state that they led to.
    pub fn compact(&mut self, state: Vec<u8>) {
        let snapshot = Snapshot { slot_out: self.slot_out, state: state.into() };
        self.change(Record::Compacted(snapshot));
    }

    fn promise(&mut self, ballot: Ballot) {
        if ballot > self.memory.promised {
            self.change(Record::Promised(ballot));
        }
    }

    fn change(&mut self, record: Record) {
        self.records.push(record.clone());
        self.memory.change(record);
    }

    /// Returns the ballot below which these proposals are refused.
    fn promised_for(&self, proposals: &[(Slot, Value)]) -> Ballot {
        let is_new = |(slot, _): &(Slot, Value)| !self.memory.accepted.contains_key(slot);
        if self.bugs.has(Bug::PromisesSlotBySlot) && !proposals.is_empty() && proposals.iter().all(is_new) {
            return Ballot::default();
        }
        self.memory.promised
    }
}

impl Logged for Acceptor {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        self.memory.change(record);
        self.slot_out = self.memory.snapshot.slot_out;
        // A leader may have had a lease when the server stopped.
        if !self.bugs.has(Bug::ForgetsLeases) {
            self.leased_until = self.lease;
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let snapshot = Record::Compacted(self.memory.snapshot.clone());
        let accepted = self.memory.accepted_from(0).map(Record::Accepted);
        [snapshot, Record::Promised(self.memory.promised)].into_iter().chain(accepted).collect()
    }
}
