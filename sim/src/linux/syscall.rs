//! System calls of Linux as values, for the guard that catches them and for the kernel that answers them.

use std::ffi::c_long;

/// The kernel version that nodes see. The host's would make runs differ between machines.
pub(crate) const RELEASE: &str = "6.1.0";

/// `libc` lacks these names on some platforms.
pub(crate) const SYS_SENDFILE: c_long = if cfg!(target_arch = "x86_64") { 40 } else { 71 };
pub(crate) const SYS_FADVISE: c_long = if cfg!(target_arch = "x86_64") { 221 } else { 223 };
pub(crate) const SYS_SYNC_FILE_RANGE: c_long = if cfg!(target_arch = "x86_64") { 277 } else { 84 };
pub(crate) const SYS_RENAMEAT: c_long = if cfg!(target_arch = "x86_64") { 264 } else { 38 };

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
        #[cfg(target_arch = "x86_64")]
        return modern(self);
        #[cfg(not(target_arch = "x86_64"))]
        self
    }

    pub(crate) fn name(number: c_long) -> Option<&'static str> {
        syscalls::Sysno::new(number as usize).map(|call| call.name())
    }
}

/// Returns the newer call that does the same, or the call itself.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn modern(call: Call) -> Call {
    const HERE: u64 = libc::AT_FDCWD as u64;
    const KEEP_LINK: u64 = libc::AT_SYMLINK_NOFOLLOW as u64;
    let [a, b, c, d, ..] = call.arguments;
    let creates = (libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC) as u64;
    match call.number {
        libc::SYS_open => Call::new(libc::SYS_openat, [HERE, a, b, c]),
        libc::SYS_creat => Call::new(libc::SYS_openat, [HERE, a, creates, b]),
        libc::SYS_stat => Call::new(libc::SYS_newfstatat, [HERE, a, b]),
        libc::SYS_lstat => Call::new(libc::SYS_newfstatat, [HERE, a, b, KEEP_LINK]),
        libc::SYS_access => Call::new(libc::SYS_faccessat, [HERE, a, b]),
        libc::SYS_mkdir => Call::new(libc::SYS_mkdirat, [HERE, a, b]),
        libc::SYS_mknod => Call::new(libc::SYS_mknodat, [HERE, a, b, c]),
        libc::SYS_rmdir => Call::new(libc::SYS_unlinkat, [HERE, a, libc::AT_REMOVEDIR as u64]),
        libc::SYS_unlink => Call::new(libc::SYS_unlinkat, [HERE, a]),
        libc::SYS_rename => Call::new(libc::SYS_renameat2, [HERE, a, HERE, b]),
        libc::SYS_link => Call::new(libc::SYS_linkat, [HERE, a, HERE, b]),
        libc::SYS_symlink => Call::new(libc::SYS_symlinkat, [a, HERE, b]),
        libc::SYS_readlink => Call::new(libc::SYS_readlinkat, [HERE, a, b, c]),
        libc::SYS_chmod => Call::new(libc::SYS_fchmodat, [HERE, a, b]),
        libc::SYS_chown => Call::new(libc::SYS_fchownat, [HERE, a, b, c]),
        libc::SYS_lchown => Call::new(libc::SYS_fchownat, [HERE, a, b, c, KEEP_LINK]),
        libc::SYS_utimes => Call::new(libc::SYS_futimesat, [HERE, a, b]),
        libc::SYS_pipe => Call::new(libc::SYS_pipe2, [a]),
        libc::SYS_inotify_init => Call::new(libc::SYS_inotify_init1, []),
        libc::SYS_eventfd => Call::new(libc::SYS_eventfd2, [a]),
        libc::SYS_signalfd => Call::new(libc::SYS_signalfd4, [a, b, c]),
        libc::SYS_epoll_create if a as i32 > 0 => Call::new(libc::SYS_epoll_create1, []),
        libc::SYS_epoll_create => Call::new(libc::SYS_epoll_create1, [u64::MAX]),
        libc::SYS_epoll_wait => Call::new(libc::SYS_epoll_pwait, [a, b, c, d]),
        libc::SYS_dup2 if a as i32 != b as i32 => Call::new(libc::SYS_dup3, [a, b]),
        libc::SYS_getpgrp => Call::new(libc::SYS_getpgid, []),
        _ => call,
    }
}
