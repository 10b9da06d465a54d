//! What clients and servers say to each other, and the values that this is about.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The unit of all timeouts. A leader sends a heartbeat in each.
pub const TICK: Duration = Duration::from_millis(100);

/// The identity of a transaction: the epoch of the leader that proposed it, and its number in that epoch, from 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Zxid(pub u64, pub u64);

/// A node of the tree.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Znode {
    /// Its data.
    pub data: String,
    /// How often the data was set since the node was created.
    pub version: u64,
    /// The transaction that created the node or set its data last.
    pub modified: Zxid,
    /// The transaction that created or deleted a child last.
    pub children_modified: Zxid,
    /// The number of its children.
    pub children: u64,
    /// The number of children that it ever had. Sequential ones are named after it.
    pub created: u64,
    /// The session with which the node ends, if it is ephemeral.
    pub owner: Option<u64>,
}

/// What can be read and watched: of the node with a path, as `/locks/a`, which need not exist, its data; or, if this is
/// true, its children.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Part(pub String, pub bool);

impl Part {
    /// Returns the transaction that changed this part of a node last.
    pub fn modified(&self, node: Option<&Znode>) -> Option<Zxid> {
        node.map(|node| if self.1 { node.children_modified } else { node.modified })
    }
}

/// A change of the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates a node with this path and data. If the first is true, it is ephemeral: it ends with the session. If the
    /// second is, it is sequential: a number is appended to the path, greater than those of earlier children.
    Create(String, String, bool, bool),
    /// Sets the data of a node, if it has this version.
    Set(String, String, Option<u64>),
    /// Deletes a node without children, if it has this version.
    Delete(String, Option<u64>),
    /// Opens the session, with its timeout in ticks, or moves it to another server. Only a new one may be unknown.
    Open(u32, bool),
    /// Ends the session, and deletes its ephemeral nodes.
    Close,
}

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Makes all changes, or none (`multi`). Without changes it is `sync`: later reads see all that was written before.
    Write(Vec<Change>),
    /// Reads a part. If this is true, the client is notified of its next change.
    Read(Part, bool),
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All changes were made. These are the paths of created nodes.
    Done(Vec<String>),
    /// The node, if it exists, and the names of its children if they were asked for.
    Found(Option<Znode>, Vec<String>),
    /// Nothing was changed.
    Failed(Failure),
}

/// Why a write failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The node or its parent does not exist, or the path is none.
    NoNode,
    /// The node exists already.
    NodeExists,
    /// The node has another version.
    BadVersion,
    /// The node has children.
    NotEmpty,
    /// Ephemeral nodes have no children.
    EphemeralParent,
    /// The session has ended.
    Expired,
}

/// The identity of an operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The session.
    pub session: u64,
    /// The number of its connection to a server, from 1; 0 if the leader ends the session.
    pub connection: u64,
    /// The number of the operation in the connection, from 1.
    pub xid: u64,
}

/// The nodes by path, and the sessions, each with its timeout and its last write. One without a timeout has ended; it is
/// remembered, because copies of its writes may still arrive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tree {
    pub(crate) nodes: BTreeMap<String, Znode>,
    pub(crate) sessions: BTreeMap<u64, (Option<u32>, Origin)>,
}

/// A write as the leader executed it. What it changes is stored as it is afterwards, so it can be applied again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Txn {
    pub(crate) zxid: Zxid,
    pub(crate) origin: Origin,
    pub(crate) outcome: Outcome,
    pub(crate) nodes: BTreeMap<String, Option<Znode>>,
    /// The timeout of its session; `None` if that has ended.
    pub(crate) timeout: Option<u32>,
}

/// What makes one history equal to another. It replaces the transactions after `after` (TRUNC, DIFF); if there is a
/// snapshot, which was begun then, everything (SNAP).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Difference {
    pub(crate) snapshot: Option<Tree>,
    pub(crate) after: Zxid,
    pub(crate) txns: Vec<Txn>,
}

/// The epoch of a server's history, its last transaction, and the server. The greatest of a quorum leads.
pub(crate) type Vote = (u64, Zxid, u32);

/// A message between servers, after Junqueira et al.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Message {
    /// Phase 0, and CEPOCH: a server without a leader has this history, and has accepted this epoch.
    Vote { vote: Vote, accepted: u64 },
    /// Phase 1, NEWEPOCH: the sender leads a new epoch.
    NewEpoch { epoch: u64 },
    /// ACK-E: the follower has accepted it, and has this history.
    AckEpoch { epoch: u64, vote: Vote },
    /// Phase 2, NEWLEADER: the history of the leader, for a follower whose last transaction is `last`.
    NewLeader { epoch: u64, last: Zxid, difference: Difference },
    /// Phase 3, PROPOSE: what follows on `after`. Without transactions it is a heartbeat.
    Propose { epoch: u64, after: Zxid, txns: Vec<Txn>, committed: Zxid },
    /// ACK-LD and ACK: the follower has everything up to `last` on disk, and clients of these sessions.
    Ack { epoch: u64, last: Zxid, sessions: Vec<u64> },
    /// COMMIT-LD and COMMIT: everything up to here may be delivered.
    Commit { epoch: u64, committed: Zxid },
    /// Writes of a follower's clients.
    Request { epoch: u64, writes: Vec<(Origin, Vec<Change>)> },
}

/// A message and its sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Packet(pub(crate) u32, pub(crate) Message);

/// The parts that a client watches, each with the transaction that had changed it last.
pub(crate) type Watches = BTreeMap<Part, Option<Zxid>>;

/// Client to server: executes operations in their order. The first request opens a connection: it names the last
/// transaction that the client has seen, and its watches. The reply is `None` if the connection is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The first operation.
    pub(crate) origin: Origin,
    pub(crate) opening: Option<(Zxid, Watches)>,
    pub(crate) ops: Vec<Op>,
}

/// One thing that a server tells a client. Their order matters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Item {
    /// A watched part has changed.
    Event(Part),
    /// The result of the next operation, and the last transaction that the server had applied.
    Answer(Zxid, Outcome),
}
