//! Requests, replies and the commands in the log.

use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::message::{Open, Reply, WriteId, WriteStatus};
pub use stormglass_base::versioned::{Rejection, Version, Versioned};

/// Reads a key. The answer is `None` if the key does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
    /// How the leader makes sure that the answer is current.
    pub path: ReadPath,
}

/// Reads a range of keys. The answer is a [`Page`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scan {
    /// The keys.
    pub range: Range,
    /// How the leader makes sure that the answer is current.
    pub path: ReadPath,
}

/// A range of keys, in the order of their bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The inclusive lower bound.
    pub from: String,
    /// The exclusive upper bound; `None`: unbounded.
    pub to: Option<String>,
    /// The maximum number of keys to return. 0 counts as 1.
    pub limit: usize,
}

/// The first keys of a range, all as they were at one moment. The page ends before the range does if it has reached the
/// range's limit, [`PAGE_KEYS`] or [`PAGE_BYTES`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The keys with their values and versions.
    pub entries: Vec<(String, Versioned)>,
    /// The first key that did not fit, if any. A scan from there shows the remaining keys at a later moment.
    pub next: Option<String>,
}

/// The maximum number of keys in a page.
pub const PAGE_KEYS: usize = 1000;

/// The maximum size of a page: bytes of its keys and values. A single larger entry still makes a page. Even a slow
/// connection carries this much before the client's timeout.
pub const PAGE_BYTES: usize = 128 << 10;

/// How a read is made linearizable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadPath {
    /// By an entry in the log, like a write. This is what the labs do.
    Log,
    /// By a round of heartbeats, without a log entry: ReadIndex (Raft, §8).
    #[default]
    Quorum,
    /// By the leader's lease, without a message.
    Lease,
}

/// Changes a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Write {
    /// The identity of the write.
    pub by: WriteId,
    /// The key.
    pub key: String,
    /// The change.
    pub action: Action,
}

/// The change that a write makes. Each change that takes effect increments the version of the key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    /// Sets the value.
    Put(String),
    /// Sets the value if the key has this version; 0: if the key does not exist.
    PutAt(String, Version),
    /// Appends to the value. A key that does not exist counts as empty.
    Append(String),
    /// Compare-and-set: sets the second value if the key has the first one; `None`: if the key does not exist.
    Cas(Option<String>, String),
}

/// The result of a write that was executed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// The key was changed.
    #[default]
    Done,
    /// Nothing was changed: a `Cas` found another value.
    Differs,
    /// Nothing was changed: a `PutAt` found another version.
    Refused(Rejection),
}

/// A command in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// See [`Open`].
    Open {
        /// The maximum number of sessions from this entry on. It is the leader's setting; all servers follow it.
        room: usize,
    },
    /// See [`Write`].
    Write(Write),
    /// Reads a key, see [`ReadPath::Log`].
    Get(String),
    /// Reads a range of keys, see [`ReadPath::Log`].
    Scan(Range),
}
