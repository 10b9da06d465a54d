//! The operations of clients and their results.

use crate::message::{Action, Answer, Version, Versioned};
use crate::protocol::PutError;

/// An operation that a client calls.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of the clerk's methods")]
pub enum Op {
    /// Reads a key.
    Get { key: String },
    /// Sets the value of a key.
    Put { key: String, value: String },
    /// Appends to the value of a key.
    Append { key: String, value: String },
    /// Sets the value of a key if it is `from`.
    Cas { key: String, from: Option<String>, value: String },
    /// Sets the value of a key if the key has this version.
    PutAt { key: String, value: String, version: Version },
}

impl Op {
    /// Returns the operation to which a write belongs.
    pub fn write(key: &str, action: &Action) -> Op {
        let key = key.to_owned();
        match action.clone() {
            Action::Put(value) => Op::Put { key, value },
            Action::PutAt(value, version) => Op::PutAt { key, value, version },
            Action::Append(value) => Op::Append { key, value },
            Action::Cas(from, value) => Op::Cas { key, from, value },
        }
    }

    /// Returns the key of the operation.
    pub fn key(&self) -> &str {
        match self {
            Op::Get { key }
            | Op::Put { key, .. }
            | Op::Append { key, .. }
            | Op::Cas { key, .. }
            | Op::PutAt { key, .. } => key,
        }
    }
}

/// The result that a clerk returns to its client. A clerk that does not know the result records none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Of a get.
    Found(Option<Versioned>),
    /// Of a write that is executed once.
    Written(Answer),
    /// Of a versioned put.
    PutAt(Result<(), PutError>),
    /// Of a write that no leader accepted.
    NotDone,
}
