//! What proves to a user that the server cannot be trusted.

use serde::{Deserialize, Serialize};
use stormglass_signature::Digest;

use crate::message::Version;

/// Why a user no longer trusts the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Alarm {
    /// It conceals what the user itself has done.
    #[error("it does not show the last operation of this user")]
    OwnVersion,
    /// It tells different users different things.
    #[error("it has told two histories: {0} and {1} are not in the same one")]
    Fork(String, String),
    /// It shows something that the user has not signed, or must not do.
    #[error("it shows something as an operation of user {0} that is none")]
    Forged(u32),
    /// It has lost a block, or returned another one.
    #[error("it does not have the right content of block {0}")]
    Block(Digest),
    /// It has ordered an operation, and does not accept it.
    #[error("it does not accept an operation that it has ordered")]
    Refused,
}

impl Alarm {
    /// Reports two operations that cannot be in one history.
    pub(super) fn fork(one: &Version, other: &Version) -> Alarm {
        Alarm::Fork(one.to_string(), other.to_string())
    }
}
