//! The outcome of a versioned put, given the answers to all its messages.
//!
//! As in the lab of 2025, a resend is a new request. If a put was executed and its answer lost, the resend is
//! refused, by the same group or by the one that has the shard by then. A clerk that has sent more than one
//! message cannot tell this from a put that was never executed, and reports *maybe*.

use crate::bugs::{Bug, Bugs};
use crate::message::{Gid, Rejection};

/// The reason why a put did not return `Ok`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PutError {
    /// Not installed, now or later: the key has another version.
    #[error("not installed: the key has another version")]
    Version,
    /// Not installed, now or later: the key does not exist.
    #[error("not installed: the key does not exist")]
    NoKey,
    /// Not installed, now or later: the key's shard is full.
    #[error("not installed: the key's shard is full")]
    Full,
    /// Either installed by an earlier message or not at all; not later.
    #[error("maybe installed: the last message was refused, but an earlier one may have installed the value")]
    Maybe,
    /// Not installed: no group accepted the put in time.
    #[error("not installed: no group accepted the request in time")]
    NotDone,
    /// No answer in time. The value may be installed, or may be later.
    #[error("unknown: no answer in time; the value may be installed, or may be later")]
    Unknown,
}

/// A versioned put, from its first message to its outcome.
#[derive(Debug)]
pub struct PutCall {
    /// Whether a message may have been executed.
    doubt: bool,
    /// The group that got the last message.
    group: Gid,
    bugs: Bugs,
}

impl PutCall {
    /// Creates a put that has sent no message yet.
    pub fn new(bugs: Bugs) -> Self {
        PutCall { doubt: false, group: 0, bugs }
    }

    /// Records that the last message was not answered.
    pub fn unanswered(&mut self) {
        self.doubt = true;
    }

    /// Records that a message was sent to this group.
    pub fn sent_to(&mut self, gid: Gid) {
        if gid != self.group && self.bugs.has(Bug::CertainAfterSwitch) {
            self.doubt = false;
        }
        self.group = gid;
    }

    /// Returns the result for the client, given the answer to the last message.
    pub fn executed(&self, answer: Result<(), Rejection>) -> Result<(), PutError> {
        match answer {
            Ok(()) => Ok(()),
            // Keys are never deleted: a key that is missing now was missing when any earlier message arrived.
            Err(Rejection::NoKey) => Err(PutError::NoKey),
            // The version was right, so no earlier message was executed, and none will be after this one.
            Err(Rejection::Full) => Err(PutError::Full),
            Err(Rejection::Version | Rejection::Differs) if self.doubt => Err(PutError::Maybe),
            Err(Rejection::Version | Rejection::Differs) => Err(PutError::Version),
        }
    }

    /// Returns the error of a put that was given up without an answer.
    pub fn timeout_error(&self) -> PutError {
        let certain = !self.doubt || self.bugs.has(Bug::TimeoutMeansFailed);
        if certain { PutError::NotDone } else { PutError::Unknown }
    }
}
