//! Detects a native node or a watcher that blocks its world's only thread, for example on a `std::sync::Mutex`.

use std::ffi::c_long;
use std::time::Duration;

use super::{time, unguarded};
use crate::guard::{is_fork, is_guarded, progress};
use crate::linux::fork::usage::are_other_threads_asleep;
use crate::linux::syscall::Call;

/// The number of consecutive periods in which the program must stand still. One is not enough, since the host may have
/// suspended the whole program for that long.
const PERIODS: u32 = 3;

/// Returns whether a call is a futex wait without a timeout, in a guarded world.
pub(super) fn may_block(call: Call) -> bool {
    let [_, operation, _, timeout, ..] = call.arguments;
    call.number == libc::SYS_futex
        && timeout == 0
        && matches!(operation as i32 & 0x7f, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET)
        && is_guarded()
}

/// Makes a futex wait that has no timeout. It can only end by a thread outside of the world, such as that of another test. So if
/// the whole program stands still for a while, the run ends here with a report.
///
/// # Safety
/// The arguments must be valid for the call.
pub(super) unsafe fn wait(call: Call) -> c_long {
    let [address, operation, value, _, second, bits] = call.arguments;
    let period = Duration::from_secs(if is_fork() { 1 } else { 3 }) / PERIODS;
    let bits = if operation as i32 & 0x7f == libc::FUTEX_WAIT { u64::from(u32::MAX) } else { bits };
    let operation = operation as i32 & libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_WAIT_BITSET;
    unguarded(|| {
        let mut idle_periods = 0;
        while idle_periods < PERIODS {
            let used = now(libc::CLOCK_PROCESS_CPUTIME_ID);
            let deadline = time::as_timespec((now(libc::CLOCK_MONOTONIC) + period).as_nanos() as u64);
            // SAFETY: the caller's own arguments, and a valid time.
            let result = unsafe {
                libc::syscall(libc::SYS_futex, address, operation, value, &raw const deadline, second, bits)
            };
            match std::io::Error::last_os_error().raw_os_error().filter(|_| result < 0) {
                None => return result,
                Some(libc::ETIMEDOUT) => {
                    // On a busy host, the thread that will end the wait may be waiting for a CPU.
                    let is_idle = now(libc::CLOCK_PROCESS_CPUTIME_ID) - used < period / 200
                        && are_other_threads_asleep();
                    idle_periods = if is_idle { idle_periods + 1 } else { 0 };
                }
                Some(errno) => return -c_long::from(errno),
            }
        }
        progress::blocked()
    })
}

fn now(clock: libc::clockid_t) -> Duration {
    let mut time = time::as_timespec(0);
    // SAFETY: a valid pointer.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
