//! The messages between clients and the leaders of groups.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use stormglass_base::transactions::{Ending, Op};

/// A time in nanoseconds since 1970.
pub type Timestamp = u64;

/// The identity of a transaction. The older of two has the smaller one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tid {
    /// When it began, by the client's clock. One that repeats an aborted transaction has the age of that.
    pub begun: Timestamp,
    /// The random id of its client.
    pub client: u64,
    /// Its number among those of the client.
    pub number: u64,
}

impl fmt::Display for Tid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{:x}.{}", self.client >> 48, self.number)
    }
}

/// Client to leader: locks a key for a transaction, and reads it. The reply is `None` if the transaction is aborted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The transaction.
    pub tid: Tid,
    /// The term of the leader that holds its earlier locks at this group.
    pub term: Option<u64>,
    /// The key.
    pub key: String,
}

/// The reply to [`Read`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locked {
    /// The term of the leader that has the lock in its memory. Later leaders do not know of it.
    pub term: u64,
    /// The list that was read.
    pub found: Vec<i64>,
}

/// What a transaction does at one group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The term of the leader that holds its locks; `None` if it has read nothing here.
    pub term: Option<u64>,
    /// The keys that it has read.
    pub reads: Vec<String>,
    /// The numbers that it appends, by key.
    pub appends: Vec<(String, i64)>,
}

/// Client to participant: asks it to promise that it can commit. The reply says that the coordinator will hear of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub tid: Tid,
    /// The group that decides.
    pub coordinator: u32,
    /// What it does here.
    pub part: Part,
}

/// Client to coordinator: asks for the commit. The reply is the decision, or `None` if it was so long ago that the coordinator
/// has forgotten it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The transaction.
    pub tid: Tid,
    /// The other groups.
    pub participants: Vec<u32>,
    /// What it does here.
    pub part: Part,
}

/// Participant to coordinator: its vote. The reply is the decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The transaction.
    pub tid: Tid,
    /// The group that votes.
    pub participant: u32,
    /// Its prepare timestamp, or `None` if it has aborted the transaction.
    pub timestamp: Option<Timestamp>,
}

/// The decision of a coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// All appends take effect at this time.
    Commit(Timestamp),
    /// None does.
    Abort,
}

/// Client or participant to leader: aborts a transaction, if that is still possible. There is no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Abort {
    /// The transaction.
    pub tid: Tid,
}

/// Leader to leader: asks when the oldest transaction began that is in doubt in this group. Without one the reply is the end of
/// time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldestInDoubt;

/// Client to any server: reads lists as they were at a time. The reply has them in the order of the keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotRead {
    /// The keys, all of this group.
    pub keys: Vec<String>,
    /// The time.
    pub at: Timestamp,
}
