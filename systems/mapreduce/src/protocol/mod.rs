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

use crate::message::{Input, Split};

/// Small files are combined up to this size, at which the fixed cost of a task no longer matters.
const COMBINED_BYTES: u64 = 4 << 20;

/// The maximum number of files in a task, whose paths must fit into one message.
const COMBINED_FILES: u32 = 1000;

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

/// Divides the input of a job like [`splits`], and combines consecutive small files into one split of at most
/// `size` bytes. So that workers can share a small job, it also has at most one of `shares` parts of the input.
///
/// An unfinished job is resumed only with the splits that it began with, so their choice must not change.
pub fn combined_splits(inputs: &[Input], size: u64, shares: u64) -> Vec<Split> {
    let total: u64 = inputs.iter().map(|file| file.length).sum();
    let limit = size.min(COMBINED_BYTES).min(total / shares.max(1));
    let mut all: Vec<Split> = Vec::new();
    for (input, file) in (0..).zip(inputs) {
        match all.last_mut() {
            // The last piece of a divided file has an offset, and takes no other files.
            Some(last)
                if last.offset == 0
                    && last.length + file.length <= limit
                    && input - last.input < COMBINED_FILES =>
            {
                last.length += file.length;
            }
            _ => {
                all.extend(splits(file.length, size).map(|(offset, length)| Split { input, offset, length }))
            }
        }
    }
    all
}
