//! The timing model: how much virtual time a running program takes.
//!
//! Computing takes no virtual time, and a system call of an executable takes [`CALL_TIME`].
//! Simulating that call costs the host about 30 times as much, so a program that never rests would
//! use up the run's CPU time before its first timer fires. Such a node is therefore *throttled*:
//!
//! | behaviour | rule |
//! | --- | --- |
//! | a node makes calls at a high rate | [`SUSTAINED_CALL_INTERVAL`] |
//! | a thread makes calls without waiting or I/O | [`POLLING_CALLS_PER_DOUBLING`] |
//! | a thread polls and finds nothing | [`EMPTY_CALLS_PER_DOUBLING`], [`FREE_POLLS`] |
//! | threads only wake each other | [`HANDOFFS_PER_DOUBLING`] |
//! | a thread only reads the clock | [`MAX_CLOCK_READ_TIME`] |
//!
//! Useful work is exempt while the node's [`WORK_ALLOWANCE_CALLS`] last. The allowance is finite
//! because an endless loop can look like useful work. A node that was throttled noticeably is
//! named in the result: see [`REPORTED_DELAY`].
//!
//! Every rule depends only on the run, never on the host. `traced/pace.rs` applies the rules, the
//! exceptions for language runtimes are in `quirks/`, and `process::Timing` switches either off.
//! Random stalls are no part of this model: they are decisions, which `shrink` can remove.

use std::time::Duration;

// Ordinary running.

/// The duration of a system call. It is charged at the end of the thread's time slice.
pub(super) const CALL_TIME: Duration = Duration::from_micros(1);
/// The longest time slice in calls. The seed draws the length of each slice.
pub(super) const MAX_SLICE_CALLS: u64 = 64;
/// The longest time slice in virtual time.
pub(super) const MAX_SLICE_TIME: Duration = Duration::from_micros(200);
/// The duration of a non-blocking poll. Without it, polling would stop the clock.
pub(super) const POLL_TIME: Duration = Duration::from_micros(10);
/// How late a sleep ends, unless the thread has set another slack. This is Linux's default.
pub(super) const TIMER_SLACK: Duration = Duration::from_micros(50);

// Reading the clock through the vDSO.

/// The duration of a thread's first read after a system call.
pub(super) const CLOCK_READ_TIME: Duration = Duration::from_nanos(25);
/// Each further read takes an eighth longer, up to about this. That ends calibration loops, which
/// double their work until it takes a microsecond.
pub(super) const REPEATED_CLOCK_READ_TIME: Duration = Duration::from_nanos(1500);
/// The number of reads after which a thread stops, and its next reads take twice as long.
pub(super) const CLOCK_READS_PER_STOP: u64 = 1000;
/// The duration of a read for a thread that does nothing else.
pub(super) const MAX_CLOCK_READ_TIME: Duration = Duration::from_nanos(6400);
/// How far reads may move a node's clock ahead of the world before the time slice ends.
pub(super) const MAX_CLOCK_LEAD: Duration = Duration::from_micros(20);

// Useful work.

/// The number of useful calls that a node can make without rest before they count as load.
pub(super) const WORK_ALLOWANCE_CALLS: u64 = 250_000;
/// The idle time that restores one call of the allowance.
pub(super) const REST_PER_WORK_CALL: Duration = Duration::from_micros(100);
/// The number of calls that a handoff costs from the allowance, since threads often compute between handoffs.
pub(super) const HANDOFF_COST_CALLS: u64 = 6;
/// The part of each idle period that does not count as rest, because schedulers sleep this briefly even while
/// they have work.
pub(super) const MIN_REST: Duration = Duration::from_micros(100);

// The rate limit of a node.

/// The sustained rate limit: on average, a node may make one call per interval.
pub(super) const SUSTAINED_CALL_INTERVAL: Duration = Duration::from_micros(40);
/// How far a node may be ahead of that rate.
pub(super) const BURST_CALLS: u64 = 25_000;
/// The number of calls that are refunded when a file is not found. A starting program looks for many files,
/// but that phase ends by itself.
pub(super) const MISSING_FILE_REFUND_CALLS: u64 = 8;
/// The refund for a write to a file: one call for itself, and one for background threads.
pub(super) const FILE_WRITE_REFUND_CALLS: u64 = 2;

// Polling and handoffs.

/// The number of a thread's calls without a wait or I/O after which they take twice as long.
pub(super) const POLLING_CALLS_PER_DOUBLING: u64 = 10_000;
/// The number of handoffs without rest or I/O after which they take twice as long. A handoff is a
/// wait that another thread of the node ends.
pub(super) const HANDOFFS_PER_DOUBLING: u64 = 128;
/// The limit of both rules, which makes a call take about 2 ms.
pub(super) const MAX_DOUBLINGS: u64 = 11;
/// Up to this many doublings, a handoff is about as fast as on Linux. Further ones also slow the
/// node's other calls, or else the running thread would take over the work of those that wake up.
pub(super) const FREE_HANDOFF_DOUBLINGS: u64 = 2;
/// The idle time that cancels one counted handoff.
pub(super) const REST_PER_HANDOFF: Duration = Duration::from_micros(20);
/// The size from which a transfer counts as I/O, and not as a notification.
pub(super) const MIN_IO_BYTES: i64 = 512;
/// The number of consecutive calls that find nothing after which they take twice as long.
pub(super) const EMPTY_CALLS_PER_DOUBLING: u64 = 4;
pub(super) const MAX_EMPTY_CALL_DOUBLINGS: u64 = 6;
/// The number of consecutive non-blocking calls of `poll` or `select` that take [`POLL_TIME`].
/// After that, every second one doubles the time.
pub(super) const FREE_POLLS: u32 = 200;
pub(super) const MAX_POLL_DOUBLINGS: u32 = 7;
/// The longest time between two polls that are consecutive.
pub(super) const MAX_POLL_GAP: Duration = Duration::from_micros(100);

// Loops without system calls.

/// Each pause of a spinning thread is as long as its earlier pauses together, within these limits.
pub(super) const MIN_SPIN_PAUSE: Duration = Duration::from_micros(16);
pub(super) const MAX_SPIN_PAUSE: Duration = Duration::from_millis(4);
/// The number of pauses after which a parked thread runs again, even if no other thread has run.
pub(super) const MAX_PARKED_PAUSES: u32 = 64;
/// The number of rounds between the pauses of a loop that counts.
pub(super) const ROUNDS_PER_PAUSE: u32 = 64;

// Reporting.

/// A node is reported once throttling has delayed it by this much within one [`REPORT_WINDOW`].
pub(super) const REPORTED_DELAY: Duration = Duration::from_millis(20);
pub(super) const REPORT_WINDOW: Duration = Duration::from_millis(200);

/// Converts a parameter to the unit of the world's clock.
#[inline]
pub(super) const fn nanos(time: Duration) -> u64 {
    time.as_nanos() as u64
}
