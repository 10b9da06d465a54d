//! Why a fork has no result.

use std::io;
use std::time::Duration;

/// The reason why a fork has no result.
#[derive(Debug, thiserror::Error)]
pub enum ForkError {
    /// The fork cannot be created.
    #[error("cannot create a process for a world: {0}")]
    Io(#[from] io::Error),
    /// The fork ended before it returned, for example by a panic or a signal.
    #[error("the process of the world ended early ({0})")]
    Ended(String),
    /// A linked process ran for this long without blocking. The string says which process, and
    /// where it was started. If the duration is zero, a native node has instead blocked the world's
    /// thread, and the string says where.
    #[error("{}", hangs(.0, *.1))]
    Hangs(String, Duration),
}

impl ForkError {
    /// Returns the signal that ended the fork, if one did.
    pub fn signal(&self) -> Option<i32> {
        let ForkError::Ended(how) = self else { return None };
        how.strip_prefix(ForkError::SIGNAL)?.parse().ok()
    }

    /// What stands before the number of a signal in [`Ended`](ForkError::Ended). A variant for it would break users' matches.
    pub(crate) const SIGNAL: &str = "signal ";
}

fn hangs(step: &str, time: Duration) -> String {
    if time.is_zero() {
        return step.to_owned();
    }
    format!(
        "{step} has run for {time:?} without waiting for anything: it computes, spins, or waits for a lock in C code"
    )
}
