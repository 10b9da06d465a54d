//! Fewer wake-ups of threads that look for work every few microseconds.
//!
//! The monitor thread of Go makes a quarter of a server's calls in this way. Linux may end any sleep late, so such a sleep
//! lasts longer. It still ends on time while another thread waits for the disk: the monitor then lets other goroutines run.
//!
//! Go also rounds the timeouts of its polls down, and so wakes twice for each timer. They end late too, which merges timers.

use std::cell::{Cell, RefCell};
use std::task::{Poll, Waker};
use std::time::Duration;

use super::thread::Thread;
use crate::engine::with_world;
use crate::linux::kernel::{Call, Result};

/// The longest sleep that counts as a nap: that of the monitor while its process has work.
const NAP: Duration = Duration::from_micros(20);

/// The most milliseconds by which a poll times out late: a tick of Linux at 250 Hz.
const POLL_DELAY: i32 = 4;

/// What the threads of a node know of each other.
#[derive(Default)]
pub(super) struct Naps {
    /// The number of calls in progress that do not merely wait for work.
    working: Cell<u32>,
    sleepers: RefCell<Vec<Waker>>,
    /// Whether a nap was prolonged.
    has_napped: Cell<bool>,
}

/// Counts a call until it is dropped.
pub(super) struct Working<'a>(&'a Naps);

impl Naps {
    pub(super) fn begin(&self, call: Call) -> Option<Working<'_>> {
        use libc::*;
        let waits =
            [SYS_futex, SYS_epoll_wait, SYS_epoll_pwait, SYS_nanosleep, SYS_clock_nanosleep, SYS_wait4];
        (!waits.contains(&call.number)).then(|| {
            self.working.update(|count| count + 1);
            Working(self)
        })
    }

    /// Prolongs the timeout of a poll, at most to twice its length, on a node whose naps are prolonged.
    pub(super) fn delay_poll(&self, mut call: Call) -> Call {
        let millis = call.arguments[3] as i32;
        if call.number == libc::SYS_epoll_pwait && millis > 0 && self.has_napped.get() {
            call.arguments[3] = millis.saturating_add(millis.min(POLL_DELAY)) as u64;
        }
        call
    }

    /// Ends the naps if the turn that has just ended has left a call in progress.
    pub(super) fn end_turn(&self) {
        if self.working.get() > 0 {
            self.sleepers.borrow_mut().drain(..).for_each(Waker::wake);
        }
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        self.0.working.update(|count| count - 1);
    }
}

impl Thread {
    /// Continues a call that has succeeded, if it was a nap. glibc sleeps with another call, which stays exact.
    pub(super) async fn prolong_nap(&self, call: Call) {
        if call.number != libc::SYS_nanosleep || !self.process.has_several_threads() {
            return;
        }
        let delay = with_world(|world| world.executables.nap_delay);
        let Naps { working, sleepers, has_napped } = &self.machine.naps;
        let caller = self.caller(&*self.space);
        let is_nap = || matches!(caller.memory.duration(call.arguments[0]), Ok(Some(time)) if time <= NAP);
        if delay.is_zero() || working.get() > 0 || !is_nap() {
            return;
        }
        has_napped.set(true);
        // A signal ends the wait, after a sleep that is complete.
        _ = caller
            .wait(Some(delay), |cx| {
                if working.get() > 0 {
                    return Poll::Ready(Result::Ok(()));
                }
                if !sleepers.borrow().iter().any(|known| known.will_wake(cx.waker())) {
                    sleepers.borrow_mut().push(cx.waker().clone());
                }
                Poll::Pending
            })
            .await;
    }
}
