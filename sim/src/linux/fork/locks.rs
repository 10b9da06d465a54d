//! Private locks of std that a fork may have inherited from another thread, which will never release them.
//!
//! Each thread takes one as it starts and ends, and another to read the environment. So even the threads of an otherwise idle
//! `cargo test` hold them now and then. They cannot be taken before forking, so the fork tries them.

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

/// Returns whether a new thread fails to take the locks within `timeout`. If so, the fork must exit.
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
