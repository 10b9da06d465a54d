//! Lets a command shut down cleanly after Ctrl-C, SIGTERM or SIGHUP, which all commands treat alike.
//!
//! After the first signal, every pool of workers returns an error. The command writes what it has, and the
//! process then ends by that signal, as its shell expects. For a server or a load, the signal is the usual way to end, so
//! they wait for it with [`until`] and keep their exit code. A later signal ends the process at once.
//!
//! The handler itself sets the flag. Ctrl-C also kills the workers and their programs, and a thread that waited
//! for the signal could be too late to keep those deaths from counting as results.
#![expect(unsafe_code, reason = "the standard library cannot handle signals")]

use std::ffi::c_int;
use std::pin::pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64};
use std::sync::{Once, OnceLock};
use std::task::Poll;
use std::time::Duration;

use stormglass_sim::time::sleep;

use super::Stopwatch;

const SIGNALS: &[c_int] = &[
    libc::SIGINT,
    libc::SIGTERM,
    #[cfg(unix)]
    libc::SIGHUP,
    #[cfg(windows)]
    SIGBREAK,
];

/// The signal of Ctrl-Break on Windows.
const SIGBREAK: c_int = 21;

/// The interval at which a waiting command looks for a signal. A handler can safely set a flag, but not wake a task.
pub const POLL: Duration = Duration::from_millis(20);

/// The time within which signals count as one. `timeout` signals both the process and its group.
const REPETITION_MS: u64 = 500;

/// The first signal, or 0.
static FIRST_SIGNAL: AtomicI32 = AtomicI32::new(0);

static FIRST_SIGNAL_AT_MS: AtomicU64 = AtomicU64::new(u64::MAX);

/// Whether the command has taken the first signal as the regular end of its work.
static IS_ACCEPTED: AtomicBool = AtomicBool::new(false);

/// Whether nothing is left to shut down cleanly, so that even the first signal ends the process.
static IS_OVER: AtomicBool = AtomicBool::new(false);

static CLOCK: OnceLock<Stopwatch> = OnceLock::new();

/// Restores the earlier handlers when it is dropped.
#[must_use = "signals are only caught while it exists"]
pub struct SignalGuard(Vec<libc::sighandler_t>);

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

/// Ignores Ctrl-C, while it is meant for a child that shares the terminal.
pub fn ignore_ctrl_c() -> SignalGuard {
    // SAFETY: `SIG_IGN` installs no handler, so no code runs when the signal arrives.
    SignalGuard(vec![unsafe { libc::signal(SIGNALS[0], libc::SIG_IGN) }])
}

/// Catches the signals until the process ends.
pub fn listen() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| std::mem::forget(catch()));
}

/// Lets even the first signal end the process from now on. The handler stays, since process 1 ignores a signal without one.
pub fn stop_listening() {
    IS_OVER.store(true, SeqCst);
}

/// Returns whether a signal has arrived since [`listen`]. The caller then ends its work, and chooses the exit code.
pub fn accept() -> bool {
    let has_arrived = signal().is_some();
    IS_ACCEPTED.fetch_or(has_arrived, SeqCst);
    has_arrived
}

/// Runs a task on the host. Returns its result, or `None` if a signal came first.
pub async fn until<T>(task: impl Future<Output = T>) -> Option<T> {
    listen();
    let (mut task, mut pause) = (pin!(task), pin!(sleep(POLL)));
    // The signal is checked first, because it may also have ended a child for which the task waits.
    std::future::poll_fn(|context| {
        if accept() {
            return Poll::Ready(None);
        }
        while pause.as_mut().poll(context).is_ready() {
            pause.set(sleep(POLL));
        }
        task.as_mut().poll(context).map(Some)
    })
    .await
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
    let is_first = FIRST_SIGNAL.compare_exchange(0, signal, SeqCst, SeqCst).is_ok();
    let now = CLOCK.get().map_or(0, |clock| clock.elapsed().as_millis() as u64);
    let is_later = now.saturating_sub(FIRST_SIGNAL_AT_MS.fetch_min(now, SeqCst)) > REPETITION_MS;
    if is_later || is_first && IS_OVER.load(SeqCst) {
        end_if_caught();
    }
}

/// Returns the name of the signal that was caught, if any.
pub(crate) fn signal() -> Option<&'static str> {
    match FIRST_SIGNAL.load(SeqCst) {
        0 => None,
        libc::SIGINT => Some("Ctrl-C"),
        libc::SIGTERM => Some("SIGTERM"),
        SIGBREAK => Some("Ctrl-Break"),
        _ => Some("SIGHUP"),
    }
}

/// Ends the process by the signal that was caught, unless the command has accepted it.
pub(super) fn end_unless_accepted() {
    if !IS_ACCEPTED.load(SeqCst) {
        end_if_caught();
    }
}

/// Ends the process by the signal that was caught, if any.
pub fn end_if_caught() {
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
