//! System calls of Linux as values, for the guard that catches them and for the kernel that answers them.

#[cfg_attr(target_arch = "aarch64", path = "arch/aarch64/syscall/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "arch/x86_64/syscall/mod.rs")]
mod arch;

use std::ffi::{CStr, c_long};

pub(crate) use self::arch::numbers::*;
pub(crate) use self::arch::{Registers, on_host, page_size};

/// The kernel version that nodes see. The host's would make runs differ between machines.
pub(crate) const RELEASE: &str = "6.1.0";

/// A file that glibc's `free` reads while it holds the lock of the heap, so the answer must not allocate.
pub(crate) const OVERCOMMIT: &CStr = c"/proc/sys/vm/overcommit_memory";

/// The arguments of a system call. One of type `int` is in the lower half of its word.
pub(crate) type Arguments = [u64; 6];

/// A system call.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) number: c_long,
    pub(crate) arguments: Arguments,
}

impl Call {
    /// Creates a call whose other arguments are 0.
    #[inline]
    pub(crate) fn new<const N: usize>(number: c_long, given: [u64; N]) -> Call {
        let mut arguments = [0; 6];
        arguments[..N].copy_from_slice(&given);
        Call { number, arguments }
    }

    /// Returns the newer call that does the same, or this one.
    #[inline(always)]
    pub(crate) fn modern(self) -> Call {
        arch::modern(self)
    }

    pub(crate) fn name(number: c_long) -> Option<&'static str> {
        syscalls::Sysno::new(number as usize).map(|call| call.name())
    }
}
