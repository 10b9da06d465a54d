//! How fast virtual time passes for a thread that runs.
//!
//! A call takes a microsecond, but costs the simulator tens of them. So that a busy program still gets through virtual time,
//! its node becomes a slow machine. All rules count only what the run itself decides.

use std::cell::Cell;
use std::time::Duration;

use super::clock::{self, pass};
use super::thread::Thread;
use crate::linux::kernel::abi::{Argument, Fd};
use crate::linux::kernel::{Call, Result, errno};
use crate::rand;

/// The nanoseconds of a call. They pass at the end of a turn.
const CALL: u64 = 1000;
/// The most calls in a turn, and the most nanoseconds.
const MAX_CALLS: u64 = 64;
const MAX_TURN: u64 = 200_000;
/// The most by which the clock of a program gets ahead of the world without ending a turn.
const MAX_LEAD: Duration = Duration::from_micros(20);
/// In the long run a node makes one call in this many nanoseconds. It may be [`BURST`] calls ahead of that rate.
const SUSTAINED: u64 = 40_000;
const BURST: u64 = 25_000;
/// A program that starts searches for many files, which ends by itself. Each that is missing pays for this many calls.
const SEARCH: u64 = 8;
/// Each write to a file refunds this many calls to the rate limit: one for itself, one for background threads such as Go's sysmon.
/// The limit is meant for polling loops. A throttled writer would make just as many calls, and run into timeouts.
const OUTPUT: u64 = 2;
const WRITES: [i64; 5] =
    [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2];
/// A call that keeps finding nothing takes twice as long after this many repeats, up to six times.
const REPEATS: u64 = 4;
/// After this many calls of a thread without a wait they take twice as long, since it is probably polling.
const POLLING: u64 = 10_000;
/// A hand-over is a wait that another thread of the node ends. After this many without rest or I/O they take twice as long:
/// the threads compute for each other, and computing has no time of its own.
const HAND_OVERS: u64 = 128;
/// How often either time is doubled at most.
const DOUBLINGS: u64 = 11;
/// The nanoseconds of rest that make up for one hand-over.
const REST: u64 = 20_000;
/// The nanoseconds of a gap that are no rest. Schedulers sleep this briefly while they have work.
const GAP: u64 = 100_000;
/// Other calls and readings of the clock become slower with hand-overs, but this many doublings later. Otherwise the thread
/// that runs would do the work of those that wake up slowly.
const LAG: u64 = 2;
/// The bytes from which a transfer counts as I/O.
const BULK: i64 = 512;
/// A thread in an [endless loop](crate::process::EndlessLoop) pauses after this many rounds.
const ROUNDS: u32 = 64;

/// How busy a node is.
#[derive(Default)]
pub(super) struct Load {
    /// The time at which its calls so far would end at the sustained rate.
    paid_until: Cell<u64>,
    /// The time until which one of its threads computes.
    busy_until: Cell<u64>,
    hand_overs: Cell<u64>,
    /// The number of times that a thread has run, other than round a loop in which it is parked.
    pub(super) changes: Cell<u64>,
}

#[derive(Default)]
pub(super) struct Pace {
    /// The calls that are left of this turn, and the nanoseconds of those so far.
    calls_left: u64,
    owed: u64,
    /// The number of its waits, and of its calls since the last one.
    waits: u64,
    without_wait: u64,
    /// The number of its last calls that have found nothing.
    repeats: u64,
    /// Since its last call: how often it has used up its readings of the clock, the rounds of an endless loop, and the
    /// time for which it has paused in loops.
    pub(super) refills: u32,
    rounds: u32,
    pub(super) paused: Duration,
    /// The length of the loop in which it was last parked, and whether it still is.
    pub(super) last_loop: usize,
    pub(super) is_parked: bool,
}

impl Load {
    /// Counts the time since a thread has last run.
    fn note_rest(&self, now: u64) {
        let rested = now.saturating_sub(self.busy_until.replace(self.busy_until.get().max(now)));
        self.hand_overs.update(|count| count.saturating_sub(rested.saturating_sub(GAP) / REST));
    }

    /// Takes a number of calls off those that count against the sustained rate.
    fn refund(&self, calls: u64) {
        self.paid_until.update(|until| until.saturating_sub(calls * SUSTAINED));
    }

    /// Returns how often the time of all calls and readings is doubled.
    fn doublings(&self) -> u64 {
        (self.hand_overs.get() / HAND_OVERS).saturating_sub(LAG)
    }
}

impl Pace {
    /// Returns the nanoseconds of a reading of the clock.
    pub(super) fn tick(&self, load: &Load) -> u64 {
        (clock::TICK << load.doublings().max(self.refills.min(16).into())).min(clock::MAX_TICK)
    }

    /// Counts a round of an endless loop, and returns whether a pause is due.
    pub(super) fn count_round(&mut self) -> bool {
        self.rounds = (self.rounds + 1) % ROUNDS;
        self.rounds == 0
    }
}

