//! Clocks and sleeping.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use libc::{clockid_t, timespec};

use super::abi::{Flags, Ptr, c_struct, zeroed};
use super::caller::Caller;
use super::deadline::Timeout;
use super::failure::{Failure, Result, absent, ensure, errno};
use super::memory::{duration_of, timespec_of, timeval_of};
use super::{Kernel, on_node};
use crate::engine::{CONTEXT, SPIN_READINGS};
use crate::linux::timing::{MAX_POLL_DOUBLINGS, POLL_TIME, TIMER_SLACK};
use crate::model::random::Ratio;
use crate::time::{self, Instant};
use crate::{NodeId, rand, task};

c_struct! {
    /// A `timex`. Its fields of type `int` include their padding.
    pub(super) struct Timex {
        modes_offset_and_frequency: [i64; 3],
        max_error: i64,
        estimated_error: i64,
        status: i64,
        constant: i64,
        precision: i64,
        tolerance: i64,
        time: libc::timeval,
        tick: i64,
        of_pulses: [i64; 14],
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    /// The node's monotonic clock. It also serves as a linked process's CPU-time clock, as if the
    /// process were always busy.
    Monotonic,
    Wall,
}

impl Clock {
    pub(super) fn from_id(id: clockid_t) -> Result<Clock> {
        match id {
            libc::CLOCK_REALTIME
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_REALTIME_ALARM
            | libc::CLOCK_TAI => Ok(Clock::Wall),
            // This range includes negative ids, which denote the CPU-time clock of a specific
            // process or thread.
            ..=libc::CLOCK_BOOTTIME_ALARM => Ok(Clock::Monotonic),
            _ => errno(libc::EINVAL),
        }
    }

    /// Returns what this clock of the running node shows.
    pub(super) fn now(self) -> Duration {
        CONTEXT.with(|context| {
            let (world, node) = (context.world.borrow(), context.node.get());
            match self {
                Clock::Monotonic => Duration::from_nanos(
                    world.local_time(node).wrapping_add(world.nodes[node.index()].uptime_offset),
                ),
                Clock::Wall => world.clock(node).wall(world.now, world.epoch),
            }
        })
    }
}

/// When a busy-waiting thread was last delayed, and how many times in a row.
#[derive(Default)]
pub(super) struct Spinning {
    last: Cell<u64>,
    times: Cell<u32>,
}

/// Returns whether the running step has read clocks so often that it waits for them.
pub(crate) fn is_spinning() -> bool {
    CONTEXT.with(|context| context.untimed_calls.get()) > SPIN_READINGS
}

/// Counts a reading of the running node's monotonic clock, and returns its nanoseconds. Returns `None` instead if the step
/// [is spinning](is_spinning), or if the world is borrowed.
pub(crate) fn monotonic_unless_spinning() -> Option<u64> {
    CONTEXT.if_used(|context| {
        let world =
            context.world.try_borrow_mut().ok().filter(|_| context.untimed_calls.get() <= SPIN_READINGS)?;
        context.untimed_calls.update(|calls| calls + 1);
        Some(world.local_time(context.node.get()))
    })?
}

/// Returns whether a clock counts CPU time.
pub(super) fn counts_use(clock: clockid_t) -> bool {
    matches!(clock, libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID | ..0)
}

/// Lets virtual time pass, whatever the clock of the running node does.
pub(crate) async fn pass(duration: Duration) {
    let mut sleep = pin!(on_node(NodeId::WORLD, || time::sleep(duration)));
    poll_fn(|cx| on_node(NodeId::WORLD, || sleep.as_mut().poll(cx))).await;
}

impl Kernel {
    /// Advances time for busy-waiting code: by more each time, up to a millisecond.
    pub(crate) async fn let_time_pass(&self) {
        let Spinning { last, times } = &self.spinning;
        let again =
            if last.get() == Instant::now().0 { (times.get() + 1).min(MAX_POLL_DOUBLINGS) } else { 0 };
        time::sleep(POLL_TIME * (1 << again)).await;
        last.set(Instant::now().0);
        times.set(again);
    }
}

impl Caller<'_> {
    /// Reads a clock for the program.
    pub(super) async fn read_clock(&self, clock: Clock) -> Duration {
        CONTEXT.with(|context| context.exceeds_untimed_calls());
        if is_spinning() {
            self.kernel.let_time_pass().await;
        }
        clock.now()
    }

    pub(super) async fn clock_gettime(&self, clock: clockid_t, out: Ptr<timespec>) -> Result<()> {
        /// In a negative id, this bit marks a thread. The bits above it are the complement of the tid or pid.
        const OF_THREAD: clockid_t = 4;
        let time = match clock {
            libc::CLOCK_THREAD_CPUTIME_ID => self.processor_time(&self.thread.used).await,
            libc::CLOCK_PROCESS_CPUTIME_ID => self.processor_time(&self.process.family.used).await,
            ..0 if !self.process.is_linked() => {
                let task = self.task(!(clock >> 3)).or(errno(libc::EINVAL))?;
                if clock & OF_THREAD != 0 { task.thread.used.get() } else { task.process.family.used.get() }
            }
            _ => self.read_clock(Clock::from_id(clock)?).await,
        };
        self.memory.put(out, &timespec_of(time))
    }

    pub(super) fn clock_getres(&self, clock: clockid_t, out: Ptr<timespec>) -> Result<()> {
        Clock::from_id(clock)?;
        self.memory.put_optional(out, &timespec_of(Duration::from_nanos(1)))
    }

    pub(super) async fn gettimeofday(&self, out: Ptr<libc::timeval>, zone: Ptr<[i32; 2]>) -> Result<()> {
        self.memory.put_optional(out, &timeval_of(self.read_clock(Clock::Wall).await))?;
        self.memory.put_optional(zone, &[0; 2])
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) async fn time(&self, out: Ptr<i64>) -> Result {
        let seconds = self.read_clock(Clock::Wall).await.as_secs() as i64;
        self.memory.put_optional(out, &seconds).map(|()| seconds)
    }

    pub(super) fn clock_adjtime(&self, clock: clockid_t, timex: Ptr<Timex>) -> Result<()> {
        ensure(clock == libc::CLOCK_REALTIME, libc::EOPNOTSUPP)?;
        if ![0, libc::ADJ_OFFSET_SS_READ].contains(&self.memory.get::<u32>(timex.cast())?) {
            return absent("adjusting the clock", libc::EPERM);
        }
        let time = timeval_of(Clock::Wall.now());
        // The defaults of Linux, and an error of at most a millisecond.
        self.memory.put(
            timex,
            &Timex {
                time,
                max_error: 1000,
                constant: 2,
                precision: 1,
                tolerance: 500 << 16,
                tick: 10_000,
                ..zeroed()
            },
        )
    }

    pub(super) async fn clock_nanosleep(
        &self,
        clock: clockid_t,
        flags: Flags,
        time: Ptr<timespec>,
        rest: Ptr<timespec>,
    ) -> Result {
        if counts_use(clock) && !self.process.is_linked() {
            return absent("sleeping on a clock of processor time", libc::EOPNOTSUPP);
        }
        let (clock, is_absolute) = (Clock::from_id(clock)?, flags.has(libc::TIMER_ABSTIME));
        let time = duration_of(self.memory.get(time)?)?;
        let end = Clock::Monotonic.now() + time;
        // The loops in which some runtimes sleep for microseconds run as rarely as on Linux.
        let slack = if self.process.is_linked() {
            Duration::ZERO
        } else {
            self.thread.slack.get().unwrap_or(TIMER_SLACK)
        };
        let timeout =
            if is_absolute { Timeout::at(clock, time, slack) } else { Timeout::After(time + slack) };
        let slept = self.wait_until(timeout, |_| Poll::<Result<()>>::Pending).await;
        if slept == Err(Failure::Errno(libc::EINTR)) && !is_absolute {
            self.memory.put_optional(rest, &timespec_of(end.saturating_sub(Clock::Monotonic.now())))?;
        }
        slept.map(|_| 0)
    }

    /// Lets other threads run. Occasionally advances time, since a thread that keeps yielding is busy-waiting.
    pub(super) async fn sched_yield(&self) -> Result {
        if rand::chance(Ratio::percent(50)) {
            task::yield_now().await;
        } else {
            self.kernel.let_time_pass().await;
        }
        Ok(0)
    }
}
