//! Stalls a server's thread between two critical sections, so that another thread runs in between.
//!
//! Random stalls rarely put another thread into that gap. These two rules do, without extra stops:
//! - A thread that was stalled and then wakes another has probably released a lock for which the
//!   other was waiting. It lets the other run first.
//! - A rarely active thread, such as one that takes snapshots, wakes up late. The thread that woke
//!   it continues meanwhile, and stalls at a later unlock until the late thread has run.

use std::cell::Cell;
use std::ffi::c_int;

use super::stalls::{Interest, Place};
use crate::linux::kernel::{Call, Result};
use crate::linux::traced::thread::Thread;

/// A thread counts as rarely active if the thread that wakes it has blocked at least this many
/// times more often.
const RARE_WAIT_RATIO: u64 = 3;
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
}

impl Thread {
    /// Returns the wake-up delay in nanoseconds if this is the rarely active thread that was just
    /// woken.
    pub(super) fn late_wake(&self) -> Option<u64> {
        let rare = &self.stalls()?.rare_wake;
        (rare.woken_tid.get() == self.kernel.tid).then(|| {
            rare.woken_tid.set(0);
            rare.runs_at.get().saturating_sub(self.machine.now())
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
        let aimed_ns = if now < rare.runs_at.get() && rare.waker_tid.get() == self.kernel.tid {
            rare.runs_at.get() - now + YIELD_NS
        } else if has_woken
            && now >= rare.runs_at.get()
            && let Some(tid) = self.rare_waiter(call.arguments[0])
        {
            rare.waker_tid.set(self.kernel.tid);
            rare.woken_tid.set(tid);
            return rare.runs_at.set(now + LATE_WAKE_NS);
        } else if has_woken && was_stalled {
            YIELD_NS
        } else {
            return;
        };
        let place = Place::Instruction { pid: self.process.pid, address: self.registers.rip };
        let interest = Interest { aimed_ns: Some(aimed_ns), ..self.interest(true, false) };
        if let Some(time) = stalls.visit(place, interest).stall {
            self.stall(time, place).await;
            self.preemption.was_stalled.set(false);
        }
    }

    /// Returns the id of the first thread waiting on the futex at `address`, if it is rarely
    /// active.
    fn rare_waiter(&self, address: u64) -> Option<i32> {
        let threads = self.process.threads.borrow();
        let waiter = threads.iter().find(|it| it.is_waiting.get() && it.last_futex.get() == address)?;
        (waiter.waits.get() * RARE_WAIT_RATIO <= self.kernel.waits.get()).then_some(waiter.tid)
    }
}
