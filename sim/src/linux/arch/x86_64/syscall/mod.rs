//! How x86-64 makes system calls.
#![expect(unsafe_code, reason = "system calls")]

mod registers;

use std::arch::asm;
use std::ffi::c_long;

pub(crate) use self::registers::Registers;
use super::Call;

/// The numbers that `libc` lacks on some architecture.
pub(super) mod numbers {
    pub(crate) const SYS_FADVISE: i64 = libc::SYS_fadvise64;
    pub(crate) const SYS_RENAMEAT: i64 = libc::SYS_renameat;
    pub(crate) const SYS_SENDFILE: i64 = libc::SYS_sendfile;
    pub(crate) const SYS_SYNC_FILE_RANGE: i64 = libc::SYS_sync_file_range;
    pub(crate) const SYS_ALARM: i64 = libc::SYS_alarm;
    pub(crate) const SYS_EPOLL_WAIT: i64 = libc::SYS_epoll_wait;
    pub(crate) const SYS_FORK: i64 = libc::SYS_fork;
    pub(crate) const SYS_GETPGRP: i64 = libc::SYS_getpgrp;
    pub(crate) const SYS_INOTIFY_INIT: i64 = libc::SYS_inotify_init;
    pub(crate) const SYS_POLL: i64 = libc::SYS_poll;
    pub(crate) const SYS_SELECT: i64 = libc::SYS_select;
    pub(crate) const SYS_TIME: i64 = libc::SYS_time;
    pub(crate) const SYS_VFORK: i64 = libc::SYS_vfork;
}

#[inline]
pub(crate) fn page_size() -> u64 {
    4096
}

/// Makes a call of the host's kernel, without libc. Returns the result, or a negated error number.
///
/// # Safety
/// The arguments must be valid for the call.
#[inline]
pub(crate) unsafe fn on_host(Call { number, arguments: [a, b, c, d, e, f] }: Call) -> c_long {
    let result;
    // SAFETY: by this function's contract. The kernel changes only the registers that are named.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// Returns the newer call that does the same, or the call itself.
#[inline(always)]
pub(super) fn modern(call: Call) -> Call {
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
