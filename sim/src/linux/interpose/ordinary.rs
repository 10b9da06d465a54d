//! Handles system calls from native nodes, which have no simulated kernel. Requests for the time or
//! for random bytes are answered; calls that would block or need a kernel are refused.

use std::ffi::{CStr, c_char, c_int, c_long, c_void};

use libc::{clockid_t, timespec};

use super::entrance::Origin;
use super::{Hooks, blocked, random, refuse, refuse_wait, time};
use crate::guard::output::{self, Standard};
use crate::guard::trial;
use crate::linux::syscall::Call;

const TIMED_WAIT: &str = "a wait with a time limit (futex; Condvar::wait_timeout, park_timeout, recv_timeout): the limit is in real time; \
     use sim::time::timeout";
const SLEEP: &str = "std::thread::sleep (clock_nanosleep): blocks the whole world; use sim::time::sleep";
const RUNTIME: &str = "a tokio runtime (epoll_create1): it waits in real time; use the functions of `sim`";
const NETWORK: &str = "std::net (socket): reaches the real network; use sim::net";
const RANDOM: &str = "open of a random device: its output differs between runs; use sim::rand";

const DEVICES: [&CStr; 3] = [c"/dev/urandom", c"/dev/random", c"/dev/hwrng"];

/// Returns the result of a call, or a negated error number. `None` if it is none of these.
///
/// # Safety
/// The arguments must be valid for the call.
pub(super) unsafe fn answer(hooks: &'static Hooks, call: Call, origin: Origin) -> Option<c_long> {
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    if let Some(result) = unsafe { trial::check_call(call) } {
        return Some(result);
    }
    let [first, second, third, fourth, ..] = call.arguments;
    let refused = |what, errno: c_int| {
        refuse(hooks, what);
        Some(-c_long::from(errno))
    };
    // An error would make std's `sleep` panic or retry endlessly, so it returns at once as if the time had passed.
    let slept = |nanos| {
        refuse_wait(hooks, SLEEP, nanos);
        Some(0)
    };
    // SAFETY: only for arguments that are null or a time.
    let nanos = |address| unsafe { time::as_nanos(address as *const timespec) };
    // SAFETY: only for arguments that end in a zero byte.
    let text = |address| unsafe { CStr::from_ptr(address as *const c_char) };
    let until = |clock, address| nanos(address).saturating_sub(time::read(hooks, clock).unwrap_or(0));
    match call.number {
        libc::SYS_getrandom => {
            // SAFETY: the first two arguments are a buffer and its length.
            unsafe { random::Source::World(hooks).fill(first as *mut c_void, second as usize) };
            Some(second as c_long)
        }
        libc::SYS_clock_gettime => Some(match time::read(hooks, first as clockid_t) {
            Ok(_) if second == 0 => -c_long::from(libc::EFAULT),
            // SAFETY: the second argument is valid for a write.
            Ok(nanos) => unsafe { time::put(second as *mut timespec, time::as_timespec(nanos)) }.into(),
            Err(errno) => -c_long::from(errno),
        }),
        libc::SYS_nanosleep => slept(nanos(first)),
        libc::SYS_clock_nanosleep if second as c_int & libc::TIMER_ABSTIME != 0 => {
            slept(until(first as clockid_t, third))
        }
        libc::SYS_clock_nanosleep => slept(nanos(third)),
        // Without files, `poll` is a sleep.
        libc::SYS_ppoll if second == 0 && third == 0 => slept(u64::MAX),
        libc::SYS_ppoll if second == 0 && nanos(third) > 0 => slept(nanos(third)),
        libc::SYS_futex if blocked::may_block(call) => {
            // SAFETY: the pointers in the call are valid for it, as this function requires.
            Some(unsafe { blocked::wait(call) })
        }
        libc::SYS_futex if fourth != 0 => {
            let is_wall_clock = second as c_int & libc::FUTEX_CLOCK_REALTIME != 0;
            let clock = if is_wall_clock { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
            let timeout = match second as c_int & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
                libc::FUTEX_WAIT => nanos(fourth),
                libc::FUTEX_WAIT_BITSET | libc::FUTEX_LOCK_PI => until(clock, fourth),
                _ => return None,
            };
            refuse_wait(hooks, TIMED_WAIT, timeout);
            Some(-c_long::from(libc::ETIMEDOUT))
        }
        libc::SYS_openat if second != 0 && DEVICES.contains(&text(second)) => refused(RANDOM, libc::ENOENT),
        libc::SYS_write | libc::SYS_writev if matches!(first as c_int, 1 | 2) && second != 0 => {
            // SAFETY: the buffers of the write are readable, as this function requires.
            Some(unsafe { print(call) })
        }
        libc::SYS_epoll_create1 => refused(RUNTIME, libc::EACCES),
        libc::SYS_socket if origin == Origin::Function => refused(NETWORK, libc::EACCES),
        _ => None,
    }
}

/// Answers `write` or `writev` for a standard stream.
///
/// # Safety
/// The arguments must be valid for the call, and its address must not be null.
unsafe fn print(call: Call) -> c_long {
    let [number, address, count, ..] = call.arguments;
    let stream = if number as c_int == 1 { Standard::Output } else { Standard::Errors };
    let whole = [libc::iovec { iov_base: address as *mut c_void, iov_len: count as usize }];
    let parts = match call.number {
        libc::SYS_write => &whole[..],
        // SAFETY: the caller's array.
        _ => unsafe {
            std::slice::from_raw_parts(address as *const libc::iovec, (count as c_int).max(0) as usize)
        },
    };
    for part in parts.iter().filter(|part| part.iov_len > 0) {
        // SAFETY: the caller's bytes.
        output::write(stream, unsafe { std::slice::from_raw_parts(part.iov_base.cast(), part.iov_len) });
    }
    parts.iter().map(|part| part.iov_len as c_long).sum()
}
