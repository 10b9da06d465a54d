//! The messages between clients and replicas, and among replicas.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use crate::protocol::objects::{Change, Delta, Dot, Recent, State, Value, Version};

/// The order of writes to a register. No two writes have the same one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Timestamp {
    /// One more than the highest that the writer has found.
    pub number: u64,
    /// The random number of the writer. It decides between writes that were made at the same time.
    pub writer: u64,
}

/// The content of a register. Of two contents, the one with the later timestamp counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tagged {
    /// The timestamp of its write; the least one if there was none.
    pub timestamp: Timestamp,
    /// The value, if there is one.
    pub value: Option<String>,
}

/// The content of registers, by their keys.
pub type Registers = BTreeMap<String, Tagged>;

/// The replicas of the registers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Its number. Each is followed by the next one.
    pub epoch: u64,
    /// The replicas: their addresses, and the random numbers that they have on their disks. One that has lost its disk has
    /// another number, and is no longer a member.
    pub replicas: Vec<(String, u64)>,
}

/// Client to replica: reads a register. The reply is `None` if the replica does not serve this epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The epoch of the configuration that the client uses.
    pub epoch: u64,
    /// The key of the register.
    pub key: String,
}

/// Client to replica: keeps this content, unless the replica has a later one. The reply is whether it does; it does not if
/// it does not serve this epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    /// The epoch of the configuration that the client uses.
    pub epoch: u64,
    /// The key of the register.
    pub key: String,
    /// The content.
    pub tagged: Tagged,
}

/// Client to replica: asks for its random number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identify;

/// Client to replica: serves this epoch no longer. The reply has all registers; `None` if the replica has not reached the
/// epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// The epoch.
    pub epoch: u64,
}

/// Client to replica: asks for all registers, for replicas that have missed the beginning of this epoch. The reply is `None`
/// if this one has missed it, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The epoch.
    pub epoch: u64,
}

/// Client to replica: serves a new epoch, with what the former one has left. The reply is whether it does, or serves a
/// later one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Install {
    /// The epoch.
    pub epoch: u64,
    /// The number of the replica that is meant.
    pub replica: u64,
    /// The registers.
    pub registers: Registers,
}

/// Client to replica: changes an object that converges. A repeated request is not executed again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The random number of the replica that is meant. One that has lost its disk does not know what it has executed.
    pub replica: u64,
    /// The identity of the request.
    pub id: RequestId,
    /// The name of the object.
    pub object: String,
    /// The change.
    pub change: Change,
    /// What the client has seen.
    pub seen: Version,
}

/// The identity of a request: the random number of the client, and the number of the request there, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    /// The random number of the client.
    pub client: u64,
    /// The number of the request at the client.
    pub number: u64,
}

/// The reply to [`Update`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Updated {
    /// The object is changed; this version has the change.
    Done(Version),
    /// The replica lacks something that the client has seen, and has changed nothing.
    Behind,
    /// Another replica is meant.
    Another,
}

/// Client to replica: reads an object that converges. The reply has the version that it was read from; `None` if the
/// replica lacks something that the client has seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The name of the object.
    pub object: String,
    /// What the client has seen.
    pub seen: Version,
}

/// Replica to replica: asks for all changes that the sender lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pull {
    /// What the sender has.
    pub known: Version,
}

/// The reply to [`Pull`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Missing {
    /// The changes, in an order in which they can be applied.
    Deltas(Vec<Delta>),
    /// The whole state, because some of the changes are no longer kept, and those that are.
    State(State, Recent),
}
