//! Wakes threads that wait in `parking_lot` for another process or for the test.
//!
//! That crate keeps waiting threads in a static table, under the address of their lock or condition variable, the *key*. Each
//! process has its own table, so code outside of it finds no thread to wake. That code then records in the lock that no thread
//! waits. So if it changes the word at a key, the waiting thread is woken, and unparks that key in its own table.
//!
//! A lock may share its word with other data. A needless wake-up is harmless, since the thread checks the lock again.

mod table;
mod thread_data;

use std::cell::RefCell;
use std::ffi::c_long;

use parking_lot_core::{DEFAULT_UNPARK_TOKEN, unpark_all};

use super::LINKED;
use super::life::Running;
use super::points::{self, Goal};
use super::statics::Statics;
use super::thread::{self, Thread};
use super::waiting::answer_at_once;
use crate::engine::CONTEXT;
use crate::guard;
use crate::linux::kernel::Key;
pub(super) use thread_data::{ThreadData, install};

/// The threads that wait in `parking_lot` and have missed no wake-up, in the order of their arrival.
#[derive(Default)]
pub(super) struct Parked(RefCell<Vec<Waiter>>);

struct Waiter {
    thread: &'static Thread,
    data: ThreadData,
    /// The word at the key, as the thread's own process has left it.
    word: usize,
}

impl Waiter {
    /// Returns whether the code that has just run with these statics may have tried in vain to wake the thread.
    fn has_missed_wake_up(&mut self, in_place: Option<&Statics>) -> bool {
        // SAFETY: a waiter is listed only during its call.
        let Some(lock) = (unsafe { self.data.lock() }) else { return false };
        if lock.word == self.word {
            return false;
        }
        let own = self.thread.running.statics.of_process();
        if own.map(std::ptr::from_ref) == in_place.map(std::ptr::from_ref) {
            self.word = lock.word;
            return false;
        }
        // The address of a static variable now holds another copy of the lock.
        !own.into_iter().chain(in_place).any(|statics| statics.contain(lock.key))
    }
}

impl Parked {
    fn position(&self, thread: &Thread) -> Option<usize> {
        self.0.borrow().iter().position(|waiter| std::ptr::eq(waiter.thread, thread))
    }

    /// Forgets the threads of a process that has ended.
    pub(super) fn forget(&self, running: &Running) {
        self.0.borrow_mut().retain(|waiter| !std::ptr::eq(&*waiter.thread.running, running));
    }
}

/// Wakes the threads that have missed a wake-up. It must follow user code while that code's statics are still in place.
pub(super) fn wake_missed() {
    let mut waiters = LINKED.parked.0.borrow_mut();
    if waiters.is_empty() {
        return;
    }
    let in_place = LINKED.statics_in_place.get();
    for waiter in waiters.extract_if(.., |waiter| waiter.has_missed_wake_up(in_place)) {
        LINKED.kernel.futexes.wake(Key { space: 0, address: waiter.data.futex() }, 1, u32::MAX);
    }
}

/// Makes the futex call with which `parking_lot` blocks the running thread, and delivers a wake-up that it misses meanwhile.
///
/// # Safety
/// `data` must come from that call.
pub(super) unsafe fn wait(data: ThreadData, call: impl FnOnce() -> Option<c_long>) -> Option<c_long> {
    // SAFETY: the thread is in its call until this function returns.
    let lock = || unsafe { data.lock() };
    let Some(first) = lock() else { return call() };
    let thread = thread::current();
    // A thread can be preempted after it has joined the queue of a condition variable, as it releases the mutex. If the word
    // says that no thread waits, other code has tried to wake it meanwhile.
    if thread.points.was_held.take() && first.word == 0 {
        // SAFETY: the thread is in its call.
        unsafe { unpark(data) };
        return Some(-c_long::from(libc::EAGAIN));
    }
    let parked = &LINKED.parked;
    answer_at_once(|| parked.0.borrow_mut().push(Waiter { thread, data, word: first.word }));
    CONTEXT.with(|context| context.wake_missed.set(Some(wake_missed)));
    let result = call();
    if answer_at_once(|| parked.position(thread).map(|index| parked.0.borrow_mut().remove(index))).is_none() {
        // SAFETY: the thread is still in its call.
        unsafe { unpark(data) };
    }
    result
}

/// Does the same for code that cannot wait, by letting preempted threads run on. Returns whether it may try its lock again.
///
/// # Safety
/// `data` must come from a futex call of the running code.
pub(super) unsafe fn wait_outside(data: ThreadData) -> bool {
    // SAFETY: the code is in its call until this function returns.
    unsafe {
        let goal = data.lock().map(|lock| Goal::Parked { data, word: lock.word });
        let has_changed = goal.is_some_and(|goal| points::run_on(goal, |_| true) == Some(true));
        if has_changed {
            unpark(data);
        }
        has_changed
    }
}

/// Ends the wait of the running thread, unless that has happened. It gets no lock, and so acquires its lock by itself.
///
/// # Safety
/// The thread must be in the call from which `data` comes.
unsafe fn unpark(data: ThreadData) {
    // SAFETY: by this function's contract. This token hands over no lock.
    unsafe {
        if let Some(lock) = data.lock() {
            unpark_all(lock.key, DEFAULT_UNPARK_TOKEN);
        }
        if data.lock().is_some() {
            guard::unguarded(|| table::unpark(data));
        }
    }
}
