//! Measures how long a worker has taken, without the time in which the host did not let it run.

use std::time::Duration;

use stormglass_sim::guard::{HostState, HostUsage};

/// The number of times that the host is asked before a limit is reached. Most runs end before the first.
const SAMPLES: u32 = 20;

/// Processes count as blocked only if they have used less than this fraction of a period. Otherwise they may just
/// have been seen while one was waking another.
const BLOCKED_SHARE: u32 = 20;

/// A clock that counts the time in which a worker and its descendants compute or are blocked.
#[derive(Default)]
pub(super) struct WorkerClock {
    counted: Duration,
    /// The real time since the latest sample.
    unsampled: Duration,
    latest: Option<HostUsage>,
}

impl WorkerClock {
    /// Adds real time, and returns whether the worker has exceeded `limit`. If `sample` returns `None`, as it does on
    /// other systems than Linux, all real time counts.
    pub(super) fn advance(
        &mut self,
        passed: Duration,
        limit: Duration,
        sample: impl FnOnce() -> Option<HostUsage>,
    ) -> bool {
        self.unsampled += passed;
        if self.unsampled >= limit / SAMPLES {
            let period = std::mem::take(&mut self.unsampled);
            let usage = sample();
            let used = usage
                .zip(self.latest)
                .map_or(Duration::ZERO, |(now, before)| now.cpu.saturating_sub(before.cpu));
            let is_blocked =
                usage.is_none_or(|now| now.state <= HostState::Traced && used < period / BLOCKED_SHARE);
            self.counted += if is_blocked { period } else { used.min(period) };
            self.latest = usage;
        }
        self.counted > limit
    }

    /// Returns the time so far. All of that since the latest sample counts.
    pub(super) fn elapsed(&self) -> Duration {
        self.counted + self.unsampled
    }

    /// Returns whether a signal had stopped one of the processes at the latest sample.
    pub(super) fn is_stopped(&self) -> bool {
        self.latest.is_some_and(|usage| usage.state == HostState::Stopped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the seconds until a worker that gets this much of a core exceeds a limit of ten seconds.
    fn seconds_until_hang(state: HostState, percent: u32) -> Option<u32> {
        let mut clock = WorkerClock::default();
        (1..10_000).find(|seconds| {
            clock.advance(SECOND, 10 * SECOND, || {
                Some(HostUsage { state, cpu: SECOND * *seconds * percent / 100 })
            })
        })
    }

    #[test]
    fn a_worker_hangs_only_by_computing_or_by_blocking() {
        assert_eq!(seconds_until_hang(HostState::Asleep, 0), Some(11));
        assert_eq!(seconds_until_hang(HostState::Runnable, 100), Some(12));
        assert_eq!(seconds_until_hang(HostState::Runnable, 10), Some(102));
        assert_eq!(seconds_until_hang(HostState::Asleep, 10), Some(92));
        assert_eq!(seconds_until_hang(HostState::Runnable, 0), None);
        assert_eq!(seconds_until_hang(HostState::Stopped, 0), None);
    }

    #[test]
    fn without_samples_all_time_counts() {
        let mut clock = WorkerClock::default();
        assert!(!clock.advance(SECOND, SECOND, || None));
        assert!(clock.advance(SECOND, SECOND, || None));
    }
}
