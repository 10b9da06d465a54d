//! Values with versions, as the key/value stores with conditional puts return them.

use serde::{Deserialize, Serialize};

/// The number of times that a key was written; 0 for a key that does not exist.
pub type Version = u64;

/// A value and its version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Versioned {
    /// The value.
    pub value: String,
    /// Its version, from 1.
    pub version: Version,
}

/// Why this copy of a Put was not installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Rejection {
    /// The key has another version (the lab's `ErrVersion`).
    Version,
    /// The key does not exist, and the Put requires a version above 0 (the lab's `ErrNoKey`).
    NoKey,
}
