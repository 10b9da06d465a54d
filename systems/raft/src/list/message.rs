//! Requests of the clients of the list.

use serde::{Deserialize, Serialize};
use stormglass_base::rsm::WriteId;

/// Appends a value, exactly once even if the request arrives several times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// Session and sequence number of the operation. A resend has the same.
    pub by: WriteId,
    /// The value to append.
    pub value: String,
}

/// Reads the whole list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// Whether the leader may answer under its lease instead of asking a quorum.
    pub lease: bool,
}
