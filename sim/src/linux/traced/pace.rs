//! Advances virtual time as a thread runs, according to the [timing model](crate::linux::timing).

use std::time::Duration;

use super::clock::pass;
use super::load::{Load, has_timed_out, is_fruitless, is_io, is_work, is_write};
use super::thread::Thread;
use crate::engine::with_world;
use crate::linux::kernel::abi::{Argument, Fd};
use crate::linux::kernel::{Call, Result, errno};
use crate::linux::timing::{self, nanos};
use crate::rand;

const CALL_NS: u64 = nanos(timing::CALL_TIME);

#[derive(Default)]
pub(super) struct Pace {
    /// The number of system calls left in this time slice.
    calls_left: u64,
    /// The virtual time used in this time slice so far, excluding throttling.
    owed_ns: u64,
    /// The delay that throttling adds to this time slice.
    penalty_ns: u64,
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
    /// Its state when it last passed the end of a known spin loop, unless it has made a call since.
    pub(super) last_round: Option<u64>,
    /// The length of the loop in which it was last parked, and whether it still is.
    pub(super) last_loop: usize,
    pub(super) is_parked: bool,
}

fn is_throttling() -> bool {
    with_world(|world| world.executables.timing.throttle)
}

impl Pace {
    /// Returns the nanoseconds of a reading of the clock.
    pub(super) fn tick(&self, load: &Load) -> u64 {
        self.throttled_tick(load).max(with_world(|world| world.executables.min_clock_read_ns))
    }

    fn throttled_tick(&self, load: &Load) -> u64 {
        let doublings = if is_throttling() { load.doublings().max(self.refills.min(16).into()) } else { 0 };
        (nanos(timing::CLOCK_READ_TIME) << doublings).min(nanos(timing::MAX_CLOCK_READ_TIME))
    }

    /// Counts a round of an endless loop, and returns whether a pause is due.
    pub(super) fn count_round(&mut self) -> bool {
        self.rounds = (self.rounds + 1) % timing::ROUNDS_PER_PAUSE;
        self.rounds == 0
    }
}

impl Thread {
    /// Notes that a system call has returned. Returns whether it has waited.
    pub(super) fn note_call(&mut self, call: Call, result: &Result) -> bool {
        self.pace = Pace { refills: 0, rounds: 0, paused: Duration::ZERO, last_round: None, ..self.pace };
        let is_output = is_write(call)
            && matches!(result, Ok(1..))
            && self.caller(&*self.space).is_on_disk(Fd::from_register(call.arguments[0]));
        let (pace, load) = (&mut self.pace, &self.machine.load);
        if is_output {
            load.refund(timing::FILE_WRITE_REFUND_CALLS);
        } else if is_work(call, result) && load.spend_allowance(1) {
            load.refund(1);
            pace.without_wait = 0;
            self.kernel.polls.note_work();
        }
        let has_waited = std::mem::replace(&mut pace.waits, self.kernel.waits.get()) != pace.waits;
        if has_waited {
            self.preemption.has_timed_out = has_timed_out(call, result);
            pace.without_wait = 0;
        }
        pace.repeats = if !has_waited && is_fruitless(call, result) { pace.repeats + 1 } else { 0 };
        let doublings =
            (pace.repeats / timing::EMPTY_CALLS_PER_DOUBLING).min(timing::MAX_EMPTY_CALL_DOUBLINGS);
        pace.penalty_ns += (CALL_NS << doublings) - CALL_NS;
        if *result == errno(libc::ENOENT) {
            load.forget_handoffs();
            load.refund(timing::MISSING_FILE_REFUND_CALLS);
        } else if self.machine.kernel.has_heard_others.take() || is_output || is_io(call, result) {
            load.forget_handoffs();
            pace.without_wait = 0;
        } else if has_waited
            && result.as_ref().is_ok_and(|value| *value > 0 || call.number == libc::SYS_futex)
        {
            load.note_rest(self.machine.now());
            let doublings = load.count_handoff();
            let ordinary = CALL_NS << doublings.min(timing::FREE_HANDOFF_DOUBLINGS);
            pace.owed_ns += ordinary - CALL_NS;
            pace.penalty_ns += (CALL_NS << doublings) - ordinary;
        }
        self.note_delay(nanos(self.kernel.polls.take_delay()));
        has_waited
    }

