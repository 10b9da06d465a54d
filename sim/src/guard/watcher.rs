//! Tracks the invariant that a thread is checking, so that a report can name one that blocks.

use std::cell::Cell;
use std::panic::Location;

thread_local! {
    static SITE: Cell<Option<&'static Location<'static>>> = const { Cell::new(None) };
}

/// Runs the check of the watcher that was added at `site`.
pub(crate) fn as_watcher<R>(site: &'static Location<'static>, check: impl FnOnce() -> R) -> R {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            SITE.set(None);
        }
    }
    SITE.set(Some(site));
    let _reset = Reset;
    check()
}

/// Returns where the running watcher was added, if one runs.
pub(crate) fn running_watcher() -> Option<&'static Location<'static>> {
    SITE.get()
}
