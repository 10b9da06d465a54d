//! Configurations, the requests of clients, the steps that move a shard, and the requests to the controller.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stormglass_base::admission::{Roster, is_same_founding};

pub use stormglass_kv::message::{Version, Versioned};

/// The id of a group of servers, from 1; 0 means no group.
pub type Gid = u64;

/// The number of a configuration. Each step that moves a shard has the number of the configuration for which
/// it moves, so that groups can ignore steps that come too late.
pub type Num = u64;

/// The index of a shard, from 0. Each key belongs to one shard.
pub type Shard = usize;

/// An assignment of shards to groups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of the configuration. The one before the first has number 0.
    pub num: Num,
    /// For each shard, the group that serves it; 0: none, because there are no groups.
    pub shards: Vec<Gid>,
    /// For each shard, the group that has its content until the shard has moved for this configuration; 0:
    /// none, because the shard starts empty.
    pub origins: Vec<Gid>,
    /// The addresses of each group's servers.
    pub groups: BTreeMap<Gid, Vec<String>>,
}

/// The identity of a clerk's request.
///
/// A request that arrives again with the same number gets its first answer and is not executed again. This
/// covers copies made by the network and resends of an append. A clerk may give a new number to the resend of
/// a versioned put, as in the lab of 2025; then only the version prevents a second execution, and the clerk
/// may have to report *maybe*.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The id of the clerk, drawn at random when the clerk was created.
    pub clerk: u64,
    /// The number of the request, from 1. A clerk has one request in progress at a time.
    pub number: u64,
}

/// A change of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Sets the value if the key has this version; 0: if the key does not exist.
    Put {
        /// The new value.
        value: String,
        /// The expected version.
        version: Version,
    },
    /// Sets the value.
    Set(String),
    /// Appends to the value.
    Append(String),
    /// Compare-and-set: sets the value to `to` if it is `from`; `None`: if the key does not exist.
    Cas {
        /// The expected value.
        from: Option<String>,
        /// The new value.
        to: String,
    },
}

/// Changes a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The key.
    pub key: String,
    /// The change.
    pub change: Change,
    /// The identity of the request.
    pub by: RequestId,
    /// The number of writes that the shard had executed at some time before the clerk first sent this write.
    /// `None` if the clerk does not know any: then this message only requests that number, and neither it nor
    /// a copy of it is executed.
    pub after: Option<u64>,
}

/// Reads a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
}

/// A group's answer to a [`Get`].
pub type GetReply = Result<Option<Versioned>, NotServed>;

/// A group's answer to a [`Write`].
pub type WriteReply = Result<Result<(), Rejection>, NotServed>;

/// The reason why a write was executed but changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rejection {
    /// The key has another version.
    Version,
    /// The key does not exist, but the put expects a version above 0.
    NoKey,
    /// The key does not have the value that the compare-and-set expects.
    Differs,
    /// The shard would exceed its maximum size.
    Full,
}

/// The reason why a request was not executed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotServed {
    /// The group does not serve the key's shard at present.
    WrongGroup,
    /// The clerk has sent a later request since. This is a late copy, and its clerk waits for no answer.
    Old,
    /// The shard no longer knows whether it executed this request or a copy of it earlier, because its table
    /// of clerks is bounded. Or the request only asks for the number of writes, see [`Write::after`]. In both
    /// cases it was not executed this time.
    Forgotten {
        /// The number of writes that the shard has executed.
        writes: u64,
    },
}

/// The content of a shard: everything that moves with it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Content {
    /// The keys with their values and versions.
    pub data: BTreeMap<String, Versioned>,
    /// The last request of each known clerk, with its answer.
    pub heard: BTreeMap<u64, LastRequest>,
    /// The number of writes that the shard has executed.
    pub writes: u64,
    /// For the clerks that were dropped from `heard`: the number of the latest write by any of them; 0 if
    /// none was dropped.
    pub forgotten: u64,
    /// An upper bound of the encoded size of all keys and values.
    pub bytes: u64,
}

