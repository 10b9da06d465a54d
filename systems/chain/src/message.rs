//! The messages between clients, servers and the master.

use serde::{Deserialize, Serialize};

pub use stormglass_base::objects::{Change, Query, Stamped, Store, Update, Version};
pub use stormglass_base::rsm::WriteId;

/// The chain from one change of its members to the next.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chain {
    /// The number of changes so far. Servers refuse each other's messages of other epochs.
    pub epoch: u64,
    /// The indices of the servers, from the head to the tail.
    pub servers: Vec<u32>,
    /// Whether the tail is new, and has not reported yet that it has all updates.
    pub is_extending: bool,
}

impl Chain {
    /// Returns the server that orders the updates.
    pub fn head(&self) -> Option<u32> {
        self.servers.first().copied()
    }

    /// Returns the server that commits the updates.
    pub fn tail(&self) -> Option<u32> {
        self.servers.last().copied()
    }

    /// Returns the server to which this one forwards updates.
    pub fn successor(&self, server: u32) -> Option<u32> {
        let at = self.servers.iter().position(|other| *other == server)?;
        self.servers.get(at + 1).copied()
    }

    /// Returns the server from which this one receives updates.
    pub fn predecessor(&self, server: u32) -> Option<u32> {
        let at = self.servers.iter().position(|other| *other == server)?;
        self.servers.get(at.checked_sub(1)?).copied()
    }

    /// Returns the servers that have all committed updates: all except a new tail.
    pub fn complete(&self) -> &[u32] {
        &self.servers[..self.servers.len() - usize::from(self.is_extending)]
    }
}

/// Server to tail: asks for the number of the last committed version of an object, 0 if there is none. The reply is
/// `None` if the receiver is not the tail, or knows another chain, in which the number may be that of another update.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionQuery {
    /// The epoch of the sender.
    pub epoch: u64,
    /// The key of the object.
    pub key: String,
}

/// Updates that one server has and another lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Updates {
    /// The number of the last update that the receiver has, as far as the sender knows.
    pub after: u64,
    /// The effect of the next updates, which are committed. Only a server that joins lacks such.
    pub copy: Option<Store>,
    /// The updates after these, in order.
    pub versions: Vec<Version>,
}

/// Server to successor: all updates that the sender has and the successor lacks. The reply is an error with the epoch of
/// the successor if that is another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    /// The epoch of the sender.
    pub epoch: u64,
    /// The updates. The first message of an epoch has none: it asks what the successor has.
    pub updates: Updates,
}

/// The reply to [`Forward`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// The number of the last update that the successor has on disk.
    pub last: u64,
    /// The number of the last of them that is committed. A restarted sender may have forgotten it.
    pub committed: u64,
}

/// Server to predecessor: the tail has all updates up to this one. The reply is an error with the epoch of the
/// predecessor if that is another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The epoch of the sender.
    pub epoch: u64,
    /// The number of the update.
    pub committed: u64,
}

/// A server that joins, to the tail, or a new tail to its predecessor: asks for all updates after this one. The reply is an
/// error with the epoch of the receiver if that is another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The epoch of the sender.
    pub epoch: u64,
    /// The number of the last update that it has.
    pub after: u64,
}

/// Server to master, several times a second. The reply is the chain; a server that is part of it may answer queries
/// during the next [`LEASE`](crate::protocol::LEASE).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The index of the server.
    pub server: u32,
    /// The epoch of the last chain that it knows.
    pub epoch: u64,
    /// Whether it has fetched the updates that it lacked. Outside of the chain it can then join, and a new tail answers.
    pub is_ready: bool,
    /// Whether it has any update. A server forgets the epoch when it restarts, so this tells a new master that it is late.
    pub has_updates: bool,
}
