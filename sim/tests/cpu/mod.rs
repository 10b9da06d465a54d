//! The instructions with which tests bypass libc.

use std::arch::asm;
use std::ffi::c_long;

/// Makes a system call.
///
/// # Safety
/// The arguments must be valid for the call.
pub(crate) unsafe fn system_call(number: c_long, [a, b, c, d]: [usize; 4]) -> c_long {
    let result;
    // SAFETY: by this function's contract.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("syscall", inlateout("rax") number => result, in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, lateout("rcx") _, lateout("r11") _);
        #[cfg(target_arch = "aarch64")]
        asm!("svc 0", in("x8") number, inlateout("x0") a => result, in("x1") b, in("x2") c, in("x3") d);
    }
    result
}

/// Reads the time-stamp counter.
pub(crate) fn count() -> u64 {
    let count;
    // SAFETY: only writes the registers that are named.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("rdtsc; shl rdx, 32; or rax, rdx", out("rax") count, out("rdx") _);
        #[cfg(target_arch = "aarch64")]
        asm!("mrs {}, cntvct_el0", out(reg) count);
    }
    count
}

/// Returns the frequency of the counter. For x86-64, which does not tell it, this is a lower bound.
pub(crate) fn frequency() -> u64 {
    #[cfg(target_arch = "x86_64")]
    return 100_000_000;
    #[cfg(target_arch = "aarch64")]
    {
        let hertz;
        // SAFETY: only writes the register that is named.
        unsafe { asm!("mrs {}, cntfrq_el0", out(reg) hertz) };
        hertz
    }
}
