//! The messages between clients and the three services.

use std::fmt;

use serde::{Deserialize, Serialize};

pub use stormglass_base::transactions::{Ending, Op};

/// A value of the counter by which transactions are ordered. It grows every few milliseconds, from 1.
pub type Epoch = u64;

/// The identity of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tid {
    /// The random id of its client.
    pub client: u64,
    /// Its number among those of the client, which runs one at a time.
    pub number: u64,
}

impl fmt::Display for Tid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{:x}.{}", self.client >> 48, self.number)
    }
}

/// What became of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// All appends take effect in this epoch.
    Commit(Epoch),
    /// None does.
    Abort,
}

/// Client or range server to epoch server: reads the epoch. The reply waits until it is later than `after`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadEpoch {
    /// An epoch that the sender knows; 0 if it needs the present one.
    pub after: Epoch,
}

/// Epoch server to epoch server: stores an epoch. The reply says that it is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advance {
    /// The epoch.
    pub to: Epoch,
}

/// Client to range server: locks keys, and reads them. The reply is `None` if the transaction cannot have the locks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The transaction.
    pub tid: Tid,
    /// The keys in ascending order, and whether it writes them.
    pub keys: Vec<(String, bool)>,
    /// Whether it waits for other transactions. It must not if it holds a lock of a later key: two could wait for each other.
    pub may_wait: bool,
}

/// The reply to [`Lock`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locked {
    /// The term of the leader that has the locks in its memory. Later leaders do not know of them.
    pub term: u64,
    /// The lists, in the order of the keys.
    pub found: Vec<Vec<i64>>,
}

/// What a transaction does in one range.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The keys that it has locked, and whether it writes them.
    pub keys: Vec<(String, bool)>,
    /// The numbers that it appends, by key.
    pub appends: Vec<(String, i64)>,
}

/// Client to range server: asks it to promise that it can commit. The reply is `None` if it cannot, otherwise the end of the
/// leader's lease: the transaction must commit in an earlier epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    /// The transaction.
    pub tid: Tid,
    /// The term of the leader that gave it the locks.
    pub term: u64,
    /// What it does here.
    pub part: Part,
}

/// Client or range server to transaction state store: records the decision about a transaction, unless there is one. The reply
/// is the one that stands.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    /// The transaction.
    pub tid: Tid,
    /// The proposed decision.
    pub decision: Decision,
    /// Earlier transactions of the client that have ended in all ranges. Their decisions can be forgotten.
    pub ended: Vec<Tid>,
}

/// Client to range server: ends a transaction, and releases its locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finish {
    /// The transaction.
    pub tid: Tid,
    /// Its decision.
    pub decision: Decision,
}

/// Client to range server: reads lists without locks, as they were before an epoch. The reply has them in the order of the keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotRead {
    /// The keys, all of this range.
    pub keys: Vec<String>,
    /// The epoch, which must have begun.
    pub before: Epoch,
}
