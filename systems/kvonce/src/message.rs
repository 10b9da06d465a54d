//! Messages between clerk and server. Every reply is a string; a missing key has the value "".

use std::fmt;

use serde::{Deserialize, Serialize};

/// The identity of an operation. All its resends have the same clerk and sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    /// The random id of the clerk.
    pub clerk: u64,
    /// The number of the operation among those of the clerk, from 1. A clerk has one at a time, so a request
    /// with number `n` also shows that the clerk received the replies to all operations before.
    pub sequence: u64,
    /// Whether an earlier message asked for the same operation. Only a planted bug reads it.
    pub resend: bool,
}

/// A request to read a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
    /// The identity of the operation.
    pub by: RequestId,
}

/// A request to set a key. The reply is "".
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: String,
    /// Its new value.
    pub value: String,
    /// The identity of the operation.
    pub by: RequestId,
}

/// A request to append to the value of a key. The reply is the value before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The key.
    pub key: String,
    /// The text to append.
    pub value: String,
    /// The identity of the operation.
    pub by: RequestId,
}

/// A request of any type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// See [`Get`].
    Get(Get),
    /// See [`Put`].
    Put(Put),
    /// See [`Append`].
    Append(Append),
}

/// The command in the words of a violation: "the Append of "v" to `k`".
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Get(get) => write!(f, "the Get of `{}`", get.key),
            Command::Put(put) => write!(f, "the Put of {:?} to `{}`", put.value, put.key),
            Command::Append(append) => write!(f, "the Append of {:?} to `{}`", append.value, append.key),
        }
    }
}

impl Command {
    /// Returns the identity of the operation.
    pub fn by(&self) -> RequestId {
        match self {
            Command::Get(get) => get.by,
            Command::Put(put) => put.by,
            Command::Append(append) => append.by,
        }
    }

    /// Returns the key of the operation.
    pub fn key(&self) -> &str {
        match self {
            Command::Get(get) => &get.key,
            Command::Put(put) => &put.key,
            Command::Append(append) => &append.key,
        }
    }
}
