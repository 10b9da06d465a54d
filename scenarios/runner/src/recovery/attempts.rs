//! Counts the successes and failures of one server, client or key, to decide whether it works after the faults.

use std::ops::Range;
use std::time::Duration;

use crate::outcome::{ErrorSource, Operations, RequestClass};

/// The number of failed attempts from which something counts as down. Fewer may all fail by chance.
pub(super) const MIN_TRIES: u64 = 3;

/// How an operation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpEnding {
    /// The system has answered.
    Answered,
    /// The system has answered that the write changed nothing, as it does for a failed compare-and-set.
    Declined,
    /// It has certainly had no effect.
    Failed,
    /// It may take effect, now or later.
    Unknown,
}

impl OpEnding {
    /// Increments the counter for this ending in `outcomes`.
    pub fn count_in(self, outcomes: &mut Operations) {
        match self {
            Self::Answered | Self::Declined => outcomes.ok += 1,
            Self::Failed => outcomes.failed += 1,
            Self::Unknown => outcomes.unknown += 1,
        }
    }

    /// Returns whether the system has answered.
    pub fn is_answer(self) -> bool {
        matches!(self, Self::Answered | Self::Declined)
    }
}

/// What an operation does to the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataAccess {
    /// It changes nothing.
    Read,
    /// It writes these keys. There are none if the workload has a single object.
    Write(Vec<String>),
}

/// An operation that has ended, or one request of it.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The name of the operation.
    pub name: String,
    /// Whether it reads or writes.
    pub access: DataAccess,
    /// The length of the large value that it writes, or else 0.
    pub large_bytes: usize,
    /// The times of its call and its end.
    pub during: Range<Duration>,
    /// How it has ended.
    pub ending: OpEnding,
    /// Why it has no answer, if the front end knows.
    pub error: Option<String>,
    /// Whether `error` is the program's or the simulator's.
    pub error_source: ErrorSource,
}

impl Attempt {
    /// Returns the class of its request.
    pub fn class(&self) -> RequestClass {
        self.access.class(self.name.clone(), self.large_bytes)
    }
}

impl DataAccess {
    pub(crate) fn class(&self, name: String, large_bytes: usize) -> RequestClass {
        match self {
            Self::Read => RequestClass::Read(name),
            Self::Write(_) if large_bytes >= RequestClass::HUGE => RequestClass::HugeValue,
            Self::Write(_) if large_bytes > 0 => RequestClass::LargeValue,
            Self::Write(keys) if keys.len() > 1 => RequestClass::WideWrite(name),
            Self::Write(_) => RequestClass::Write(name),
        }
    }
}

/// The successes and failures of one server, client or key.
#[derive(Debug, Default)]
pub(super) struct AttemptCounts {
    pub(super) successes: u64,
    pub(super) has_failed_last: bool,
    pub(super) last_error: Option<String>,
    /// Whether an attempt has succeeded that began after the recovery.
    pub(super) has_recovered: bool,
    /// The number of attempts that began after the recovery.
    pub(super) tries: u64,
    /// The number of those attempts that failed or had an unknown outcome. A declined compare-and-set does not count.
    pub(super) failures: u64,
    /// The clients that failed to write this key after the recovery, with one entry per failure. Failures during an
    /// outage of the whole system are removed when that ends.
    pub(super) failed_clients: Vec<String>,
    /// Whether this key may work despite its failures: no client has failed on it twice, and the workload could not
    /// generate another write to find out. Its outage is then only a warning.
    pub(super) is_unconfirmed: bool,
}

impl AttemptCounts {
    pub(super) const NONE: &Self = &Self {
        successes: 0,
        has_failed_last: false,
        last_error: None,
        has_recovered: false,
        tries: 0,
        failures: 0,
        failed_clients: Vec::new(),
        is_unconfirmed: false,
    };

    /// Counts an attempt with this ending. It shows the recovery only if it began at `recovered_from` or later.
    pub(super) fn add(&mut self, attempt: &Attempt, ending: OpEnding, recovered_from: Option<Duration>) {
        let is_after_recovery = recovered_from.is_some_and(|from| attempt.during.start >= from);
        self.tries += u64::from(is_after_recovery);
        self.is_unconfirmed = false;
        match ending {
            OpEnding::Answered => {
                self.successes += 1;
                self.has_failed_last = false;
                self.has_recovered |= is_after_recovery;
            }
            // The state of the data explains it, so it shows neither that writes work nor that they do not.
            OpEnding::Declined => {}
            OpEnding::Failed | OpEnding::Unknown => {
                self.has_failed_last = true;
                if is_after_recovery {
                    self.failures += 1;
                    self.last_error.clone_from(&attempt.error);
                }
            }
        }
    }

    pub(super) fn forget_recovery(&mut self) {
        self.has_recovered = false;
        self.tries = 0;
        self.failures = 0;
        self.failed_clients.clear();
    }

    /// Returns whether any attempt has succeeded or failed.
    pub(super) fn has_result(&self) -> bool {
        self.successes > 0 || self.has_failed_last
    }

    /// Returns whether its latest attempt has succeeded.
    pub(super) fn works(&self) -> bool {
        self.successes > 0 && !self.has_failed_last
    }

    /// Returns whether it has failed since the recovery, and has not succeeded.
    pub(super) fn is_suspect(&self) -> bool {
        self.failures > 0 && !self.has_recovered
    }

    pub(super) fn is_down(&self) -> bool {
        self.failures >= MIN_TRIES && !self.has_recovered
    }
}