fn is_io(call: Call, result: &Result) -> bool {
    use libc::*;
    #[expect(non_upper_case_globals, reason = "the names of libc")]
    match call.modern().number {
        // The standard input may come from the test.
        SYS_read if call.arguments[0] == 0 => result.is_ok(),
        SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_write | SYS_writev | SYS_sendto
        | SYS_sendmsg => {
            matches!(result, Ok(BULK..))
        }
        SYS_openat | SYS_newfstatat | SYS_statx | SYS_unlinkat | SYS_pread64 | SYS_pwrite64 | SYS_fsync
        | SYS_fdatasync | SYS_sendfile | SYS_close | SYS_clone => result.is_ok(),
        _ => false,
    }
}

fn is_fruitless(call: Call, result: &Result) -> bool {
    match call.number {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 | libc::SYS_wait4 => {
            *result == Ok(0)
        }
        _ => *result == errno(libc::EAGAIN),
    }
}

fn has_timed_out(call: Call, result: &Result) -> bool {
    use libc::*;
    let sleeps = [SYS_nanosleep, SYS_clock_nanosleep, SYS_poll, SYS_ppoll, SYS_select, SYS_pselect6];
    *result == errno(ETIMEDOUT)
        || is_fruitless(call, result)
        || sleeps.contains(&call.number) && *result == Ok(0)
}

impl Thread {
    /// Notes that a system call has returned. Returns whether it has waited.
    pub(super) fn note_call(&mut self, call: Call, result: &Result) -> bool {
        self.pace = Pace { refills: 0, rounds: 0, paused: Duration::ZERO, ..self.pace };
        let is_output = WRITES.contains(&call.number)
            && matches!(result, Ok(1..))
            && self.caller(&*self.space).is_on_disk(Fd::from_register(call.arguments[0]));
        if is_output {
            self.machine.load.refund(OUTPUT);
        }
        let (pace, hand_overs) = (&mut self.pace, &self.machine.load.hand_overs);
        let has_waited = std::mem::replace(&mut pace.waits, self.kernel.waits.get()) != pace.waits;
        if has_waited {
            self.preemption.has_timed_out = has_timed_out(call, result);
            pace.without_wait = 0;
        }
        pace.repeats = if !has_waited && is_fruitless(call, result) { pace.repeats + 1 } else { 0 };
        pace.owed += (CALL << (pace.repeats / REPEATS).min(6)) - CALL;
        if *result == errno(libc::ENOENT) {
            hand_overs.set(0);
            self.machine.load.refund(SEARCH);
        } else if self.machine.kernel.has_heard_others.take() || is_output || is_io(call, result) {
            hand_overs.set(0);
            pace.without_wait = 0;
        } else if has_waited
            && result.as_ref().is_ok_and(|value| *value > 0 || call.number == libc::SYS_futex)
        {
            self.machine.load.note_rest(self.machine.now());
            hand_overs.update(|count| (count + 1).min(DOUBLINGS * HAND_OVERS));
            pace.owed += (CALL << (hand_overs.get() / HAND_OVERS)) - CALL;
        }
        has_waited
    }

    /// Charges the time of a stop, and ends the turn after as many as the seed decides.
    pub(super) async fn count_stop(&mut self) {
        let (pace, load, now) = (&mut self.pace, &self.machine.load, self.machine.now());
        load.note_rest(now);
        pace.without_wait += 1;
        load.paid_until.update(|until| until.max(now) + SUSTAINED);
        let slowdown = self.machine.stalls.as_ref().map_or(1, |stalls| stalls.slowdown);
        pace.owed +=
            CALL * slowdown.max(1 << (pace.without_wait / POLLING).clamp(load.doublings(), DOUBLINGS));
        pace.calls_left = pace.calls_left.checked_sub(1).unwrap_or_else(|| rand::below(MAX_CALLS));
        let due = pace.owed.max((load.paid_until.get() - now).saturating_sub(BURST * SUSTAINED));
        let lead = self.machine.clock.lead();
        if pace.calls_left == 0 || due > MAX_TURN || lead > MAX_LEAD {
            (pace.calls_left, pace.owed) = (0, 0);
            let time = due.max(lead.as_nanos() as u64);
            load.busy_until.update(|until| until.max(now + time));
            self.compute(Duration::from_nanos(time)).await;
        }
    }

    /// Lets others run. This time is no rest.
    pub(super) async fn preempt(&self, time: Duration) {
        let now = self.machine.now();
        self.machine.load.note_rest(now);
        self.machine.load.busy_until.update(|until| until.max(now.saturating_add(time.as_nanos() as u64)));
        pass(time).await;
    }

    /// Lets time pass in a loop without calls: as much as so far, from 16 µs to 4 ms.
    pub(super) async fn pause(&mut self) {
        let time = self.pace.paused.clamp(Duration::from_micros(16), Duration::from_millis(4));
        self.pace.paused += time;
        self.compute(time).await;
    }

    /// Parks a thread that spins until something may have ended its loop. It also looks from time to time.
    pub(super) async fn park(&mut self) {
        self.pace.is_parked = true;
        let changes = self.machine.load.changes.get();
        for _ in 0..64 {
            self.pause().await;
            if self.machine.load.changes.get() != changes || self.caller(&*self.space).has_signal() {
                break;
            }
        }
    }

    /// Lets virtual time pass that counts as processor time.
    async fn compute(&self, duration: Duration) {
        self.process.add_processor_time(&self.kernel, duration);
        pass(duration).await;
    }
}
