//! The messages between clients, the master and the chunkservers.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The identity of a chunk, which the master chooses. No other chunk ever has it.
pub type ChunkHandle = u64;

/// The identity of a request. A client has one request at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    /// The random number of the client.
    pub client: u64,
    /// The number of the request, from 1. Later ones have higher numbers.
    pub number: u64,
}

/// Client to master: creates an empty file. The reply is `false` if there is another one with this path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Create {
    /// Its identity, the same when it is sent again.
    pub id: RequestId,
    /// The path, which may be any text.
    pub path: String,
    /// A random number that the client has chosen for the file.
    pub file: u64,
}

/// Client to master: deletes a file. If the path has another one now, that stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The path.
    pub path: String,
    /// The number of the file.
    pub file: u64,
}

/// Client to master: looks for a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Open {
    /// The path.
    pub path: String,
}

/// The reply to [`Open`] if there is a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// The number of the file.
    pub file: u64,
    /// The size of a chunk in bytes. All chunks but the last one count as full.
    pub chunk_size: u64,
}

/// Client to master: creates a file with the present content of another one. The reply is `false` if there is another file with
/// this path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its identity, the same when it is sent again.
    pub id: RequestId,
    /// The number of the file that is copied.
    pub source: u64,
    /// The path of the copy.
    pub path: String,
    /// A random number that the client has chosen for the copy.
    pub file: u64,
}

/// Client to master: asks where a chunk can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindLocations {
    /// The number of the file.
    pub file: u64,
    /// The index of the chunk in the file, from 0.
    pub index: u64,
}

/// The reply to [`FindLocations`] if there is such a chunk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locations {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The chunkservers that have a current replica. There may be none at the moment.
    pub replicas: Vec<String>,
}

/// Client to master: asks which chunkserver orders the mutations of a chunk. The master grants a lease if there is none, and
/// adds a chunk to the file if it is the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindLeaseHolder {
    /// The number of the file.
    pub file: u64,
    /// The index of the chunk in the file; `None`: the last one.
    pub index: Option<u64>,
    /// The version of a lease under which a mutation has failed, or 0. The master replaces this lease.
    pub failed: u64,
}

/// The reply to [`FindLeaseHolder`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseHolder {
    /// The index of the chunk in the file.
    pub index: u64,
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version of the chunk, which identifies the lease.
    pub version: u64,
    /// The chunkservers that have a replica. The first one is the primary, which holds the lease.
    pub replicas: Vec<String>,
}

/// Why the master names no primary, or takes no snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoLease {
    /// The file does not exist, or is too short for this index.
    NoChunk,
    /// A lease cannot be granted or ended at the moment. The client should ask again.
    Wait,
}

/// Client to chunkserver, and on to the next one: brings a part of the data of a mutation. So a chunkserver passes the first part on
/// while it receives the next (section 3.2). The reply is `true` when all of them have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushData {
    /// The identity of the data: another one when they are pushed again.
    pub data: RequestId,
    /// The index of the part, from 0.
    pub part: u32,
    /// The number of parts.
    pub parts: u32,
    /// The part.
    pub bytes: Bytes,
    /// The chunkservers that do not have it yet.
    pub next: Vec<String>,
}

/// Client to primary: writes data that all replicas have received. The reply is the offset in the chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mutate {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version of the lease.
    pub version: u64,
    /// The data.
    pub data: RequestId,
    /// The offset in the chunk; `None`: record append, for which the primary chooses it.
    pub offset: Option<u64>,
}

/// Why a mutation did not succeed. Some replicas may have it nevertheless.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The record does not fit. The rest of the chunk is now padding, and the record belongs into the next chunk.
    Full,
    /// The chunkserver does not have this lease.
    NoLease,
    /// A replica has failed, or no longer has the data.
    Replica,
}

/// One change of a chunk, to which the primary has given its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mutation {
    /// Its place in the order of the lease, from 1. A later one may have the same place if the primary has not executed this.
    pub serial: u64,
    /// The offset in the chunk.
    pub offset: u64,
    /// The data; `None`: the rest of the chunk becomes padding.
    pub data: Option<RequestId>,
}

/// Primary to secondary: changes a replica. The reply is `true` if the replica has the mutation on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apply {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version of the lease.
    pub version: u64,
    /// The mutation.
    pub mutation: Mutation,
}

/// Client, or a chunkserver that copies a chunk, to chunkserver: reads data. The reply is `None` if the replica does not exist
/// or is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The first byte.
    pub offset: u64,
    /// The number of bytes.
    pub length: u64,
}

/// The reply to [`Read`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The data, which is shorter than requested if the replica ends before. Padding is left out.
    pub bytes: Bytes,
    /// Whether the rest of the chunk is padding.
    pub is_padded: bool,
}

/// Chunkserver to master, several times a second: the HeartBeat of the paper.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The address of the chunkserver.
    pub server: String,
    /// The file system to which its replicas belong, or 0 if it does not know yet.
    pub system: u64,
    /// A random number of its process.
    pub session: u64,
    /// When it was sent, by the clock of the process.
    pub sent: Duration,
    /// Its replicas with their versions. That of a damaged one is 0.
    pub chunks: Vec<(ChunkHandle, u64)>,
    /// The leases that are new, or that it has used and wants to keep.
    pub leases: Vec<UsedLease>,
}

/// A lease that is to be extended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedLease {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version of the lease.
    pub version: u64,
    /// The other chunkservers with a replica, which a restarted master does not know.
    pub secondaries: Vec<String>,
}

/// The reply to [`Heartbeat`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orders {
    /// A random number that the master has chosen when it first started. One that has lost its disk has another, so that it does not
    /// take all replicas for garbage.
    pub system: u64,
    /// The leases that are extended.
    pub extended: Vec<(ChunkHandle, u64)>,
    /// For how long, counted from when the chunkserver has sent its heartbeat.
    pub lease: Duration,
    /// The replicas, by chunk and version, that are garbage.
    pub garbage: Vec<(ChunkHandle, u64)>,
}

/// Master to chunkserver: creates an empty replica. The reply is `true` if it is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateReplica {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// Its version.
    pub version: u64,
    /// The size of a chunk in bytes.
    pub chunk_size: u64,
}

/// Master to chunkserver: gives a replica a new version, after which it accepts no mutation of an earlier lease. The reply is
/// `true` if the version is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseVersion {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The new version.
    pub version: u64,
}

/// Master to chunkserver: grants a lease, with which it becomes the primary. The chunkserver asks for its time by a heartbeat, and
/// replies whether it has got it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantLease {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version, which all replicas have.
    pub version: u64,
    /// The other chunkservers with a replica.
    pub secondaries: Vec<String>,
}

/// Master to primary: ends a lease before its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeLease {
    /// The chunk.
    pub chunk: ChunkHandle,
    /// The version of the lease.
    pub version: u64,
}

/// Master to chunkserver: copies a chunk from another chunkserver, or from one of its own replicas. The reply is `true` when the
/// copy is on disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyChunk {
    /// The chunk that is copied.
    pub source: ChunkHandle,
    /// The chunk that the copy belongs to: the same one, or after a snapshot a new one.
    pub chunk: ChunkHandle,
    /// The version of the copy.
    pub version: u64,
    /// The size of a chunk in bytes.
    pub chunk_size: u64,
    /// The chunkservers that have the source.
    pub servers: Vec<String>,
}
