//! The messages between clients, coordinators and participants.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use stormglass_base::transactions::{Ending, Op};

/// The identity of a transaction. The older of two has the smaller one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tid {
    /// When it began, by the clock of its coordinator, in nanoseconds since 1970. No two transactions between two
    /// starts of a coordinator have the same time.
    pub begun: u64,
    /// The index of its coordinator.
    pub coordinator: u32,
    /// How often its coordinator had been started.
    pub epoch: u64,
}

impl fmt::Display for Tid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{}.{}.{}", self.coordinator, self.epoch, self.begun)
    }
}

/// Client to coordinator: executes all steps, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transact {
    /// The random id of the client.
    pub client: u64,
    /// The number of the transaction among those of the client, which begins the next one after this one's outcome.
    pub number: u64,
    /// The epoch in the coordinator's last reply to this client; 0 before the first.
    pub epoch: u64,
    /// The steps.
    pub ops: Vec<Op>,
}

/// The reply to [`Transact`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// How often the coordinator was started.
    pub epoch: u64,
    /// What became of the transaction.
    pub ending: Ending,
}

/// Coordinator to participant: executes one step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exec {
    /// The transaction.
    pub tid: Tid,
    /// The index of the step in the transaction.
    pub step: u32,
    /// The step.
    pub op: Op,
    /// When the oldest transaction began that the coordinator still executes. All copies of messages of older ones
    /// are late.
    pub oldest: u64,
}

/// The reply to [`Exec`], sent when the transaction has the lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Executed {
    /// The step is done.
    Done {
        /// A number that the participant drew when it started.
        boot: u64,
        /// The list that was read.
        found: Vec<i64>,
    },
    /// The participant has aborted the transaction.
    Refused,
}

/// Coordinator to participant: asks it to promise that it can commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub tid: Tid,
    /// The `boot` in the replies to its steps: a participant that has restarted since has lost them.
    pub boot: u64,
}

/// The reply to [`Prepare`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Vote {
    /// The participant can commit, also after a crash, and waits for the decision.
    Yes,
    /// The transaction has only read here, and the decision does not matter.
    ReadOnly,
    /// The participant has aborted the transaction.
    No,
}

/// The decision of a coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// All steps take effect.
    Commit,
    /// None does.
    Abort,
}

/// Coordinator to participant: ends the transaction. Only a commit is acknowledged, by an empty reply: the participant
/// will never ask for that decision again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    /// The transaction.
    pub tid: Tid,
    /// Its decision.
    pub decision: Decision,
}

/// Participant to coordinator: asks for the decision. The reply is `None` while there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inquire {
    /// The transaction.
    pub tid: Tid,
}
