//! Clocks return the node's time. Sleeping on the thread is refused.

use std::ffi::{c_int, c_void};

use libc::{clockid_t, timespec, timeval};

use super::entrance::{Origin, answer};
use super::process::process;
use super::{Hooks, SKIPPED, fail, interpose, refuse, unguarded, world};
use crate::guard::trial;
use crate::linux::syscall::Call;

const NANOS: u64 = 1_000_000_000;

interpose! {
    fn clock_gettime(clock: clockid_t, out: *mut timespec) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => match read(hooks, clock) {
        // SAFETY: the caller's pointer is null or valid for a write.
        Ok(nanos) => unsafe { put(out, as_timespec(nanos)) },
        Err(errno) => fail(errno),
    };

    fn clock_getres(clock: clockid_t, out: *mut timespec) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => match read(hooks, clock) {
        Ok(_) if out.is_null() => 0,
        // SAFETY: the caller's pointer is null or valid for a write.
        Ok(_) => unsafe { put(out, as_timespec(1)) },
        Err(errno) => fail(errno),
    };

    fn gettimeofday(out: *mut timeval, zone: *mut c_void) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => {
        // SAFETY: the caller's pointer is null or valid for a write.
        unsafe { put(out, as_timeval(unguarded(hooks.wall_now))) }
    };

    // `time_t` is i64 on all covered platforms. musl's binding of that name is deprecated.
    fn time(out: *mut i64) -> i64, absent fail(libc::ENOSYS).into();
    if let Some(hooks) = world() => {
        let seconds = (unguarded(hooks.wall_now) / NANOS) as i64;
        if !out.is_null() {
            // SAFETY: not null, so the caller's pointer is valid for a write.
            unsafe { out.write(seconds) };
        }
        seconds
    };

    // This function returns its error instead of setting `errno`.
    fn clock_nanosleep(clock: clockid_t, flags: c_int, time: *const timespec, rest: *mut timespec) -> c_int, absent libc::ENOSYS;
    if let Some(result) = {
        let call = Call::new(libc::SYS_clock_nanosleep, [clock as u64, flags as u64, time as u64, rest as u64]);
        // SAFETY: the program has passed these to the function of libc, which needs them to be as valid.
        unsafe { answer(call, Origin::Function) }
    } => -result as c_int;

    fn usleep(micros: libc::c_uint) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: a valid time.
    if let Some(_hooks) = world() => unsafe { libc::nanosleep(&as_timespec(u64::from(micros) * 1000), std::ptr::null_mut()) };

    fn sleep(seconds: libc::c_uint) -> libc::c_uint, absent seconds;
    if let Some(_hooks) = world() => {
        let mut rest = as_timespec(0);
        // SAFETY: valid times.
        unsafe { libc::nanosleep(&as_timespec(u64::from(seconds) * NANOS), &raw mut rest) };
        rest.tv_sec as libc::c_uint
    };

    // Returns the CPU time used so far, in microseconds.
    fn clock() -> libc::clock_t, absent -1;
    if let Some(hooks) = world() => {
        read(hooks, libc::CLOCK_PROCESS_CPUTIME_ID).map_or(-1, |nanos| (nanos / 1000) as libc::clock_t)
    };

    // Real resource usage differs between runs.
    fn getrusage(who: c_int, usage: *mut libc::rusage) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => {
        // SAFETY: zero is valid for all parts.
        let mut used: libc::rusage = unsafe { std::mem::zeroed() };
        trial::abandon(&"`getrusage`");
        // Other nodes have no such clock, and no process has children.
        if process().is_some() && who != libc::RUSAGE_CHILDREN {
            used.ru_utime = as_timeval(read(hooks, libc::CLOCK_PROCESS_CPUTIME_ID).unwrap_or(0));
        }
        // SAFETY: the caller's pointer is null or valid for a write.
        unsafe { put(usage, used) }
    };
}

/// Returns the clock's time in nanoseconds, or an `errno`.
#[inline]
pub(super) fn read(hooks: &Hooks, clock: clockid_t) -> Result<u64, c_int> {
    // tokio reads this clock several times for each message.
    if clock == libc::CLOCK_MONOTONIC
        && let Some(nanos) = process().and_then(|calls| (calls.monotonic_now)())
    {
        return Ok(nanos.saturating_add(SKIPPED.get()));
    }
    read_any(hooks, clock)
}

#[inline(never)]
fn read_any(hooks: &Hooks, clock: clockid_t) -> Result<u64, c_int> {
    if let Some(calls) = process() {
        (calls.before_clock)();
    }
    match clock {
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME
        | libc::CLOCK_BOOTTIME_ALARM => Ok(unguarded(hooks.monotonic_now).saturating_add(SKIPPED.get())),
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM | libc::CLOCK_TAI => {
            Ok(unguarded(hooks.wall_now).saturating_add(SKIPPED.get()))
        }
        // As if a process computed all the time.
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID if process().is_some() => {
            Ok(unguarded(hooks.monotonic_now))
        }
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => {
            refuse(hooks, "clock_gettime of used CPU time: it differs between runs; use sim::time::Instant");
            Err(libc::EINVAL)
        }
        // A negative id denotes the CPU-time clock of a specific thread or process.
        ..0 if process().is_some() => Ok(unguarded(hooks.monotonic_now)),
        _ => {
            refuse(hooks, "clock_gettime of a clock that nodes do not have; use sim::time::Instant");
            Err(libc::EINVAL)
        }
    }
}

/// # Safety
/// `time` must be null or valid for a read.
pub(crate) unsafe fn as_nanos(time: *const timespec) -> u64 {
    if time.is_null() {
        return 0;
    }
    // SAFETY: not null, so valid for a read by this function's contract.
    let time = unsafe { time.read() };
    (time.tv_sec as u64).saturating_mul(NANOS).saturating_add(time.tv_nsec as u64)
}

pub(super) fn as_timespec(nanos: u64) -> timespec {
    timespec { tv_sec: (nanos / NANOS) as _, tv_nsec: (nanos % NANOS) as _ }
}

fn as_timeval(nanos: u64) -> timeval {
    timeval { tv_sec: (nanos / NANOS) as _, tv_usec: (nanos % NANOS / 1000) as _ }
}

/// # Safety
/// `out` must be valid for a write, or null, which is an error.
pub(super) unsafe fn put<T>(out: *mut T, value: T) -> c_int {
    if out.is_null() {
        return fail(libc::EFAULT);
    }
    // SAFETY: not null, so valid for a write by this function's contract.
    unsafe { out.write(value) };
    0
}
