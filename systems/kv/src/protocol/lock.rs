//! A lock built on Get and Put: the next step of Acquire and Release, given the result of the last one.
//!
//! The lock's key holds the id of its holder, or "" while the lock is free. Each Acquire draws its own id. So
//! a key with this id has one meaning: a Put of this Acquire was installed. There is no lease: a holder that
//! dies keeps the lock.

use super::PutError;
use crate::bugs::{self, Bug, Bugs};
use crate::message::{Version, Versioned};

/// The value of a free lock.
pub const FREE: &str = "";

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Get the key.
    Look,
    /// Wait, then get the key: another client holds the lock.
    Wait,
    /// Put `value` at `version`.
    Put {
        /// The value.
        value: String,
        /// The version that was read.
        version: Version,
    },
    /// Return: the operation is complete.
    Done,
}

/// One Acquire in progress. Its first step is [`Next::Look`].
#[derive(Debug)]
pub struct Acquire {
    id: String,
    bugs: Bugs,
}

impl Acquire {
    /// Starts an Acquire under an id that no other Acquire uses.
    pub fn new(id: String, bugs: Bugs) -> Self {
        Acquire { id, bugs }
    }

    /// Returns the next step after a Get.
    pub fn saw(&self, found: Option<&Versioned>) -> Next {
        let (value, version) = found.map_or((FREE, 0), |found| (found.value.as_str(), found.version));
        if value == self.id {
            Next::Done
        } else if value == FREE {
            Next::Put { value: self.id.clone(), version }
        } else {
            Next::Wait
        }
    }

    /// Returns the next step after a Put. `fresh` draws an id, which only a planted bug needs.
    pub fn tried(&mut self, outcome: Result<(), PutError>, fresh: impl FnOnce() -> String) -> Next {
        match outcome {
            Ok(()) => Next::Done,
            Err(PutError::Version | PutError::NoKey) => Next::Look,
            Err(PutError::Maybe | PutError::Unknown) => {
                bugs::uncertain_acquire(self.bugs, &mut self.id, fresh).unwrap_or(Next::Look)
            }
        }
    }

    /// Returns the id under which the lock is held.
    pub fn into_id(self) -> String {
        self.id
    }
}

/// One Release in progress. Its first step is [`Next::Look`].
#[derive(Debug)]
pub struct Release {
    id: String,
    bugs: Bugs,
}

impl Release {
    /// Starts the Release of a lock that is held under this id.
    pub fn new(id: String, bugs: Bugs) -> Self {
        Release { id, bugs }
    }

    /// Returns the next step after a Get.
    pub fn saw(&self, found: Option<&Versioned>) -> Next {
        match found {
            Some(found) if found.value == self.id || self.bugs.has(Bug::ReleaseWithoutLooking) => {
                Next::Put { value: FREE.to_owned(), version: found.version }
            }
            // An earlier Put of this Release freed the lock.
            _ => Next::Done,
        }
    }

    /// Returns the next step after a Put. After any error, the next Get shows whether the lock is free.
    pub fn tried(&self, outcome: Result<(), PutError>) -> Next {
        if outcome.is_ok() { Next::Done } else { Next::Look }
    }
}
