//! The messages between servers. The names are those of "Paxos Made Moderately Complex".

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::ServerId;

/// A position in the log, from 1.
pub type Slot = u64;

/// The number of a proposal. Of two ballots the one with the higher round is higher, then that of the higher server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    /// Counts the attempts to lead, from 1.
    pub round: u64,
    /// The server that leads the ballot. No other one uses it.
    pub leader: ServerId,
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.leader)
    }
}

/// The content of a slot.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Value {
    /// Nothing. A new leader fills gaps with it.
    Noop,
    /// A command for the state machine. The bytes are shared by all clones.
    Command(Bytes),
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Noop => f.write_str("no-op"),
            Value::Command(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
        }
    }
}

/// What an acceptor has accepted in one slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pvalue {
    /// The ballot.
    pub ballot: Ballot,
    /// The slot.
    pub slot: Slot,
    /// The value.
    pub value: Value,
}

/// The state of the state machine, in place of the slots that led to it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The first slot that is not in the state.
    pub slot_out: Slot,
    /// The encoded state. Empty if no slot is in it.
    pub state: Bytes,
}

impl Default for Snapshot {
    fn default() -> Self {
        Snapshot { slot_out: 1, state: Bytes::new() }
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "state before slot {} ({} bytes)", self.slot_out, self.state.len())
    }
}

/// Phase 1a: asks an acceptor to promise that it accepts nothing more in lower ballots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The ballot that the sender wants to lead.
    pub ballot: Ballot,
    /// The first slot whose decision the sender does not know.
    pub slot_out: Slot,
}

/// Phase 1b: the reply to [`Prepare`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Promise {
    /// The acceptor promises it for all slots.
    Granted {
        /// Its snapshot, if that has slots whose decision the sender does not know.
        snapshot: Option<Snapshot>,
        /// What it has accepted in all other slots from the sender's `slot_out` on.
        accepted: Vec<Pvalue>,
    },
    /// The acceptor has promised this ballot. If it is lower than the sender's, its leader has a lease.
    Refused(Ballot),
}

/// Phase 2a: asks an acceptor to accept values. One without values is a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accept {
    /// The sender's ballot.
    pub ballot: Ballot,
    /// All lower slots are decided. What the receiver has accepted there in this ballot is the decision.
    pub slot_out: Slot,
    /// The sender's snapshot, if the receiver lacks decisions that the sender has no longer.
    pub snapshot: Option<Snapshot>,
    /// The values, by slot.
    pub proposals: Vec<(Slot, Value)>,
}

/// Phase 2b: the reply to [`Accept`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accepted {
    /// The acceptor's promise. If it is higher than the ballot of the request, nothing was accepted.
    pub promised: Ballot,
    /// The first slot whose decision the acceptor does not know.
    pub slot_out: Slot,
}
