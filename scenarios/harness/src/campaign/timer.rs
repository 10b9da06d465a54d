//! Measures all the real time and CPU time of a command, whichever pools make its runs.

use std::ops::Add;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use stormglass_sim::guard::processor_time_of_children;

use crate::support::Stopwatch;
use crate::support::os::cpu_time;

/// The CPU time of the completed runs of all pools, in microseconds.
static RUN_MICROS: AtomicU64 = AtomicU64::new(0);

/// Adds the CPU time of a run to all timers.
pub(super) fn count_run(seconds: f64) {
    RUN_MICROS.fetch_add((seconds * 1e6) as u64, Relaxed);
}

fn time_of_runs() -> Duration {
    Duration::from_micros(RUN_MICROS.load(Relaxed))
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TimeSpent {
    pub(crate) real: Duration,
    pub(crate) cpu: Duration,
}

impl TimeSpent {
    pub(super) fn saturating_sub(self, other: Self) -> Self {
        Self { real: self.real.saturating_sub(other.real), cpu: self.cpu.saturating_sub(other.cpu) }
    }
}

impl Add for TimeSpent {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { real: self.real + other.real, cpu: self.cpu + other.cpu }
    }
}

/// A running clock for this process and its workers. It starts at `earlier`, and the `_before` fields hold the CPU
/// counters at that moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    earlier: TimeSpent,
    began: Stopwatch,
    own_before: Duration,
    runs_before: Duration,
    children_before: Duration,
}

impl Default for Timer {
    fn default() -> Timer {
        Timer::start()
    }
}

impl Timer {
    pub(crate) fn start() -> Timer {
        Timer::start_at(TimeSpent::default())
    }

    pub(crate) fn start_at(earlier: TimeSpent) -> Timer {
        Timer {
            earlier,
            began: Stopwatch::start(),
            own_before: cpu_time(),
            runs_before: time_of_runs(),
            children_before: processor_time_of_children(),
        }
    }

    pub(crate) fn read(&self) -> TimeSpent {
        let own = cpu_time().saturating_sub(self.own_before);
        let runs = time_of_runs().saturating_sub(self.runs_before);
        // The kernel's figure includes the start of each worker, but only once that worker has ended.
        let children = processor_time_of_children().saturating_sub(self.children_before);
        self.earlier + TimeSpent { real: self.began.elapsed(), cpu: own + runs.max(children) }
    }
}
