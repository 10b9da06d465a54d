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
/// The maximum number of system calls in a time slice. Each slice's length is drawn at random.
pub(super) const MAX_SLICE_CALLS: u64 = 64;
/// The longest time slice in virtual time.
pub(super) const MAX_SLICE_TIME: Duration = Duration::from_micros(200);
/// The duration of a non-blocking poll. If it were zero, a polling loop would keep virtual time
/// from advancing.
pub(super) const POLL_TIME: Duration = Duration::from_micros(10);
/// The default timer slack, as on Linux: a sleep ends this much later than requested.
pub(super) const TIMER_SLACK: Duration = Duration::from_micros(50);

// Reading the clock through the vDSO.

/// The duration of a thread's first clock read after a system call.
pub(super) const CLOCK_READ_TIME: Duration = Duration::from_nanos(25);
/// Each further clock read takes an eighth longer, up to about this limit. Without this growth, a
/// calibration loop that doubles its work until it measures a microsecond would never end.
pub(super) const REPEATED_CLOCK_READ_TIME: Duration = Duration::from_nanos(1500);
/// After this many clock reads, a thread traps into the simulator and the read duration doubles.
pub(super) const CLOCK_READS_PER_STOP: u64 = 1000;
/// The maximum duration of a clock read, reached by a thread that only reads the clock.
pub(super) const MAX_CLOCK_READ_TIME: Duration = Duration::from_nanos(6400);
/// A time slice ends once clock reads have put the node's clock this far ahead of the world's
/// clock.
pub(super) const MAX_CLOCK_LEAD: Duration = Duration::from_micros(20);

// Useful work.

/// A node may make this many useful system calls without idling before it is throttled.
pub(super) const WORK_ALLOWANCE_CALLS: u64 = 250_000;
/// A node regains one call of its work allowance each time it has been idle for this long.
pub(super) const REST_PER_WORK_CALL: Duration = Duration::from_micros(100);
/// A handoff (one thread waking another) uses up this many calls of the work allowance, because
/// threads often compute between handoffs.
pub(super) const HANDOFF_COST_CALLS: u64 = 6;
/// This much of each idle period is ignored, because even busy schedulers sleep briefly.
pub(super) const MIN_REST: Duration = Duration::from_micros(100);

// The rate limit of a node.

/// The sustained rate limit: on average, a node may make one call per interval.
pub(super) const SUSTAINED_CALL_INTERVAL: Duration = Duration::from_micros(40);
/// A node may exceed the sustained rate by a burst of this many calls.
pub(super) const BURST_CALLS: u64 = 25_000;
/// A lookup of a missing file exempts this many calls from throttling. Programs look for many files
/// at startup, but that phase ends by itself.
pub(super) const MISSING_FILE_REFUND_CALLS: u64 = 8;
/// A file write exempts this many calls from throttling: the write, and one call by a background
/// thread.
pub(super) const FILE_WRITE_REFUND_CALLS: u64 = 2;

// Polling and handoffs.

/// A thread's system calls double in duration after this many calls without a wait or I/O.
pub(super) const POLLING_CALLS_PER_DOUBLING: u64 = 10_000;
/// A handoff's duration doubles after this many handoffs without idle time or I/O. In a handoff,
/// one thread wakes another on the same node.
pub(super) const HANDOFFS_PER_DOUBLING: u64 = 128;
/// Call and handoff durations double at most this many times, so a call takes up to about 2 ms.
pub(super) const MAX_DOUBLINGS: u64 = 11;
/// Up to this many doublings, a handoff is about as fast as on Linux. Further doublings also slow
/// the node's other calls; otherwise the running thread would take over the woken threads' work.
pub(super) const FREE_HANDOFF_DOUBLINGS: u64 = 2;
/// A node's handoff count drops by one each time the node has been idle for this long.
pub(super) const REST_PER_HANDOFF: Duration = Duration::from_micros(20);
/// A transfer of at least this many bytes counts as I/O. Smaller transfers count as notifications.
pub(super) const MIN_IO_BYTES: i64 = 512;
/// A poll's duration doubles after this many consecutive empty polls.
pub(super) const EMPTY_CALLS_PER_DOUBLING: u64 = 4;
pub(super) const MAX_EMPTY_CALL_DOUBLINGS: u64 = 6;
/// This many consecutive non-blocking `poll` or `select` calls each take [`POLL_TIME`]. After that,
/// the duration doubles every two calls.
pub(super) const FREE_POLLS: u32 = 200;
pub(super) const MAX_POLL_DOUBLINGS: u32 = 7;
/// Two polls count as consecutive if they are at most this far apart.
pub(super) const MAX_POLL_GAP: Duration = Duration::from_micros(100);

// Loops without system calls.

/// A spinning thread first pauses for this long. Each later pause equals the sum of its earlier
/// pauses.
pub(super) const MIN_SPIN_PAUSE: Duration = Duration::from_micros(16);
/// The maximum duration of a spinning thread's pause.
pub(super) const MAX_SPIN_PAUSE: Duration = Duration::from_millis(4);
/// A thread suspended in a spin loop resumes after this many pauses, even if no other thread has
/// run.
pub(super) const MAX_PARKED_PAUSES: u32 = 64;
/// A spin loop that updates a counter runs this many iterations between pauses.
pub(super) const ROUNDS_PER_PAUSE: u32 = 64;

// Reporting.

/// A node is reported once throttling has delayed it by this much within one [`REPORT_WINDOW`].
pub(super) const REPORTED_DELAY: Duration = Duration::from_millis(20);
pub(super) const REPORT_WINDOW: Duration = Duration::from_millis(200);

/// Converts a duration to nanoseconds, the unit of the world's clock.
#[inline]
pub(super) const fn nanos(time: Duration) -> u64 {
    time.as_nanos() as u64
}
