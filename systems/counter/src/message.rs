//! The message from client to server. The reply is the count after it.

use serde::{Deserialize, Serialize};

/// Adds 1 to the count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Add;
