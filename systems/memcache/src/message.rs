//! The messages between web servers, memcached servers and databases.

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use stormglass_base::rsm::WriteId;

/// A row of the database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The number of the commit that wrote it last; 0 if there was none.
    pub version: u64,
    /// The value; `None` if there is none.
    pub value: Option<String>,
}

/// Web server to memcached: reads a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
}

/// The reply to [`Get`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Got {
    /// The row is cached.
    Hit(Row),
    /// The row is not cached. The web server reads it from the database, and sets it with this token: its *lease*.
    Lease(u64),
    /// Another web server has the lease. This one waits for a moment, and asks again. If the row was deleted a short time ago,
    /// it can use this old content instead.
    Wait(Option<Row>),
}

/// Web server of a cold cluster to memcached in a warm one: reads a key, without a lease. The reply is `None` if it is not cached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peek {
    /// The key.
    pub key: String,
}

/// Web server to memcached: caches a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Set {
    /// The key.
    pub key: String,
    /// The row.
    pub row: Row,
    /// The token of the lease.
    pub lease: u64,
    /// Whether the row comes from the cache of another cluster.
    pub is_copy: bool,
    /// The time after which it is no longer cached; `None` is unlimited.
    pub expires: Option<Duration>,
}

/// The reply to [`Set`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stored {
    /// The row is cached.
    Yes,
    /// The key was deleted a short time ago, and the copy may be older. The lease still holds.
    HeldOff,
    /// The lease has ended, because the key was deleted since then, or is filled by another web server.
    Refused,
}

/// Web server or mcsqueal to memcached: deletes keys, and removes remote markers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The keys.
    pub keys: Vec<String>,
    /// The time for which copies from other clusters are refused.
    pub hold_off: Duration,
    /// The markers: the keys, and the writes that have set them.
    pub markers: Vec<(String, WriteId)>,
}

/// Web server to the regional pool: sets a *remote marker*. Until the write has arrived in this region, the key is read from the
/// master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The key.
    pub key: String,
    /// The write that is about to change it.
    pub write: WriteId,
}

/// Web server to the regional pool: asks whether a key has a remote marker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsMarked {
    /// The key.
    pub key: String,
}

/// Web server to database: reads a row. The reply is `None` if the database is a replica that lacks a part of the data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Select {
    /// The key.
    pub key: String,
}

/// Web server to the master database: writes a row. The reply is the number of the commit. A repeated request is not executed
/// again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The identity of the write.
    pub id: WriteId,
    /// The key, also of what must be deleted from the caches.
    pub key: String,
    /// The new value.
    pub value: String,
}

/// An entry of the database's commit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// Its number, from 1.
    pub number: u64,
    /// What was written.
    pub update: Update,
}

/// Replica to master: asks for the commits that the replica lacks. The reply is `None` if the master has another log, because it
/// has lost its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follow {
    /// The random number of the log that the replica has a part of.
    pub log: Option<u64>,
    /// The last commit that the replica has.
    pub after: u64,
    /// Whether to wait for the next commit if there is none yet.
    pub waits: bool,
}

/// The reply to [`Follow`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    /// The random number of the log.
    pub log: u64,
    /// The next commits, in order. Of old ones, only those are kept that have written a row last.
    pub commits: Vec<Commit>,
    /// Whether no commit is missing among them.
    pub is_whole: bool,
    /// The last commit that the master has.
    pub latest: u64,
}
