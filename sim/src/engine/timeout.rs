//! Enforces the limit on CPU time for runs of native nodes. For executables, `linux/traced/meter.rs` does that.

use std::cell::Cell;
use std::time::Duration;

use super::WorldState;
use crate::linux::fork::processor_time;

/// The number of events before the timeout is first checked. Checks are spaced out because
/// each needs a system call.
const FIRST_INTERVAL: u64 = 64;
/// The interval between checks doubles until it reaches this many events.
const LONGEST_INTERVAL: u64 = 8192;

pub(crate) struct Timeout {
    /// The main loop calls `check_limits` once the event count exceeds this value.
    pub(crate) next_check: Cell<u64>,
    /// The process's CPU time when this run first read it. The run's usage is measured from here.
    began: Cell<Option<Duration>>,
}

impl Timeout {
    pub(crate) const fn new() -> Timeout {
        Timeout { next_check: Cell::new(0), began: Cell::new(None) }
    }
}

impl WorldState {
    /// Returns whether the run has exceeded `max_events` or its timeout. If not, advances `next_check`.
    #[cold]
    pub(crate) fn check_limits(&self, max_events: u64) -> bool {
        let is_over =
            self.events > max_events || self.events > FIRST_INTERVAL && self.expired_timeout().is_some();
        if !is_over {
            let interval = self.events.clamp(FIRST_INTERVAL, LONGEST_INTERVAL);
            self.timeout.next_check.set(max_events.min(self.events + interval));
        }
        is_over
    }

    /// Returns the timeout (in CPU time) if the run has exceeded it, and `None` otherwise.
    pub(crate) fn expired_timeout(&self) -> Option<Duration> {
        // Linked processes run in a fork, where only the campaign's longer limit on real time applies, unless one never rests.
        let applies = self.executables.report.usage.is_empty()
            && (!crate::guard::is_fork() || self.stalls.has_spinning_thread);
        let limit = self.executables.time_limit.filter(|_| applies)?;
        let now = processor_time();
        let began = self.timeout.began.get().unwrap_or(now);
        self.timeout.began.set(Some(began));
        (now.saturating_sub(began) > limit).then_some(limit)
    }
}
