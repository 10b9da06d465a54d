//! Calls that only a process may make: blocking calls, sockets, name look-ups and threads. They are refused
//! for ordinary nodes, which must not block.

use std::ffi::{c_char, c_int, c_long, c_void};
use std::sync::OnceLock;

use libc::{addrinfo, pthread_attr_t, pthread_t};

use crate::guard::standing::{self, STANDING, Standing};

/// The main function of a thread, in C.
pub(crate) type ThreadMain = extern "C" fn(*mut c_void) -> *mut c_void;

/// The type of `pthread_create`.
pub(crate) type CreateThread =
    unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, ThreadMain, *mut c_void) -> c_int;

/// The answers to calls by the code of a process. Each returns what the function of libc would.
///
/// Arguments that are pointers must be valid for the function of libc to which they were passed.
pub(crate) struct ProcessCalls {
    /// Waits for a number of nanoseconds.
    pub(crate) sleep: fn(u64),
    /// Called before a clock is read. May advance virtual time.
    pub(crate) before_clock: fn(),
    /// `socket`
    pub(crate) socket: fn(c_int, c_int, c_int) -> c_int,
    /// `open`, with its path and flags. Returns `None` for a file of the machine.
    pub(crate) open: unsafe fn(*const c_char, c_int) -> Option<c_int>,
    /// `getaddrinfo`
    pub(crate) look_up: unsafe fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int,
    /// `pthread_create`, which is the first argument.
    pub(crate) create_thread:
        unsafe fn(CreateThread, *mut pthread_t, *const pthread_attr_t, ThreadMain, *mut c_void) -> c_int,
    /// The system call `futex`, except for waking.
    pub(crate) futex: unsafe fn([c_long; 6]) -> c_long,
    /// Any other system call, by number. Returns `None` to pass it to the real kernel.
    pub(crate) system_call: unsafe fn(c_long, [c_long; 6]) -> Option<c_long>,
    /// Wakes up to this many threads of processes that wait at an address. Returns their number. Code outside of
    /// processes calls this, too.
    pub(crate) wake: fn(usize, c_long) -> c_long,
}

static CALLS: OnceLock<ProcessCalls> = OnceLock::new();

/// Sets the answers. Only the first call has an effect.
pub(crate) fn install(calls: ProcessCalls) {
    CALLS.get_or_init(|| calls);
}

/// Records that this thread runs the code of a process from here on.
pub(crate) fn enter() {
    standing::replace(Standing::Process);
}

/// Runs code of the process, a signal handler, while the simulator answers one of its calls.
pub(crate) fn run_code<R>(f: impl FnOnce() -> R) -> R {
    let before = standing::replace(Standing::Process);
    let result = f();
    standing::replace(before);
    result
}

/// Returns the answers if this thread runs the code of a process.
#[inline]
pub(crate) fn process() -> Option<&'static ProcessCalls> {
    match STANDING.get() {
        Standing::Process => CALLS.get(),
        _ => None,
    }
}

/// Returns the answers if this program has processes.
pub(super) fn any_process() -> Option<&'static ProcessCalls> {
    CALLS.get()
}