    /// Accounts for the virtual time of one ptrace stop, such as a system call. Ends the thread's
    /// time slice after a random number of stops, or once the slice has lasted too long.
    pub(super) async fn count_stop(&mut self) {
        let (pace, load, now) = (&mut self.pace, &self.machine.load, self.machine.now());
        load.note_rest(now);
        pace.without_wait += 1;
        let ordinary = CALL_NS * self.machine.stalls.as_ref().map_or(1, |stalls| stalls.slowdown);
        let doublings = pace.without_wait / timing::POLLING_CALLS_PER_DOUBLING;
        pace.owed_ns += ordinary;
        pace.penalty_ns +=
            (CALL_NS << doublings.clamp(load.doublings(), timing::MAX_DOUBLINGS)).saturating_sub(ordinary);
        pace.calls_left =
            pace.calls_left.checked_sub(1).unwrap_or_else(|| rand::below(timing::MAX_SLICE_CALLS));
        let due = match is_throttling() {
            true => load.charge_call(now).max(pace.owed_ns + pace.penalty_ns),
            false => pace.owed_ns,
        };
        let lead = self.machine.clock.lead();
        if pace.calls_left == 0 || due > nanos(timing::MAX_SLICE_TIME) || lead > timing::MAX_CLOCK_LEAD {
            let time = due.max(nanos(lead));
            let has_slow_reads = pace.throttled_tick(load) > nanos(timing::CLOCK_READ_TIME);
            let delay = if has_slow_reads { time } else { due } - pace.owed_ns;
            (pace.calls_left, pace.owed_ns, pace.penalty_ns) = (0, 0, 0);
            load.stay_busy_until(now + time);
            self.note_delay(delay);
            self.compute(Duration::from_nanos(time)).await;
        }
    }

    /// Records a throttling delay, and reports the node as throttled once the delays are
    /// noticeable.
    fn note_delay(&self, delay_ns: u64) {
        if delay_ns > 0 && self.machine.load.note_delay(delay_ns, self.machine.now()) {
            with_world(|world| {
                let node = world.node_name(self.process.node).to_owned();
                world.executables.report.throttled.insert(node);
            });
        }
    }

    /// Lets others run. This time is no rest.
    pub(super) async fn preempt(&self, time: Duration) {
        let now = self.machine.now();
        self.machine.load.note_rest(now);
        self.machine.load.stay_busy_until(now.saturating_add(nanos(time)));
        pass(time).await;
    }

    /// Pauses a thread that spins without making system calls, so that virtual time advances.
    pub(super) async fn pause(&mut self) {
        let time = self.pace.paused.clamp(timing::MIN_SPIN_PAUSE, timing::MAX_SPIN_PAUSE);
        self.pace.paused += time;
        self.space.naps.need_spares();
        self.compute(time).await;
    }

    /// Parks a thread that spins until something may have ended its loop. It also looks from time to time.
    pub(super) async fn park(&mut self) {
        self.pace.is_parked = true;
        let changes = self.machine.load.changes.get();
        for _ in 0..timing::MAX_PARKED_PAUSES {
            self.pause().await;
            if self.machine.load.changes.get() != changes || self.caller(&*self.space).has_signal() {
                break;
            }
        }
    }

    /// Waits for `duration` of virtual time, and counts it as CPU time used by this thread.
    async fn compute(&self, duration: Duration) {
        self.process.add_processor_time(&self.kernel, duration);
        pass(duration).await;
    }
}
