//! Intercepts C's `FILE` functions. libc makes their system calls internally, so they would reach
//! the host wherever raw system calls are not trapped.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr::null_mut;

use super::without_trap;
use crate::linux::interpose::{fail, interpose, refuse_confined};
use crate::linux::kernel::{FIRST, is_system};

fn refuse() -> *mut c_void {
    refuse_confined(
        "fopen or fdopen on a host without the trap for system calls: use open, read and write, or std::fs",
    );
    fail(libc::EACCES);
    null_mut()
}

/// Returns a value unless a stream only reads a system file.
///
/// # Safety
/// `path` and `mode` must end in a zero byte.
unsafe fn needs_trap(path: *const c_char, mode: *const c_char) -> Option<()> {
    without_trap()?;
    // SAFETY: both end in a zero byte, as `fopen` requires.
    let (path, mode) = unsafe { (CStr::from_ptr(path), CStr::from_ptr(mode)) };
    let changes = mode.to_bytes().iter().any(|letter| b"wa+".contains(letter));
    (changes || !path.to_str().is_ok_and(is_system)).then_some(())
}

interpose! {
    fn fopen(path: *const c_char, mode: *const c_char) -> *mut c_void, absent null_mut();
    // SAFETY: the caller's own path and mode.
    if let Some(_process) = unsafe { needs_trap(path, mode) } => refuse();

    fn fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void, absent null_mut();
    // SAFETY: the caller's own path and mode.
    if let Some(_process) = unsafe { needs_trap(path, mode) } => refuse();

    fn fdopen(number: c_int, mode: *const c_char) -> *mut c_void, absent null_mut();
    if let Some(_process) = without_trap().filter(|()| number >= FIRST) => refuse();
}
