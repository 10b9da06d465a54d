//! The generic system call, which gives the same answers as the named functions.
//!
//! Cryptographic libraries in C get their random bytes this way, and std and `parking_lot` wait for locks.

use std::ffi::{c_int, c_long, c_void};

use libc::{clockid_t, size_t, timespec};

use super::process::{any_process, process};
use super::{Hooks, fail, interpose, random, refuse_wait, time, world};

const TIMED_WAIT: &str = "a wait with a time limit (futex; Condvar::wait_timeout, park_timeout, recv_timeout): the limit is in real time; \
     use sim::time::timeout";

interpose! {
    // Variadic in C. The kernel takes at most six arguments. Both calling conventions pass them like named
    // ones. If one is absent, some value from a register or the caller's frame is passed on, and the kernel
    // ignores it.
    fn syscall(
        number: c_long, a: c_long, b: c_long, c: c_long, d: c_long, e: c_long, f: c_long
    ) -> c_long, absent fail(libc::ENOSYS).into();
    // SAFETY: the caller's own arguments.
    if let Some(result) = unsafe { answer_futex(number, [a, b, c, d, e, f]) }
        // SAFETY: the caller's own arguments.
        .or_else(|| world().and_then(|hooks| unsafe { answer(hooks, number, [a, b, c, d]) }))
        // SAFETY: the caller's own arguments.
        .or_else(|| process().and_then(|calls| unsafe { (calls.system_call)(number, [a, b, c, d, e, f]) })) => result;
}

/// Returns the result of a futex operation on the threads of processes; `None` for any other.
///
/// # Safety
/// `arguments` must be valid for the system call `number`.
unsafe fn answer_futex(number: c_long, arguments: [c_long; 6]) -> Option<c_long> {
    if number != libc::SYS_futex {
        return None;
    }
    let [address, operation, count, ..] = arguments;
    let command = operation as c_int & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    if matches!(command, libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET) {
        // Threads of processes and other threads never wait at the same address.
        return any_process().map(|calls| (calls.wake)(address as usize, count)).filter(|woken| *woken > 0);
    }
    // SAFETY: the caller's own arguments.
    process().map(|calls| unsafe { (calls.futex)(arguments) })
}

/// Returns the result of a system call; `None` if it is to be passed on to the kernel.
///
/// # Safety
/// `arguments` must be valid for the system call `number`.
unsafe fn answer(hooks: &'static Hooks, number: c_long, arguments: [c_long; 4]) -> Option<c_long> {
    let [first, second, _, fourth] = arguments;
    match number {
        libc::SYS_getrandom => {
            // SAFETY: the first two arguments are a buffer and its length.
            unsafe { random::Source::World(hooks).fill(first as *mut c_void, second as size_t) };
            Some(second)
        }
        libc::SYS_clock_gettime => Some(match time::read(hooks, first as clockid_t) {
            // SAFETY: the second argument is null or valid for a write.
            Ok(nanos) => unsafe { time::put(second as *mut timespec, time::as_timespec(nanos)) }.into(),
            Err(errno) => fail(errno).into(),
        }),
        // A wait without a timeout ends when another thread releases the lock, which another world may hold
        // briefly.
        libc::SYS_futex if is_wait(second as c_int) && fourth != 0 => {
            // SAFETY: the fourth argument is a time.
            let limit = unsafe { time::as_nanos(fourth as *const timespec) };
            let command = second as c_int & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
            let clock = if second as c_int & libc::FUTEX_CLOCK_REALTIME == 0 {
                libc::CLOCK_MONOTONIC
            } else {
                libc::CLOCK_REALTIME
            };
            // Only this operation has a relative timeout; the others have a deadline.
            let now = if command == libc::FUTEX_WAIT { 0 } else { time::read(hooks, clock).unwrap_or(0) };
            refuse_wait(hooks, TIMED_WAIT, limit.saturating_sub(now));
            Some(fail(libc::ETIMEDOUT).into())
        }
        _ => None,
    }
}

fn is_wait(operation: c_int) -> bool {
    let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    matches!(command, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI)
}
