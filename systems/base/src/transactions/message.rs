//! The steps of a transaction, and its outcome.

use serde::{Deserialize, Serialize};

/// One step of a transaction. Each key has a list of numbers, which is empty at first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Reads a list.
    Read {
        /// The key.
        key: String,
    },
    /// Appends a number to a list.
    Append {
        /// The key.
        key: String,
        /// The number.
        value: i64,
    },
}

impl Op {
    /// Returns the key.
    pub fn key(&self) -> &str {
        match self {
            Op::Read { key } | Op::Append { key, .. } => key,
        }
    }

    /// Returns whether it changes the list.
    pub fn writes(&self) -> bool {
        matches!(self, Op::Append { .. })
    }
}

/// What became of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// All steps were executed.
    Committed {
        /// The lists that it read, in order. `None`: the coordinator has restarted since, and lost them.
        reads: Option<Vec<Vec<i64>>>,
    },
    /// No step had an effect.
    Aborted,
}
