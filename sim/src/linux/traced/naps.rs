//! Fewer wake-ups of threads that look for work every few microseconds.
//!
//! The monitor thread of Go makes a quarter of a server's calls in this way. Linux may end any sleep late, so such a sleep
//! lasts longer. It still ends on time while another thread waits for the disk: the monitor then lets other goroutines run.

use std::cell::{Cell, RefCell};
use std::task::{Poll, Waker};
use std::time::Duration;

use super::thread::Thread;
use crate::engine::with_world;
use crate::linux::kernel::{Call, Result};

/// The longest sleep that counts as a nap: that of the monitor while its process has work.
const NAP: Duration = Duration::from_micros(20);

/// What the threads of a node know of each other.
#[derive(Default)]
pub(super) struct Naps {
    /// The number of calls in progress that do not merely wait for work.
    working: Cell<u32>,
    sleepers: RefCell<Vec<Waker>>,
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
        let Naps { working, sleepers } = &self.machine.naps;
        let caller = self.caller(&*self.space);
        let is_nap = || matches!(caller.memory.duration(call.arguments[0]), Ok(Some(time)) if time <= NAP);
        if delay.is_zero() || working.get() > 0 || !is_nap() {
            return;
        }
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
