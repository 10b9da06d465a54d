//! Mutual exclusion of backtraces and forks. std holds a lock while it captures a backtrace; a fork made
//! meanwhile would inherit it locked, and deadlock at its first panic.
#![expect(clippy::disallowed_types, reason = "locked outside of worlds")]

use std::panic::PanicHookInfo;
use std::sync::{OnceLock, PoisonError, RwLock, RwLockWriteGuard};

use super::unguarded;

static LOCK: RwLock<()> = RwLock::new(());

/// Calls `f`, which may make a backtrace, while no thread forks.
pub(crate) fn without_forks<R>(f: impl FnOnce() -> R) -> R {
    unguarded(|| {
        let _no_fork = LOCK.read().unwrap_or_else(PoisonError::into_inner);
        f()
    })
}

/// From now on, blocks forks while a thread panics, since the panic hook captures a backtrace.
pub(crate) fn exclude_forks_in_panics() {
    static PREVIOUS: OnceLock<Hook> = OnceLock::new();
    wrap_panic_hook(&PREVIOUS, |info| without_forks(|| PREVIOUS.wait()(info)));
}

/// A panic hook.
pub(crate) type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

/// Moves the panic hook to `previous` and sets another one, unless that has happened.
///
/// The new hook must capture nothing, so that it owns no memory: each process of a world gets a copy, which it frees when it
/// sets its own hook.
pub(crate) fn wrap_panic_hook<F>(previous: &OnceLock<Hook>, hook: F)
where
    F: Fn(&PanicHookInfo<'_>) + Send + Sync + 'static,
{
    const { assert!(size_of::<F>() == 0) };
    previous.get_or_init(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(hook));
        previous
    });
}

/// Waits until no thread is capturing a backtrace, and blocks new ones until the result is dropped, here and
/// in the fork.
pub(crate) fn none() -> RwLockWriteGuard<'static, ()> {
    LOCK.write().unwrap_or_else(PoisonError::into_inner)
}
