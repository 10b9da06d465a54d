//! The algorithm as pure functions. The time, where it matters, is an argument, in the clock of the caller.

mod buffer;
mod lease;
mod master;
mod metadata;
mod record;
mod replica;
mod replicas;
mod replication;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use buffer::Buffer;
pub use lease::Leases;
pub use master::{Lease, Master, Settings, Subject};
pub use metadata::{Chunk, File, LogRecord, Metadata, Place};
pub use record::{HEADER, Record, decode, encode};
pub use replica::{Replica, Span};
pub use replicas::{ReplicaRecord, Replicas};
pub use replication::Copy;

/// The time between two heartbeats.
pub const HEARTBEAT: Duration = Duration::from_millis(500);

/// The silence after which the master takes a chunkserver for failed.
pub const SILENCE: Duration = Duration::from_secs(3);

/// How many chunks are copied at once, so that clients can go on.
const COPIES: usize = 2;

/// Returns after which time the master takes a lease for ended that lasts for `lease` at the primary. It is right if one clock is
/// a tenth too slow and the other a tenth too fast.
pub fn lease_limit(lease: Duration) -> Duration {
    lease * 5 / 4
}
