//! The simulator's panic hook, which stays the one that std calls. A hook that the program sets is kept here, and runs after it.
#![expect(clippy::disallowed_types, reason = "the lock replaces that of std's hook")]

use std::panic::PanicHookInfo;
use std::sync::{OnceLock, PoisonError, RwLock};

use super::without_forks;

/// A panic hook.
pub(crate) type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

/// What records the panics of worlds.
pub(crate) struct Recorder {
    /// Returns whether this thread runs a world.
    pub(crate) applies: fn() -> bool,
    pub(crate) record: fn(&PanicHookInfo<'_>),
}

static RECORDER: OnceLock<Recorder> = OnceLock::new();

/// The hook that was set before the simulator's.
static EARLIER_HOOK: OnceLock<Hook> = OnceLock::new();

/// The hook that the program has set since. Each process has its own, and `linked/space/inheritance.rs` knows this name.
static PANIC_HOOK: RwLock<Option<Hook>> = RwLock::new(None);

/// Sets the simulator's panic hook, once per process, and keeps the program from replacing it.
pub(crate) fn install() {
    EARLIER_HOOK.get_or_init(|| {
        let earlier = std::panic::take_hook();
        std::panic::set_hook(Box::new(on_panic));
        #[cfg(has_kernel)]
        crate::linux::interpose::panic_hook::redirect(
            |hook| drop(replace_hook(Some(hook))),
            || replace_hook(None),
        );
        earlier
    });
}

/// Does the same, and passes the panics of worlds to a recorder instead of printing them.
pub(crate) fn record_with(recorder: Recorder) {
    RECORDER.get_or_init(|| recorder);
    install();
}

fn recorder() -> Option<&'static Recorder> {
    RECORDER.get().filter(|recorder| (recorder.applies)())
}

/// Replaces the program's hook as `set_hook` and `take_hook` of std would, and returns the previous one.
#[cfg(has_kernel)]
fn replace_hook(hook: Option<Hook>) -> Hook {
    assert!(!std::thread::panicking(), "cannot modify the panic hook from a panicking thread");
    // The simulator takes this lock at each panic, so no thread may be preempted while it holds it.
    let previous = super::unguarded(|| {
        std::mem::replace(&mut *PANIC_HOOK.write().unwrap_or_else(PoisonError::into_inner), hook)
    });
    previous.unwrap_or_else(|| Box::new(default_hook))
}

fn on_panic(info: &PanicHookInfo<'_>) {
    if let Some(recorder) = recorder() {
        (recorder.record)(info);
    }
    match &*PANIC_HOOK.read().unwrap_or_else(PoisonError::into_inner) {
        Some(hook) => hook(info),
        None => default_hook(info),
    }
}

/// Prints a panic, unless it is in a world. That may capture a backtrace, during which no thread may fork.
fn default_hook(info: &PanicHookInfo<'_>) {
    if recorder().is_none() {
        without_forks(|| EARLIER_HOOK.wait()(info));
    }
}
