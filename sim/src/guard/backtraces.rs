//! Mutual exclusion of backtraces and forks. std holds a lock while it captures a backtrace; a fork made
//! meanwhile would inherit it locked, and deadlock at its first panic.
#![expect(clippy::disallowed_types, reason = "locked outside of worlds")]

use std::sync::{PoisonError, RwLock, RwLockWriteGuard};

use super::unguarded;

static LOCK: RwLock<()> = RwLock::new(());

/// Calls `f`, which may make a backtrace, while no thread forks.
pub(crate) fn without_forks<R>(f: impl FnOnce() -> R) -> R {
    unguarded(|| {
        let _no_fork = LOCK.read().unwrap_or_else(PoisonError::into_inner);
        f()
    })
}

/// Waits until no thread is capturing a backtrace, and blocks new ones until the result is dropped, here and
/// in the fork.
pub(crate) fn none() -> RwLockWriteGuard<'static, ()> {
    LOCK.write().unwrap_or_else(PoisonError::into_inner)
}
