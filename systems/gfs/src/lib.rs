//! The Google File System: large files in chunks, of which several chunkservers have replicas.
//!
//! After Ghemawat, Gobioff and Leung, "The Google File System" (SOSP 2003), whose sections the comments name.
//!
//! # A record append
//!
//! 1. The client asks the *master* for the last chunk of the file. The master grants a *lease* to one of its replicas, the *primary*,
//!    and gives the chunk a new *version* before (`FindLeaseHolder`, `RaiseVersion`, `GrantLease`).
//! 2. The client pushes the record to the replicas, which pass it on to each other (`PushData`).
//! 3. The primary chooses the offset, and the others apply the mutation in its order (`Mutate`, `Apply`). When all have it on disk, the
//!    client receives the offset.
//! 4. If one has failed, the client tries again. So a record may be there twice, and some replicas may have it where others have
//!    something else. Readers recognise records by their checksum and their id ([`protocol::decode`]).
//! 5. A record that does not fit makes the rest of the chunk *padding*, and goes into the next one.
//!
//! # Failures
//!
//! Chunkservers send heartbeats with the versions of their replicas. One that was away has *stale* replicas, which are not used any
//! more. The master copies chunks with too few replicas, the rarest first. A chunkserver compares what it reads with checksums, and
//! reports damage. Deleted files are kept for three days; then their chunks are garbage, which chunkservers learn from the replies to
//! their heartbeats.
//!
//! The master keeps its metadata in an operation log with checkpoints. Where the replicas are it learns from the heartbeats.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | files have their names one at a time | [`protocol::Metadata`] | linearizable ([`spec`]) |
//! | a chunk has one primary | [`protocol::Leases`], [`protocol::Master::lease`] | G1 |
//! | replicas apply mutations in the same order | [`protocol::Replica::order`], [`protocol::Replicas::accepts`] | G2 |
//! | what is answered is at all replicas, at the same offset | [`chunkserver`] | G3 |
//! | stale and incomplete replicas are not used | [`protocol::Master::replicas`], [`master`] | G4 |
//! | only garbage is collected | [`protocol::Master::heartbeat`] | G5 |
//! | the master forgets nothing that others rely on | [`master`] | G6 |
//! | damaged data are not returned | [`protocol::Replica::is_intact`] | G7 |
//! | a snapshot does not change | [`protocol::Metadata::copy`], [`master`] | G8 |
//! | a checkpoint has everything | [`protocol::Metadata::checkpoint`] | G9 |
//! | a lease has a version of its own, and so have its replicas | [`master`] | G10 |
//!
//! # Differences from the paper
//!
//! * **Versions** (4.5). Each attempt to grant a lease has a new number: a replica that has got the version of a failed attempt would
//!   otherwise pass for a current one after the next. Only mutations are checked against the version. Reads and copies are not, so a
//!   client may read a stale replica for the 10 s for which it remembers locations.
//! * **Leases** (3.1) count from a heartbeat of the primary, since messages of the master may take long. The clocks may run up to a
//!   tenth too fast or too slow; `gfs/wrong_clocks` shows what happens if one does not. A restarted master waits for leases that it
//!   does not know: for 75 s by default, it grants none on a chunk whose primary does not report. It extends none of them.
//! * **Mutations** (3.1, 3.2). The primary executes one mutation of a chunk at a time. Data go to the primary first, not to the
//!   nearest replica. A mutation is answered when it is on the disks of all replicas of the lease, which may be only one.
//! * **Copies** (4.3). The paper does not say what happens to mutations while a chunk is copied. Here they wait. At most two chunks
//!   are copied at once; there is no limit on bandwidth, and no priority for chunks that clients wait for.
//! * **Checksums** (5.2). An append reads the last block before it, as a write does. In the paper it continues the block's checksum.
//!   A damaged replica is removed as soon as another is current; the paper replaces it first.
//! * **Garbage** (4.4). A heartbeat lists all replicas, not a part of them. The three days begin again when the master restarts.
//! * **The namespace** (4.1) has no locks on paths: each change of it is one step. A snapshot reserves its source and that file's
//!   chunks while it ends their leases.
//!
//! # What is left out
//!
//! * The remote copies of the master's log, and shadow masters (5.1.3). The master is one durable process; while it is down, clients
//!   go on with the leases and locations that they know, until these expire.
//! * Racks (4.2), placement by free space, balancing of replicas that exist already (4.3), and the removal of more replicas than
//!   needed. All files have the same number of replicas.
//! * Directories and their snapshots (3.4), renaming, access control, and the recovery of deleted files (4.4).
//! * Removing clients: the master keeps the number and the result of the last creation or snapshot of each.

pub mod bugs;
pub mod chunkserver;
pub mod client;
mod locks;
pub mod master;
pub mod message;
pub mod protocol;
pub mod spec;
mod store;
