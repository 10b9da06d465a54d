//! The clerk's part of the protocol: what a reply to a Put says about its effect.
//!
//! A clerk repeats a request until it receives a reply. `Rejection::Version` in reply to the first message is
//! definite. In reply to a resend it is not: an earlier message may have been installed and so have caused
//! the rejection. The clerk then returns [`PutError::Maybe`]. This is a statement about the past only: the
//! key has moved to a higher version, so no copy that is still in the network can be installed after the
//! call.
//!
//! A message counts as sent even if the network reported it as refused: the network may have delivered a copy
//! of it.

use crate::bugs::{self, Bugs};
use crate::message::{PutReply, Rejection};

/// Why a Put did not return `Ok`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PutError {
    /// Not installed, now or later: the key has another version (`ErrVersion`).
    #[error("not installed: the key has another version")]
    Version,
    /// Not installed, now or later: the key does not exist (`ErrNoKey`).
    #[error("not installed: the key does not exist")]
    NoKey,
    /// Installed by an earlier message or not at all, and not later (`ErrMaybe`).
    #[error("maybe installed: a resend was refused, but an earlier message may have been installed")]
    Maybe,
    /// No reply within the time limit. The Put may have been installed, or may be later.
    #[error("unknown: no reply in time, so it may have been installed or may be later")]
    Unknown,
}

impl PutError {
    /// Returns whether the error promises that the Put was not and will not be installed.
    pub fn is_definite(self) -> bool {
        matches!(self, PutError::Version | PutError::NoKey)
    }
}

/// One Put from its first message to its result.
#[derive(Debug)]
pub struct PutCall {
    messages: u64,
    bugs: Bugs,
}

impl PutCall {
    /// Starts a call.
    pub fn new(bugs: Bugs) -> Self {
        PutCall { messages: 0, bugs }
    }

    /// Counts a message that is about to be sent. Returns whether it is a resend.
    pub fn send(&mut self) -> bool {
        self.messages += 1;
        self.messages > 1
    }

    /// Returns the result of the call, given the reply to its last message.
    pub fn answered(&self, reply: PutReply) -> Result<(), PutError> {
        match reply {
            Ok(()) => Ok(()),
            // Keys are never removed: if the key does not exist now, it did not when an earlier message
            // arrived.
            Err(Rejection::NoKey) => Err(PutError::NoKey),
            Err(Rejection::Version) if self.messages == 1 => Err(PutError::Version),
            Err(Rejection::Version) => bugs::rejected_resend(self.bugs).unwrap_or(Err(PutError::Maybe)),
        }
    }
}
