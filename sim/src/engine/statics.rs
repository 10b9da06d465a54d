//! Restores the test's static variables after the turn of a linked process.
//!
//! A process leaves its statics in place when its turn ends, because the next step is usually another turn. So the main loop calls
//! [`restore`] before it runs any other code that may use statics: a task, a destructor, a waker, a watcher or a strategy.

use std::task::Waker;

use super::{ThreadContext, executor};

/// The functions that the main loop needs while the statics of a process are in place.
pub(crate) struct Hooks {
    /// Swaps in the test's statics.
    pub(crate) restore: fn(),
    /// Returns whether a waker belongs to the simulated kernel, which uses no statics.
    pub(crate) is_of_kernel: fn(&Waker) -> bool,
}

/// Swaps in the test's statics, if a process has left its own in place.
#[inline]
pub(crate) fn restore(context: &ThreadContext) {
    if let Some(hooks) = context.foreign_statics.take() {
        (hooks.restore)();
    }
}

/// Calls a waker. Any but those of the simulator get the test's statics.
#[inline]
pub(crate) fn wake(context: &ThreadContext, waker: Waker) {
    let is_user_code = |hooks: &Hooks| !(hooks.is_of_kernel)(&waker) && executor::task_of(&waker).is_none();
    if context.foreign_statics.get().is_some_and(is_user_code) {
        restore(context);
    }
    waker.wake();
    wake_missed(context);
}

/// Wakes the threads that code with the test's statics could not find, because `parking_lot` lists them in those of their process.
#[inline(always)]
pub(crate) fn wake_missed(context: &ThreadContext) {
    if let Some(wake) = context.wake_missed.get()
        && context.foreign_statics.get().is_none()
    {
        wake();
    }
}
