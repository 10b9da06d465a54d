//! What servers and clients report to the observer.

use std::collections::BTreeMap;

use crate::message::{Decision, Epoch, Lock, Op, Part, Tid};
use crate::protocol::{Command, Lease};

/// What the program of a transaction did, and read.
#[derive(Debug, Default)]
pub struct Steps {
    /// Its steps.
    pub ops: Vec<Op>,
    /// The lists that it has read.
    pub reads: Vec<Vec<i64>>,
}

impl Steps {
    /// Adds a step, with the list that it has read.
    pub fn observe(&mut self, op: Op, found: Option<&[i64]>) {
        self.ops.push(op);
        self.reads.extend(found.map(<[i64]>::to_vec));
    }
}

/// An observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A reader has received the epoch.
    EpochRead {
        /// The latest epoch that any reader had received when this read began.
        floor: Epoch,
        /// The epoch.
        epoch: Epoch,
    },
    /// A server of the epoch service has stored an epoch.
    EpochStored {
        /// Its index.
        server: usize,
        /// The epoch.
        epoch: Epoch,
    },
    /// A server of the epoch service has restarted.
    EpochFound {
        /// Its index.
        server: usize,
        /// The epoch that is on its disk.
        epoch: Epoch,
    },
    /// A server of the epoch service takes an epoch for stored at a majority.
    EpochSpread {
        /// The number of servers.
        servers: usize,
        /// The epoch.
        epoch: Epoch,
    },
    /// A client asks for locks.
    Locks(Lock),
    /// A client asks for a commit.
    Asked {
        /// The transaction.
        tid: Tid,
        /// What it does in each range.
        parts: Vec<Part>,
        /// For each range the term of the leader that has its locks.
        terms: BTreeMap<usize, u64>,
    },
    /// A server of the state store has executed a request.
    Decided {
        /// The index of the command in the log.
        index: u64,
        /// The transaction.
        tid: Tid,
        /// The decision that stands.
        decision: Decision,
        /// The transactions whose decisions it has forgotten.
        ended: Vec<Tid>,
        /// The number of decisions that it knows.
        known: usize,
    },
    /// A range server has executed a command.
    Executed {
        /// Its range.
        range: u32,
        /// The index of the command in the log.
        index: u64,
        /// Whether it had an effect.
        has_effect: bool,
        /// The lease after it.
        lease: Lease,
        /// The number of prepared transactions after it.
        prepared: usize,
    },
    /// A range server has executed a command that had an effect.
    Applied {
        /// Its range.
        range: u32,
        /// The index of the command in the log.
        index: u64,
        /// The command.
        command: Command,
    },
    /// A server begins to lead a range, without any locks but those of prepared transactions.
    Leads {
        /// The range.
        range: u32,
        /// Its term.
        term: u64,
    },
    /// A leader has followed a change of the replicated state.
    Keeps {
        /// Its range.
        range: u32,
        /// The prepared transactions that it does not know, or whose locks it does not have.
        lost: Vec<Tid>,
    },
    /// A leader has relied on its lease.
    Acted {
        /// Its range.
        range: u32,
        /// The epoch in which its lease begins.
        from: Epoch,
    },
    /// A server has read a list as it was before an epoch.
    Read {
        /// The epoch.
        before: Epoch,
        /// The key.
        key: String,
        /// The list.
        found: Vec<i64>,
    },
    /// A client's transaction has ended.
    Returned,
}
