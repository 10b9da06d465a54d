//! What a chunkserver has in its log: its replicas without their data, and the writes that their files may lack after a power loss.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;

use super::{Replica, Span};
use crate::bugs::{Bug, Bugs};
use crate::message::ChunkHandle;

/// A record of a chunkserver's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaRecord {
    /// The replicas belong to this file system.
    Joined(u64),
    /// There is a new replica, whose file has all its data.
    Stored(ChunkHandle, Replica),
    /// A replica has a new version.
    Raised(ChunkHandle, u64),
    /// Data are written to a replica. A restarted chunkserver writes them again.
    Written {
        /// The chunk.
        chunk: ChunkHandle,
        /// The number of the mutation in the order of its lease.
        serial: u64,
        /// The data.
        span: Span,
        /// The checksums of the blocks that they change.
        sums: Vec<u32>,
    },
    /// The rest of a chunk is padding, by the mutation with this number.
    Padded(ChunkHandle, u64),
    /// When the log was compacted, these data were on their way to the file of a chunk.
    Unsynced(ChunkHandle, Span),
    /// A replica was removed.
    Removed(ChunkHandle),
}

/// The replicas of a chunkserver.
#[derive(Debug, Default)]
pub struct Replicas {
    system: u64,
    chunks: BTreeMap<ChunkHandle, Replica>,
    /// Replicas whose data do not have their checksums.
    damaged: BTreeSet<ChunkHandle>,
    /// For each chunk the write that may not be in its file after a power loss. There is one at a time.
    unsynced: BTreeMap<ChunkHandle, Span>,
    records: Vec<ReplicaRecord>,
    bugs: Bugs,
}

impl Replicas {
    /// Creates a chunkserver without replicas.
    pub fn new(bugs: Bugs) -> Replicas {
        Replicas { bugs, ..Replicas::default() }
    }

    fn log(&mut self, record: ReplicaRecord) {
        self.replay(record.clone());
        self.records.push(record);
    }

    /// Returns the records that must be appended to the log, once.
    pub fn take_records(&mut self) -> Vec<ReplicaRecord> {
        std::mem::take(&mut self.records)
    }

    /// Notes to which file system the replicas belong, unless that is known. Returns whether it is this one.
    pub fn join(&mut self, system: u64) -> bool {
        if self.system == 0 {
            self.log(ReplicaRecord::Joined(system));
        }
        self.system == system
    }

    /// Returns the file system to which the replicas belong, or 0.
    pub fn system(&self) -> u64 {
        self.system
    }

    /// Returns a replica, unless it is damaged.
    pub fn get(&self, chunk: ChunkHandle) -> Option<&Replica> {
        self.chunks.get(&chunk).filter(|_| !self.damaged.contains(&chunk))
    }

    /// Returns all replicas with their versions. That of a damaged one is 0.
    pub fn report(&self) -> Vec<(ChunkHandle, u64)> {
        let version = |chunk| self.get(chunk).map_or(0, |replica| replica.version);
        self.chunks.keys().map(|chunk| (*chunk, version(*chunk))).collect()
    }

    /// Returns the replica if it takes part in this lease, and the mutation with this number comes after those that it has.
    pub fn accepts(&self, chunk: ChunkHandle, version: u64, serial: u64) -> Option<&Replica> {
        let is_next =
            |replica: &&Replica| replica.last < (version, serial) || self.bugs.has(Bug::IgnoresOrder);
        self.get(chunk).filter(|replica| replica.version == version).filter(is_next)
    }

    /// Adds a replica whose file has all its data.
    pub fn store(&mut self, chunk: ChunkHandle, replica: Replica) {
        self.log(ReplicaRecord::Stored(chunk, replica));
    }

    /// Returns whether there is no replica with this version or a later one.
    pub fn lacks(&self, chunk: ChunkHandle, version: u64) -> bool {
        self.get(chunk).is_none_or(|replica| replica.version < version)
    }

    /// Gives a replica a new version, after which it accepts no mutation of an earlier lease. Returns whether it has that version.
    pub fn raise(&mut self, chunk: ChunkHandle, version: u64) -> bool {
        if self.get(chunk).is_some_and(|replica| replica.version < version) {
            self.log(ReplicaRecord::Raised(chunk, version));
        }
        self.get(chunk).is_some_and(|replica| replica.version == version)
    }

    /// Notes that data are written, with the checksums after it.
    pub fn write(&mut self, chunk: ChunkHandle, serial: u64, span: Span, sums: Vec<u32>) {
        self.log(ReplicaRecord::Written { chunk, serial, span, sums });
    }

    /// Notes that the file of a chunk certainly has all writes so far.
    pub fn synced(&mut self, chunk: ChunkHandle) {
        self.unsynced.remove(&chunk);
    }

    /// Notes that the rest of a chunk is padding.
    pub fn pad(&mut self, chunk: ChunkHandle, serial: u64) {
        self.log(ReplicaRecord::Padded(chunk, serial));
    }

    /// Notes that the data of a replica do not have their checksums.
    pub fn damage(&mut self, chunk: ChunkHandle) {
        self.damaged.insert(chunk);
    }

    /// Removes a replica if it has this version, or 0 if it is damaged. Returns whether it was removed.
    pub fn remove(&mut self, chunk: ChunkHandle, version: u64) -> bool {
        let is_same = self.report().contains(&(chunk, version));
        if is_same {
            self.log(ReplicaRecord::Removed(chunk));
        }
        is_same
    }

    /// Returns the writes that a restarted chunkserver must repeat.
    pub fn redo(&self) -> Vec<(ChunkHandle, Span)> {
        self.unsynced.iter().map(|(chunk, span)| (*chunk, span.clone())).collect()
    }

    fn replica(&mut self, chunk: ChunkHandle) -> &mut Replica {
        self.chunks.entry(chunk).or_default()
    }

    fn forget(&mut self, chunk: ChunkHandle) {
        self.chunks.remove(&chunk);
        self.damaged.remove(&chunk);
        self.unsynced.remove(&chunk);
    }
}

impl Logged for Replicas {
    type Record = ReplicaRecord;

    fn replay(&mut self, record: ReplicaRecord) {
        match record {
            ReplicaRecord::Joined(system) => self.system = system,
            ReplicaRecord::Stored(chunk, replica) => {
                self.forget(chunk);
                self.chunks.insert(chunk, replica);
            }
            ReplicaRecord::Removed(chunk) => self.forget(chunk),
            ReplicaRecord::Raised(chunk, version) => self.replica(chunk).version = version,
            ReplicaRecord::Written { chunk, serial, span, sums } => {
                let replica = self.replica(chunk);
                replica.last = (replica.version, serial);
                replica.write(&span, &sums);
                self.unsynced.insert(chunk, span);
            }
            ReplicaRecord::Padded(chunk, serial) => {
                let replica = self.replica(chunk);
                replica.last = (replica.version, serial);
                replica.is_padded = true;
            }
            ReplicaRecord::Unsynced(chunk, span) => _ = self.unsynced.insert(chunk, span),
        }
    }

    fn snapshot(&self) -> Vec<ReplicaRecord> {
        let stored =
            self.chunks.iter().map(|(chunk, replica)| ReplicaRecord::Stored(*chunk, replica.clone()));
        let unsynced = self.redo().into_iter().map(|(chunk, span)| ReplicaRecord::Unsynced(chunk, span));
        [ReplicaRecord::Joined(self.system)].into_iter().chain(stored).chain(unsynced).collect()
    }
}
