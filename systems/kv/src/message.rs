//! Messages between clerk and server.
//!
//! A reply says only what the server knows. The lab's `ErrMaybe` is not among the replies: only the clerk
//! knows whether a reply belongs to a resend (see [`PutCall`](crate::protocol::PutCall)).

use serde::{Deserialize, Serialize};

pub use stormglass_base::versioned::{Rejection, Version, Versioned};

/// The identity of one message. A resend is a new message with its own number.
///
/// The lab's server keeps nothing about its clients, which is enough on a network that never delivers a
/// request twice. On one that does, the second copy of an installed Put would get the reply
/// `Rejection::Version`. If this reply overtook the first, the clerk would report the installed Put as
/// certainly not installed. So the server remembers the last message of each clerk and ignores copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transmission {
    /// The random id of the clerk.
    pub clerk: u64,
    /// The number of the message among those of the clerk, from 1.
    pub number: u64,
    /// Whether an earlier message asked for the same operation. Only a planted bug reads it.
    pub resend: bool,
}

/// A request to read a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
}

/// The reply to a [`Get`]; `None` is the lab's `ErrNoKey`.
pub type GetReply = Option<Versioned>;

/// A request to install a value if the key has the given version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The value to install.
    pub value: String,
    /// The version that the key must have; 0: the key must not exist. The new value gets the next version.
    pub version: Version,
    /// The identity of this message.
    pub by: Transmission,
}

/// The reply to a [`Put`].
pub type PutReply = Result<(), Rejection>;

/// A request of any type, as the server queues it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// See [`Get`].
    Get(Get),
    /// See [`Put`].
    Put(Put),
}

/// The reply to a [`Command`], in the variant of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// See [`GetReply`].
    Get(GetReply),
    /// See [`PutReply`].
    Put(PutReply),
}
