//! Intercepts the libc calls that only a linked process may make: blocking calls, sockets, name
//! look-ups and threads. They are refused for native nodes, which must not block.

use std::ffi::{c_char, c_int, c_long, c_void};
use std::sync::OnceLock;

use libc::{addrinfo, pthread_attr_t, pthread_t};

use crate::guard::role::{self, ROLE, ThreadRole};
use crate::linux::syscall::Call;

/// The main function of a thread, in C.
pub(crate) type ThreadMain = extern "C" fn(*mut c_void) -> *mut c_void;

/// The type of `pthread_create`.
pub(crate) type CreateThread =
    unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, ThreadMain, *mut c_void) -> c_int;

/// The answers to calls by the code of a process.
///
/// Arguments that are pointers must be valid for the function of libc to which they were passed.
pub(crate) struct ProcessCalls {
    /// Answers a system call of a process: returns its result, or a negated error number. `None` passes it to Linux.
    pub(crate) system_call: unsafe fn(&Call) -> Option<c_long>,
    /// Does the same for other code, which may wake the threads of a process and may have its descriptors.
    pub(crate) from_outside: unsafe fn(Call) -> Option<c_long>,
    /// Reads the monotonic clock in nanoseconds. Returns `None` if that needs the steps which other clocks take.
    pub(crate) monotonic_now: fn() -> Option<u64>,
    /// Called before a clock is read. May advance virtual time.
    pub(crate) before_clock: fn(),
    /// Returns the number of CPUs, from 1 to 64.
    pub(crate) processors: fn() -> u32,
    /// Makes the switch that is due at a preemption point, and returns the number of points until the next call.
    pub(crate) renew_points: fn() -> u64,
    /// `getaddrinfo`
    pub(crate) look_up: unsafe fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int,
    /// `pthread_create`, which is the first argument.
    pub(crate) create_thread:
        unsafe fn(CreateThread, *mut pthread_t, *const pthread_attr_t, ThreadMain, *mut c_void) -> c_int,
}

static CALLS: OnceLock<ProcessCalls> = OnceLock::new();

/// Sets the answers. Only the first call has an effect.
pub(crate) fn install(calls: ProcessCalls) {
    CALLS.get_or_init(|| calls);
}

/// Records that this thread runs the code of a process from here on.
pub(crate) fn enter() {
    role::replace(ThreadRole::Process);
}

/// Runs code of the process, a signal handler, while the simulator answers one of its calls.
pub(crate) fn run_code<R>(f: impl FnOnce() -> R) -> R {
    let before = role::replace(ThreadRole::Process);
    let result = f();
    role::replace(before);
    result
}

/// Returns the answers if this thread runs the code of a process.
#[inline]
pub(crate) fn process() -> Option<&'static ProcessCalls> {
    match ROLE.get() {
        ThreadRole::Process => CALLS.get(),
        _ => None,
    }
}

/// Returns the answers if this program has processes.
pub(crate) fn any_process() -> Option<&'static ProcessCalls> {
    CALLS.get()
}
