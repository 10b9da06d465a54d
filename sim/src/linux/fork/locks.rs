//! Detects whether a forked child has inherited one of std's internal locks in a locked state.
//!
//! std takes one lock when a thread starts or ends, and another to read the environment. If a thread holds either during `fork`,
//! it stays locked in the child, where that thread does not exist. The parent cannot acquire these private locks before it
//! forks, so the child checks them afterwards.

use std::ffi::{c_int, c_void};
use std::os::unix::thread::JoinHandleExt;
use std::time::{Duration, SystemTime};

unsafe extern "C" {
    /// Older versions of the crate `libc` lack it.
    fn pthread_timedjoin_np(
        thread: libc::pthread_t,
        result: *mut *mut c_void,
        end: *const libc::timespec,
    ) -> c_int;
}

/// Smaller than the stacks of worlds and processes, so that libc does not reuse it for those.
const STACK: usize = 64 << 10;

/// Spawns a thread that needs both locks, and returns `true` if it has not finished within `timeout`.
/// That thread may then be stuck, so the caller must exit the process.
///
/// # Safety
/// No other thread may be running.
pub(super) unsafe fn are_held(timeout: Duration) -> bool {
    // SAFETY: the caller waits for this thread, and no other one runs.
    let lock_environment = || unsafe { std::env::remove_var("STORMGLASS_NEVER_SET") };
    let Ok(handle) = std::thread::Builder::new().stack_size(STACK).spawn(lock_environment) else {
        return false;
    };
    let thread = handle.as_pthread_t() as libc::pthread_t;
    // If both threads dropped their shares of the handle, their order would affect later addresses.
    std::mem::forget(handle);
    let end = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default() + timeout;
    let end = libc::timespec { tv_sec: end.as_secs() as _, tv_nsec: end.subsec_nanos().into() };
    // SAFETY: nothing else joins or detaches the thread, and the deadline is valid.
    unsafe { pthread_timedjoin_np(thread, std::ptr::null_mut(), &raw const end) != 0 }
}
