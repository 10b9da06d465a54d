//! Lets a command save its results after Ctrl-C or SIGTERM.
//!
//! After the first signal, every pool of workers returns an error. The command writes what it has, and the
//! process then ends by that signal, as its shell expects. A later signal ends it at once.
//!
//! The handler itself sets the flag. Ctrl-C also kills the workers and their programs, and a thread that waited
//! for the signal could be too late to keep those deaths from counting as results.
#![expect(unsafe_code, reason = "the standard library cannot handle signals")]

use std::ffi::c_int;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicI32, AtomicU64};

use super::wall::Stopwatch;

const SIGNALS: &[c_int] = &[
    libc::SIGINT,
    libc::SIGTERM,
    #[cfg(unix)]
    libc::SIGHUP,
];

/// The time within which signals count as one. `timeout` signals both the process and its group.
const REPETITION_MS: u64 = 500;

/// The first signal, or 0.
static FIRST_SIGNAL: AtomicI32 = AtomicI32::new(0);

static FIRST_SIGNAL_AT_MS: AtomicU64 = AtomicU64::new(u64::MAX);

static CLOCK: OnceLock<Stopwatch> = OnceLock::new();

/// Restores the earlier handlers when it is dropped.
#[must_use = "signals are only caught while it exists"]
pub(crate) struct SignalGuard(Vec<libc::sighandler_t>);

/// Catches the signals, except those that the process was told to ignore, as by `nohup`.
pub(crate) fn catch() -> SignalGuard {
    CLOCK.get_or_init(Stopwatch::start);
    let install = |&signal: &c_int| {
        // SAFETY: `handle` only uses atomics, the monotonic clock and other async-signal-safe functions.
        unsafe {
            let earlier = libc::signal(signal, handle as extern "C" fn(c_int) as libc::sighandler_t);
            if earlier == libc::SIG_IGN {
                libc::signal(signal, earlier);
            }
            earlier
        }
    };
    SignalGuard(SIGNALS.iter().map(install).collect())
}

impl Drop for SignalGuard {
    fn drop(&mut self) {
        for (signal, earlier) in SIGNALS.iter().zip(&self.0) {
            // SAFETY: this was the signal's handler before.
            unsafe { libc::signal(*signal, *earlier) };
        }
    }
}

extern "C" fn handle(signal: c_int) {
    _ = FIRST_SIGNAL.compare_exchange(0, signal, SeqCst, SeqCst);
    let now = CLOCK.get().map_or(0, |clock| clock.elapsed().as_millis() as u64);
    if now.saturating_sub(FIRST_SIGNAL_AT_MS.fetch_min(now, SeqCst)) > REPETITION_MS {
        end_if_caught();
    }
}

/// Returns the name of the signal that was caught, if any.
pub(crate) fn signal() -> Option<&'static str> {
    match FIRST_SIGNAL.load(SeqCst) {
        0 => None,
        libc::SIGINT => Some("Ctrl-C"),
        libc::SIGTERM => Some("SIGTERM"),
        _ => Some("SIGHUP"),
    }
}

/// Ends the process by the signal that was caught, if any.
pub(super) fn end_if_caught() {
    let signal @ 1.. = FIRST_SIGNAL.load(SeqCst) else { return };
    // SAFETY: the calls take no pointers, and are async-signal-safe.
    unsafe {
        if cfg!(unix) {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
        // Process 1 of a container survives its own signal.
        libc::_exit(128 + signal)
    }
}
