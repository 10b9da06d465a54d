//! The state that the servers of a group replicate, and the commands in their log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_paxos::message::ServerId;

use crate::bugs::{Bug, Bugs};
use crate::message::{Decision, Part, Tid, Timestamp};

pub use stormglass_base::lease::Lease;

/// A command in the log of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Extends the lease of its holder, or begins another one after it.
    Lease {
        /// The leader.
        holder: u64,
        /// Its server.
        server: ServerId,
        /// The end of the lease.
        until: Timestamp,
        /// The leader will assign only later timestamps.
        closed: Timestamp,
    },
    /// Changes the state of a transaction, if the leader of this term still leads.
    Transaction {
        /// The term.
        term: u64,
        /// The transaction.
        tid: Tid,
        /// The change.
        step: Step,
    },
    /// Forgets the decisions about all transactions that began before this time: no group is in doubt about them.
    Forget(Timestamp),
}

/// A change of the state of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// This group, a participant, can commit.
    Prepare {
        /// The prepare timestamp.
        timestamp: Timestamp,
        /// The group that decides.
        coordinator: u32,
        /// What the transaction does here.
        part: Part,
    },
    /// This group, the coordinator, has decided.
    Decide {
        /// The decision.
        decision: Decision,
        /// What the transaction appends here.
        appends: Vec<(String, i64)>,
    },
    /// This group, a participant, has heard of the decision.
    Resolve(Decision),
}

/// A transaction that waits for the decision of its coordinator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InDoubt {
    /// The prepare timestamp.
    pub timestamp: Timestamp,
    /// The group that decides.
    pub coordinator: u32,
    /// What it does here.
    pub part: Part,
}

/// The replicated state of a group.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Group {
    lease: Lease,
    /// For each key its numbers, with the timestamp of the transaction that appended them. They are in the order of time, so
    /// each earlier version of the list is a part of it from the beginning.
    lists: BTreeMap<String, Vec<(Timestamp, i64)>>,
    prepared: BTreeMap<Tid, InDoubt>,
    /// The transactions that have ended here. Late copies of their messages change nothing.
    decisions: BTreeMap<Tid, Decision>,
    /// When the oldest transaction may have begun whose decision is not forgotten.
    horizon: Timestamp,
    /// Only prepared transactions can still commit at this time or before it (`t_safe` of Paxos, section 4.1.3).
    closed: Timestamp,
    #[serde(skip)]
    bugs: Bugs,
}

impl Group {
    /// Creates the state of a group without data.
    pub fn new(bugs: Bugs) -> Group {
        Group { bugs, ..Group::default() }
    }

    /// Executes the command at this index of the log. Returns whether it had an effect.
    pub fn apply(&mut self, index: u64, command: &Command) -> bool {
        match command {
            Command::Lease { holder, server, until, closed } => {
                if self.lease.claim(index, *holder, *server, *until) {
                    self.closed = self.closed.max(*closed);
                }
                true
            }
            Command::Transaction { term, tid, step } => {
                // The next leader does not know of this step.
                *term == self.lease.term && self.step(*tid, step)
            }
            Command::Forget(before) => {
                self.horizon = self.horizon.max(*before);
                self.decisions = self.decisions.split_off(&Tid { begun: self.horizon, client: 0, number: 0 });
                true
            }
        }
    }

    fn step(&mut self, tid: Tid, step: &Step) -> bool {
        match step {
            Step::Prepare { timestamp, coordinator, part } => {
                let in_doubt =
                    InDoubt { timestamp: *timestamp, coordinator: *coordinator, part: part.clone() };
                self.prepared.insert(tid, in_doubt);
            }
            Step::Decide { decision, appends } => self.end(tid, *decision, appends),
            Step::Resolve(decision) => {
                let Some(InDoubt { part, .. }) = self.prepared.remove(&tid) else { return false };
                self.end(tid, *decision, &part.appends);
            }
        }
        true
    }

    fn end(&mut self, tid: Tid, decision: Decision, appends: &[(String, i64)]) {
        self.decisions.insert(tid, decision);
        let Decision::Commit(timestamp) = decision else { return };
        self.closed = self.closed.max(timestamp);
        for (key, value) in appends {
            self.lists.entry(key.clone()).or_default().push((timestamp, *value));
        }
    }

    /// Returns the lease.
    pub fn lease(&self) -> Lease {
        self.lease
    }

    /// Returns what became of a transaction, if it has ended here. One that is forgotten counts as aborted: only late copies
    /// of its messages arrive.
    pub fn decision(&self, tid: Tid) -> Option<Decision> {
        let forgotten = self.has_forgotten(tid).then_some(Decision::Abort);
        self.decisions.get(&tid).copied().or(forgotten)
    }

    /// Returns whether the decision about a transaction is forgotten, if there was one.
    pub fn has_forgotten(&self, tid: Tid) -> bool {
        tid.begun < self.horizon && !self.decisions.contains_key(&tid)
    }

    /// Returns when the oldest transaction began whose decision is known.
    pub fn oldest_decision(&self) -> Timestamp {
        self.decisions.first_key_value().map_or(Timestamp::MAX, |(tid, _)| tid.begun)
    }

    /// Returns when the oldest transaction began that is in doubt here.
    pub fn oldest_in_doubt(&self) -> Timestamp {
        self.prepared.first_key_value().map_or(Timestamp::MAX, |(tid, _)| tid.begun)
    }

    /// Returns the transactions that wait for their coordinators.
    pub fn prepared(&self) -> &BTreeMap<Tid, InDoubt> {
        &self.prepared
    }

    /// Returns whether this server knows all that these keys had at a time, and will ever have had (`t_safe`, sections 4.1.3
    /// and 4.2.4).
    pub fn is_safe(&self, keys: &[String], at: Timestamp) -> bool {
        let may_write = |in_doubt: &InDoubt| {
            in_doubt.timestamp <= at && in_doubt.part.appends.iter().any(|(key, _)| keys.contains(key))
        };
        let is_blocked = self.prepared.values().any(may_write) && !self.bugs.has(Bug::IgnoresPrepared);
        at <= self.closed && !is_blocked
    }

    /// Returns a list as it was at a time, and the timestamp of its last number.
    pub fn read(&self, key: &str, at: Timestamp) -> (Vec<i64>, Timestamp) {
        let list = self.lists.get(key).map_or(&[][..], Vec::as_slice);
        let list = &list[..list.partition_point(|(timestamp, _)| *timestamp <= at)];
        (list.iter().map(|(_, value)| *value).collect(), list.last().map_or(0, |(timestamp, _)| *timestamp))
    }

    /// Replaces the state by that of another server.
    pub fn restore(&mut self, other: Group) {
        *self = Group { bugs: self.bugs, ..other };
    }
}
