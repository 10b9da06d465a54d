//! How arm64 makes system calls.
#![expect(unsafe_code, reason = "system calls")]

mod registers;

use std::arch::asm;
use std::ffi::c_long;

pub(crate) use self::registers::Registers;
use super::Call;

/// The numbers that `libc` lacks on some architecture.
pub(super) mod numbers {
    pub(crate) const SYS_FADVISE: i64 = 223;
    pub(crate) const SYS_RENAMEAT: i64 = 38;
    pub(crate) const SYS_SENDFILE: i64 = 71;
    pub(crate) const SYS_SYNC_FILE_RANGE: i64 = 84;

    /// arm64 does not have the calls below. Real numbers have 32 bits, so these match no call.
    const ABSENT: i64 = 1 << 32;
    pub(crate) const SYS_ALARM: i64 = ABSENT + 1;
    pub(crate) const SYS_EPOLL_WAIT: i64 = ABSENT + 2;
    pub(crate) const SYS_FORK: i64 = ABSENT + 3;
    pub(crate) const SYS_GETPGRP: i64 = ABSENT + 4;
    pub(crate) const SYS_INOTIFY_INIT: i64 = ABSENT + 5;
    pub(crate) const SYS_POLL: i64 = ABSENT + 6;
    pub(crate) const SYS_SELECT: i64 = ABSENT + 7;
    pub(crate) const SYS_TIME: i64 = ABSENT + 8;
    pub(crate) const SYS_VFORK: i64 = ABSENT + 9;
}

/// Returns the size of the host's pages: 4, 16 or 64 KiB.
pub(crate) fn page_size() -> u64 {
    // SAFETY: only returns a number.
    unsafe { libc::getauxval(libc::AT_PAGESZ) }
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
            // The second instruction does nothing. It tells the trap to leave this call alone.
            "svc 0; mov xzr, xzr",
            in("x8") number,
            inlateout("x0") a => result,
            in("x1") b, in("x2") c, in("x3") d, in("x4") e, in("x5") f,
            options(nostack),
        );
    }
    result
}

/// arm64 has only the newer form of each call.
#[inline(always)]
pub(super) fn modern(call: Call) -> Call {
    call
}