/// The last request of a clerk to a shard.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LastRequest {
    /// The number of the request.
    pub number: u64,
    /// The reason for which it was refused, if it was.
    pub refused: Option<Rejection>,
    /// The number of writes that the shard had executed by then. The clerk with the lowest number is dropped
    /// first.
    pub at: u64,
}

/// A part of a shard's encoded [`Content`]. Shards move in parts, because one large message or log entry
/// would delay the heartbeats behind it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The offset of the part.
    pub from: u64,
    /// The size of the whole content.
    pub total: u64,
    /// The bytes of the part.
    pub bytes: Bytes,
}

/// How much of a shard its new group has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Received {
    /// All of it: the group serves the shard.
    Whole,
    /// The bytes up to this offset. The next part must begin there.
    Until(u64),
}

/// Stops the group from serving a shard, and returns a part of the content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    /// The shard.
    pub shard: Shard,
    /// The configuration for which the shard moves.
    pub num: Num,
    /// The offset of the requested part.
    pub from: u64,
}

/// Gives a part of a shard to its new group, which serves the shard once it has received the last part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Install {
    /// The shard.
    pub shard: Shard,
    /// The configuration for which the shard moves.
    pub num: Num,
    /// A part of the content.
    pub part: Part,
}

/// Deletes a shard at its old group, after the new group has installed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The shard.
    pub shard: Shard,
    /// The configuration for which the shard has moved.
    pub num: Num,
}

/// Asks a server for its identity. Followers answer, too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identify;

/// The identity of a group's server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The id of the group.
    pub gid: Gid,
    /// The number of shards into which the group divides the keys.
    pub shards: usize,
    /// The id of this server in its group.
    pub server: u64,
    /// The addresses of all servers of the group.
    pub members: BTreeMap<u64, String>,
    /// The configured addresses of the controller; empty if the group follows none.
    pub controller: Vec<String>,
    /// Whether any server of the controller answers this server now.
    pub reached: bool,
}

/// The result of a step that moves a shard. A repeated step gets the same answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepResult<T> {
    /// The step is done.
    Done(T),
    /// The shard has already moved for this configuration and was deleted here.
    Gone,
    /// The shard has moved for a later configuration.
    Stale,
    /// The group has not had the shard.
    Never,
}

/// A change of the configuration. The answer is the number of the new configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigChange {
    /// Adds groups, with the addresses of their servers.
    Join(BTreeMap<Gid, Vec<String>>),
    /// Removes groups.
    Leave(Vec<Gid>),
    /// Assigns a shard to a group until the next join or leave.
    Move(Shard, Gid),
}

/// Requests a change of the configuration from the replicated controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeConfig {
    /// The change.
    pub rule: ConfigChange,
    /// The identity of the request.
    pub by: RequestId,
}

/// The reason why the configuration was not changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum InvalidChange {
    /// A joining group is already in the configuration, or its id is 0.
    #[error("group {0} cannot join: it is already in the configuration, or its id is 0")]
    Joined(Gid),
    /// The configuration has no such group, or a joining group has no servers.
    #[error("there is no group {0} that has servers")]
    NoGroup(Gid),
    /// The configuration has no such shard.
    #[error("there is no shard {0}")]
    NoShard(Shard),
    /// The clerk has sent a later request since. This is a late copy, and its clerk waits for no answer.
    #[error("the request is a late copy: its client has sent another one since")]
    Old,
}

/// Asks the replicated controller for a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// The number of the configuration; `None`: the latest.
    pub num: Option<Num>,
}

/// The identity of a replicated controller: the random tokens with which its servers were founded. It is empty for a
/// controller that is older than these tokens.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ControllerId(pub Roster);

impl ControllerId {
    /// Returns whether both belong to one controller.
    pub fn is_same(&self, other: &ControllerId) -> bool {
        is_same_founding(&self.0, &other.0)
    }
}

/// A group's request for its next configuration. The answer is that of a [`Query`], with the controller's identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Poll {
    /// The group.
    pub gid: Gid,
    /// The number of the configuration.
    pub num: Num,
    /// The controller that the group has followed so far.
    pub follows: Option<ControllerId>,
}

// A type alias of a unit struct could not be used as a value.
#[doc(hidden)]
pub use self::Identify as Who;
