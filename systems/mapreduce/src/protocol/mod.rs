//! The algorithm as pure functions: no I/O, no clock, no `async`.
//!
//! [`Coordinator`] is the master of §3. Its state is determined by its [`LogRecord`]s, so a checkpoint
//! consists of these records. A map task reads its split with [`Lines`], and combines, partitions and sorts
//! its output in a [`PairBuffer`] (§4.1 to §4.3). [`Merge`] merges sorted runs.

mod changes;
mod coordinator;
mod fetch_failures;
mod job;
mod lines;
mod pair_buffer;
mod record;
mod requests;
mod run;
mod task_table;

#[cfg(test)]
mod coordinator_tests;
#[cfg(test)]
mod tests;

pub use coordinator::Coordinator;
pub use job::{Backups, Effects, Job, Memory, Now, Policy, Progress};
pub use lines::{LINE_MAX, Lines, TooLong};
pub use pair_buffer::{PairBuffer, Sorted};
pub use record::LogRecord;
pub use run::{Cursor, Damaged, Merge, encode};

use stormglass_base::fnv::fnv32;

/// Returns the hash that assigns a key to a reduce task: FNV-1a without the top bit, as in the labs.
pub fn hash(key: &[u8]) -> u32 {
    fnv32(key) & 0x7fff_ffff
}

/// Divides a file of `length` bytes into splits of about `size` bytes (at least 1). Returns the offset and
/// length of each. An empty file has none.
pub fn splits(length: u64, size: u64) -> impl Iterator<Item = (u64, u64)> {
    let size = size.max(1);
    // A rest of up to a tenth of a split is added to the last one, since a task of its own would cost more.
    let count = if length == 0 { 0 } else { (length - length.min(size / 10)).div_ceil(size).max(1) };
    (0..count).map(move |n| (n * size, if n + 1 == count { length - n * size } else { size }))
}
