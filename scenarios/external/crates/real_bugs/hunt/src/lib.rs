//! Workloads for published stores and consensus libraries. `tests/search.rs` looks for faults, `tests/faults/` keeps those found.

pub mod consensus;
pub mod stores;

use std::time::Duration;

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Returns a random number. In a world it comes from the seed.
pub fn below(limit: u64) -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0) % limit
}

pub fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
