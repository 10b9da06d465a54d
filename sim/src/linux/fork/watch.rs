//! A watchdog for the thread of a world. If a step hangs, the caller learns which one, and the rest of the
//! program continues.
#![expect(unsafe_code, reason = "asks the operating system for the time that a thread has used")]

use std::os::unix::thread::JoinHandleExt;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use libc::pthread_t;

use super::is_fork;
use super::meter::{Excess, Meter};
use super::progress::{self, State, Step};
use crate::guard::{EXIT, fresh_thread, on_fresh_thread, unguarded};
use crate::linux::host_proc;

/// The watchdog's polling interval.
const INTERVAL: Duration = Duration::from_millis(500);

/// Runs `f` on a new thread, as [`on_fresh_thread`] does, and detects if the world that `f` runs
/// hangs.
///
/// # Errors
/// If the thread uses `limit` of CPU time without calling the simulator, or is blocked for that
/// long. The error describes what was running, and the thread is leaked.
///
/// # Panics
/// If `f` panics, and if the operating system cannot start another thread.
pub fn on_watched_thread<R: Send + 'static>(
    hash_seed: u64,
    stack_size: usize,
    limit: Duration,
    f: impl FnOnce() -> R + Send + 'static,
) -> Result<R, String> {
    if is_fork() {
        // The parent is the watchdog, because statics are swapped in this process.
        return Ok(on_fresh_thread(hash_seed, stack_size, || {
            progress::answer_on_this_thread();
            f()
        }));
    }
    unguarded(|| {
        let state = Arc::new(State::default());
        let (own_state, (begins, events)) = (Arc::clone(&state), mpsc::channel());
        let started = fresh_thread::builder(stack_size).spawn(move || {
            // Before the first signal, whose handler cannot allocate.
            progress::use_on_this_thread(own_state);
            // The receiver waits for this thread.
            let _ = begins.send(host_proc::folder_of_this_thread().ok());
            // Dropped at the end, also by a panic.
            let _ends = begins;
            fresh_thread::fix_hash_keys(hash_seed);
            f()
        });
        let thread = started.unwrap_or_else(|error| panic!("cannot start a thread for a world: {error}"));
        let folder = events.recv().expect("the thread sends its folder first");
        // The cast is for musl, where it is a pointer.
        let mut watch = Watch::new(thread.as_pthread_t() as pthread_t, folder, state, limit);
        let interval = INTERVAL.min(limit);
        while events.recv_timeout(interval) == Err(mpsc::RecvTimeoutError::Timeout) {
            if watch.state.is_blocked() {
                return Err(watch.state.description());
            }
            if watch.state.has_exited() {
                return Err(EXIT.to_owned());
            }
            if let Some(description) = watch.look(interval) {
                return Err(description);
            }
        }
        thread.join().map_or_else(|panic| resume_unwind(panic), Ok)
    })
}

/// Observes one thread.
struct Watch {
    thread: pthread_t,
    state: Arc<State>,
    meter: Meter,
    /// The event count at the last poll, and for how many polls it has been unchanged.
    events: Option<u64>,
    repeats: u32,
}

impl Watch {
    fn new(thread: pthread_t, folder: Option<PathBuf>, state: Arc<State>, limit: Duration) -> Watch {
        let mut clock = 0;
        // SAFETY: the thread has not been joined.
        unsafe { libc::pthread_getcpuclockid(thread, &raw mut clock) };
        let meter = Meter::new(clock, folder, limit);
        Watch { thread, state, meter, events: None, repeats: 0 }
    }

    /// Polls the thread. Returns a description of its step if that hangs.
    fn look(&mut self, interval: Duration) -> Option<String> {
        let excess = self.meter.measure(interval)?;
        self.meter.reset();
        let step = self.ask();
        self.repeats = if self.events == Some(step.events) { self.repeats + 1 } else { 0 };
        self.events = Some(step.events);
        (self.repeats >= step.patience(excess)).then(|| {
            let why = match excess {
                Excess::IsBlocked => {
                    "is blocked: it waits for a lock, a channel or a thread of std, which only another task could \
                     release. Use those of `sim::sync`"
                }
                Excess::Computes => {
                    "has run for a long time without using the simulator: it computes or spins"
                }
            };
            format!("{} {why}", step.description)
        })
    }

    fn ask(&self) -> Step {
        progress::install();
        // SAFETY: the thread has not been joined, and the signal has a handler.
        self.state.ask(|signal| _ = unsafe { libc::pthread_kill(self.thread, signal) }, &self.meter)
    }
}
