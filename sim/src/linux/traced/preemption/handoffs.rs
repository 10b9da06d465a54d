//! Stalls a server's thread between two critical sections, so that another thread runs in between.
//!
//! Random stalls rarely put another thread into that gap. These rules do, with few extra stops:
//! - A thread that was stalled and then wakes another has probably released a lock for which the
//!   other was waiting. It lets the other run first.
//! - A rarely active thread, such as one that takes snapshots, wakes up late. The thread that woke
//!   it continues meanwhile, and stalls at a later unlock until the late thread has run.
//! - An uncontended unlock makes no system call. So while a *very* rarely active thread is late, the
//!   lock functions of libc have breakpoints, and any thread may stall there, after its previous unlock.

use std::cell::Cell;
use std::ffi::c_int;

use super::stalls::{Aim, Interest, Place};
use crate::linux::kernel::{Call, Result};
use crate::linux::traced::thread::Thread;

/// A thread counts as rarely active if the thread that wakes it has blocked at least this many
/// times more often.
const RARE_WAIT_RATIO: u64 = 3;
/// The same for a very rarely active thread.
const VERY_RARE_WAIT_RATIO: u64 = 8;
/// The most stops at lock functions during one late wake-up.
const MAX_LOCKS: u32 = 16;
/// A rarely active thread's wake-up is delayed by this long.
const LATE_WAKE_NS: u64 = 15_000_000;
/// A thread that releases a lock stalls for this long so that the woken thread can run.
const YIELD_NS: u64 = 500_000;

/// Records the last time that a rarely active thread was woken on a node.
#[derive(Default)]
pub(super) struct RareWake {
    waker_tid: Cell<i32>,
    woken_tid: Cell<i32>,
    /// The time at which the woken thread will run, if its wake-up was delayed.
    runs_at: Cell<u64>,
    /// The number of further stops at lock functions until then.
    locks_left: Cell<u32>,
}

impl RareWake {
    fn watches_locks(&self, now: u64) -> bool {
        self.locks_left.get() > 0 && now < self.runs_at.get()
    }
}

impl Thread {
    /// Returns the wake-up delay if this is the rarely active thread that was just woken.
    pub(super) fn late_wake(&self) -> Option<Aim> {
        let (rare, now) = (&self.stalls()?.rare_wake, self.machine.now());
        (rare.woken_tid.get() == self.kernel.tid).then(|| {
            rare.woken_tid.set(0);
            let uses_reserve = rare.watches_locks(now);
            if uses_reserve {
                self.space.code.borrow_mut().insert_at_locks(&self.space.tracee);
            }
            Aim { nanos: rare.runs_at.get().saturating_sub(now), quarters: 3, uses_reserve }
        })
    }

    /// May stall the thread after a futex wake, the call that releases a contended lock.
    pub(in crate::linux::traced) async fn after_call(&self, call: Call, result: &Result) {
        let was_stalled = self.preemption.was_stalled.take();
        let command = call.arguments[1] as c_int & !libc::FUTEX_PRIVATE_FLAG;
        if call.number != libc::SYS_futex || command != libc::FUTEX_WAKE {
            return;
        }
        let Some(stalls) = self.parallel_stalls().filter(|_| self.is_server()) else { return };
        let (rare, now) = (&stalls.rare_wake, self.machine.now());
        let has_woken = matches!(result, Ok(1..));
        let waiter = |ratio| has_woken.then(|| self.rare_waiter(call.arguments[0], ratio)).flatten();
        let very_rare = waiter(VERY_RARE_WAIT_RATIO).filter(|_| !rare.watches_locks(now));
        let is_late = now < rare.runs_at.get();
        if let Some(tid) = very_rare.or_else(|| waiter(RARE_WAIT_RATIO).filter(|_| !is_late)) {
            rare.waker_tid.set(self.kernel.tid);
            rare.woken_tid.set(tid);
            rare.locks_left.set(if very_rare.is_some() { MAX_LOCKS } else { 0 });
            rare.runs_at.set(now + LATE_WAKE_NS);
        } else if is_late && rare.waker_tid.get() == self.kernel.tid {
            let nanos = rare.runs_at.get() - now + YIELD_NS;
            self.hand_off(Aim { nanos, quarters: 3, uses_reserve: false }).await;
        } else if has_woken && was_stalled {
            self.hand_off(Aim { nanos: YIELD_NS, quarters: 3, uses_reserve: false }).await;
        }
    }

    /// May stall a thread that has stopped at a breakpoint, if it is about to take a lock while another
    /// thread is late. Returns whether that is the case.
    pub(super) async fn before_lock(&mut self) -> Result<bool> {
        let (machine, now) = (self.machine.clone(), self.machine.now());
        let rare = machine.stalls.as_ref().map(|it| &it.rare_wake).filter(|it| it.watches_locks(now));
        let is_at_lock = || self.space.code.borrow().locks().any(|lock| lock == self.registers.pc);
        let Some(rare) = rare.filter(|_| is_at_lock()) else { return Ok(false) };
        rare.locks_left.update(|left| left - 1);
        let nanos = rare.runs_at.get() - now + YIELD_NS;
        if !self.hand_off(Aim { nanos, quarters: 1, uses_reserve: true }).await && rare.watches_locks(now) {
            self.step()?;
            self.space.code.borrow_mut().insert_at_locks(&self.space.tracee);
        }
        Ok(true)
    }

    /// Requests a stall at the current instruction. Returns whether the thread has stalled.
    async fn hand_off(&self, aim: Aim) -> bool {
        let place = Place::Instruction { pid: self.process.pid, address: self.registers.pc };
        let interest = Interest { aim: Some(aim), ..self.interest(true, false) };
        let Some(time) = self.stalls().and_then(|it| it.visit(place, interest).stall) else { return false };
        self.stall(time, place).await;
        self.preemption.was_stalled.set(false);
        true
    }

    /// Returns the id of the first thread waiting on the futex at `address`, if this thread has blocked
    /// `ratio` times as often.
    fn rare_waiter(&self, address: u64, ratio: u64) -> Option<i32> {
        let threads = self.process.threads.borrow();
        let waiter = threads.iter().find(|it| it.is_waiting.get() && it.last_futex.get() == address)?;
        (waiter.waits.get() * ratio <= self.kernel.waits.get()).then_some(waiter.tid)
    }
}
