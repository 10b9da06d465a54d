//! The operations of clients and their results.

use crate::message::{Version, Versioned};
use crate::protocol::PutError;

/// An operation that a client calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Reads a key.
    Get {
        /// The key.
        key: String,
    },
    /// Sets the value of a key if the key has this version.
    Put {
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// The expected version.
        version: Version,
    },
    /// Sets the value of a key.
    Set {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// Appends to the value of a key.
    Append {
        /// The key.
        key: String,
        /// The text to append.
        value: String,
    },
    /// Sets the value of a key if it is `from`.
    Cas {
        /// The key.
        key: String,
        /// The expected value.
        from: Option<String>,
        /// The new value.
        value: String,
    },
}

/// The result that a clerk returns to its client. A clerk that does not know the result records none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Of a get.
    Found(Option<Versioned>),
    /// Of a put.
    Put(Result<(), PutError>),
    /// Of a set or an append.
    Done,
    /// Of a compare-and-set: whether the value was set.
    Swapped(bool),
    /// Of a write other than a put: it was not executed, because the shard is full or no group accepted it.
    NotDone,
}
