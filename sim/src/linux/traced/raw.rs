//! System calls that reach Linux, without libc: this crate answers some of its functions, and `errno` cannot be shared with a
//! child.
#![expect(unsafe_code, reason = "system calls")]

use std::ffi::{c_int, c_long};

use crate::linux::kernel::{Result, errno};
use crate::linux::syscall::{Call, on_host};

/// Makes a system call whose other arguments are 0.
///
/// # Safety
/// The arguments must be valid for the call.
#[inline]
pub(super) unsafe fn call<const N: usize>(number: c_long, given: [u64; N]) -> Result {
    // SAFETY: by this function's contract.
    decode(unsafe { on_host(Call::new(number, given)) })
}

/// Converts the register with which a system call returns.
pub(super) fn decode(result: i64) -> Result {
    if (-4095..0).contains(&result) { errno(-result as c_int) } else { Ok(result) }
}
