//! Fewer wake-ups of the threads with which Go's runtime looks for work. Linux may end any wait late, so these do:
//!
//! - The monitor thread *naps* for microseconds. A nap lasts longer, unless another thread waits for the disk: the
//!   monitor then lets other goroutines run.
//! - A poll's timeout is rounded down, so that Go would wake twice for each timer. It ends late, which also merges timers.
//! - Each goroutine that becomes ready wakes a *spare* thread, which finds nothing to do, since computing takes no time.
//!   The spare thread stays asleep while its waker only runs and polls. Go wakes no further one meanwhile.

use std::cell::{Cell, RefCell};
use std::task::{Poll, Waker};
use std::time::Duration;

use libc::pid_t;

use crate::engine::with_world;
use crate::linux::syscall::{Call, SYS_EPOLL_WAIT};

/// The sleep of the monitor while its process has work. Shorter ones must stay exact: a thread sleeps for 3 µs before it
/// takes a goroutine from another one, and would otherwise miss most stalls of that thread, and so most races.
const NAP: Duration = Duration::from_micros(20);

/// The most time by which a nap or the wait of a spare thread ends late. It equals the time for which Go's monitor
/// thread sleeps when it finds no work.
pub(crate) const DELAY: Duration = Duration::from_millis(10);

/// The most milliseconds by which a poll times out late: a tick of Linux at 250 Hz.
const MAX_POLL_DELAY_MS: i32 = 4;

/// What the threads of a process know of each other.
#[derive(Default)]
pub(crate) struct Naps {
    /// The number of blocked calls that do not merely wait for work.
    working: Cell<u32>,
    sleepers: RefCell<Vec<Waker>>,
    /// Whether a nap was prolonged, which marks the process as one of Go.
    has_napped: Cell<bool>,
    /// The thread that has last woken another one, until a spare thread is needed.
    waker: Cell<Option<pid_t>>,
    spares: RefCell<Vec<Waker>>,
}

/// Counts a call until it is dropped.
pub(crate) struct Working<'a>(&'a Naps);

fn add(wakers: &RefCell<Vec<Waker>>, waker: &Waker) -> Poll<()> {
    let mut wakers = wakers.borrow_mut();
    if !wakers.iter().any(|known| known.will_wake(waker)) {
        wakers.push(waker.clone());
    }
    Poll::Pending
}

impl Naps {
    /// Notes that a call of the thread `tid` has to wait.
    pub(crate) fn block(&self, call: Call, tid: pid_t) -> Option<Working<'_>> {
        use libc::*;
        if [SYS_EPOLL_WAIT, SYS_epoll_pwait].contains(&call.number) {
            return None;
        }
        let is_work =
            ![SYS_futex, SYS_nanosleep, SYS_clock_nanosleep, SYS_wait4, SYS_waitid].contains(&call.number);
        if is_work || self.waker.get() == Some(tid) {
            self.need_spares();
        }
        is_work.then(|| {
            self.working.update(|count| count + 1);
            self.sleepers.borrow_mut().drain(..).for_each(Waker::wake);
            Working(self)
        })
    }

    /// Prolongs the timeout of a poll, at most to twice its length, in a process whose naps are prolonged.
    pub(crate) fn delay_poll(&self, mut call: Call) -> Call {
        let millis = call.arguments[3] as i32;
        if call.number == libc::SYS_epoll_pwait && millis > 0 && self.has_napped.get() {
            call.arguments[3] = millis.saturating_add(millis.min(MAX_POLL_DELAY_MS)) as u64;
        }
        call
    }

    /// Returns whether a sleep of this duration is prolonged.
    pub(crate) fn prolongs(&self, duration: impl FnOnce() -> Option<Duration>) -> bool {
        let is_enabled =
            with_world(|world| world.executables.prolongs_naps && world.executables.timing.go_workarounds);
        let is_nap = is_enabled && self.working.get() == 0 && duration() == Some(NAP);
        self.has_napped.update(|has| has || is_nap);
        is_nap
    }

    /// Returns `Ready` once another thread is blocked in an I/O system call.
    pub(crate) fn poll_work(&self, waker: &Waker) -> Poll<()> {
        if self.working.get() > 0 { Poll::Ready(()) } else { add(&self.sleepers, waker) }
    }

    /// Notes that the thread `tid` has woken another one.
    pub(crate) fn note_wake(&self, tid: pid_t) {
        self.waker.set(self.has_napped.get().then_some(tid));
    }

    /// Returns `Ready` once a thread that was woken may find something to do.
    pub(crate) fn poll_need(&self, waker: &Waker) -> Poll<()> {
        if self.waker.get().is_none() || self.working.get() > 0 {
            Poll::Ready(())
        } else {
            add(&self.spares, waker)
        }
    }

    /// Lets the spare threads run, because another thread cannot continue at once.
    pub(crate) fn need_spares(&self) {
        self.waker.set(None);
        self.spares.borrow_mut().drain(..).for_each(Waker::wake);
    }
}

impl Drop for Working<'_> {
    fn drop(&mut self) {
        self.0.working.update(|count| count - 1);
    }
}
