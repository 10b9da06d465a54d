//! Measures the CPU time of a thread or fork, to tell a busy machine from code that hangs.
#![expect(unsafe_code, reason = "reads a clock of the operating system")]

use std::path::PathBuf;
use std::time::Duration;

use libc::clockid_t;

use super::usage;

/// How code outside of the simulator exceeded its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excess {
    Computes,
    /// The thread or fork uses no CPU time, and is not waiting for a CPU or the disk.
    IsBlocked,
}

#[derive(Debug)]
pub(super) struct Meter {
    clock: clockid_t,
    /// The folder of the process or thread in `/proc`, if it could be found.
    folder: Option<PathBuf>,
    limit: Duration,
    last: Duration,
    /// The CPU time used since the last reset.
    computed: Duration,
    /// The real time since a thread last computed, was runnable or waited for the disk.
    idle: Duration,
}

impl Meter {
    pub(super) fn new(clock: clockid_t, folder: Option<PathBuf>, limit: Duration) -> Meter {
        let zero = Duration::ZERO;
        Meter { clock, folder, limit, last: zero, computed: zero, idle: zero }
    }

    /// Measures after an interval. Returns whether the limit is exceeded.
    pub(super) fn measure(&mut self, interval: Duration) -> Option<Excess> {
        let now = self.cpu_time();
        let used = now.saturating_sub(self.last);
        self.last = now;
        self.computed += used;
        let is_busy = used > interval / 100 || !self.is_asleep();
        self.idle = if is_busy { Duration::ZERO } else { self.idle + interval };
        match () {
            () if self.idle >= self.limit => Some(Excess::IsBlocked),
            () if self.computed >= self.limit => Some(Excess::Computes),
            () => None,
        }
    }

    pub(super) fn cpu_time(&self) -> Duration {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: a valid pointer. If the clock is gone, the time stays zero.
        unsafe { libc::clock_gettime(self.clock, &raw mut time) };
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    }

    /// Returns whether no thread is runnable, stopped or waiting for the disk, as they would be on a busy host.
    pub(super) fn is_asleep(&self) -> bool {
        self.folder.as_deref().is_none_or(usage::is_asleep)
    }

    /// Restarts the measurement, because the code has made progress.
    pub(super) fn reset(&mut self) {
        (self.computed, self.idle) = (Duration::ZERO, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a thread outside of worlds")]
    fn only_code_that_does_not_want_to_run_is_blocked() {
        let limit = Duration::from_secs(1);
        // The clock does not exist, so no time is used, as on a machine too busy to run the code.
        let measure = |folder: PathBuf| Meter::new(i32::MAX, Some(folder), limit).measure(limit);
        assert_eq!(measure("/proc/self".into()), None, "this thread runs");
        let (ends, ended) = std::sync::mpsc::channel::<()>();
        let (begins, begun) = std::sync::mpsc::channel();
        let blocked = std::thread::spawn(move || {
            begins.send(crate::linux::host_proc::folder_of_this_thread().unwrap()).unwrap();
            ended.recv()
        });
        let thread = begun.recv().unwrap();
        while measure(thread.clone()).is_none() {
            std::thread::yield_now();
        }
        drop(ends);
        assert!(blocked.join().unwrap().is_err());
    }
}
