//! Fewer wake-ups of threads that look for work every few microseconds.
//!
//! The monitor thread of Go makes a quarter of a server's calls in this way. Linux may end any sleep late, so such a sleep
//! lasts longer. It still ends on time while another thread waits for the disk: the monitor then lets other goroutines run.
//!
//! Go also rounds the timeouts of its polls down, and so wakes twice for each timer. They end late too, which merges timers.

use std::cell::{Cell, RefCell};
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::engine::with_world;
use crate::linux::syscall::{Call, SYS_EPOLL_WAIT};

/// The longest sleep that counts as a nap: that of the monitor while its process has work.
const MAX_NAP: Duration = Duration::from_micros(20);

/// The delay added to a nap (a sleep of at most [`MAX_NAP`]). It equals the time for which Go's
/// monitor thread sleeps when it finds no work.
const NAP_DELAY: Duration = Duration::from_millis(10);

/// The most milliseconds by which a poll times out late: a tick of Linux at 250 Hz.
const MAX_POLL_DELAY_MS: i32 = 4;

/// What the threads of a node know of each other.
#[derive(Default)]
pub(crate) struct Naps {
    /// The number of calls in progress that do not merely wait for work.
    working: Cell<u32>,
    sleepers: RefCell<Vec<Waker>>,
    /// Whether a nap was prolonged.
    has_napped: Cell<bool>,
}

/// Counts a call until it is dropped.
pub(crate) struct Working<'a>(&'a Naps);

impl Naps {
    pub(crate) fn begin(&self, call: Call) -> Option<Working<'_>> {
        use libc::*;
        let waits =
            [SYS_futex, SYS_EPOLL_WAIT, SYS_epoll_pwait, SYS_nanosleep, SYS_clock_nanosleep, SYS_wait4];
        (!waits.contains(&call.number)).then(|| {
            self.working.update(|count| count + 1);
            Working(self)
        })
    }

    /// Prolongs the timeout of a poll, at most to twice its length, on a node whose naps are prolonged.
    pub(crate) fn delay_poll(&self, mut call: Call) -> Call {
        let millis = call.arguments[3] as i32;
        if call.number == libc::SYS_epoll_pwait && millis > 0 && self.has_napped.get() {
            call.arguments[3] = millis.saturating_add(millis.min(MAX_POLL_DELAY_MS)) as u64;
        }
        call
    }

    /// Returns the extra delay for a short sleep, or `None` if the sleep should end on time.
    pub(crate) fn prolong(&self, duration: impl FnOnce() -> Option<Duration>) -> Option<Duration> {
        let is_enabled =
            with_world(|world| world.executables.prolongs_naps && world.executables.timing.go_workarounds);
        (is_enabled && self.working.get() == 0 && duration()? <= MAX_NAP).then(|| {
            self.has_napped.set(true);
            NAP_DELAY
        })
    }

    /// Returns `Ready` once another thread on the node is blocked in an I/O system call.
    pub(crate) fn poll_work(&self, waker: &Waker) -> Poll<()> {
        if self.working.get() > 0 {
            return Poll::Ready(());
        }
        let mut sleepers = self.sleepers.borrow_mut();
        if !sleepers.iter().any(|known| known.will_wake(waker)) {
            sleepers.push(waker.clone());
        }
        Poll::Pending
    }

    /// Ends the naps if the turn that has just ended has left a call in progress.
    pub(crate) fn end_turn(&self) {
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
