//! What linked processes need of arm64.

pub(super) mod switch;

use std::arch::naked_asm;
use std::ffi::CStr;
use std::ops::Range;

use super::swap::SwapBlocks;
use crate::linux::interpose::arch::code::{add_near, branch};

/// Does nothing, because the trap already answers reads of the counter.
pub(super) fn trap_counter() -> Result<(), &'static str> {
    Ok(())
}

pub(super) fn block_swapper() -> Option<SwapBlocks> {
    None
}

/// Returns a word of memory, whatever its type is.
///
/// # Safety
/// The address must be aligned and readable.
#[inline(always)]
pub(super) unsafe fn load(address: usize) -> usize {
    let word;
    // SAFETY: by this function's contract. Unlike Rust, an instruction may read padding.
    unsafe {
        std::arch::asm!("ldr {}, [{}]", out(reg) word, in(reg) address, options(nostack, readonly, preserves_flags));
    }
    word
}

pub(super) fn stack_pointer(state: &libc::mcontext_t) -> usize {
    state.sp as usize
}

/// Goes back to the caller if a thread has called an `address` without code. The unwinder would read there, and fault too.
///
/// # Safety
/// The state must be that of a thread with a valid stack pointer, which is never resumed.
pub(super) unsafe fn leave_wild_call(state: &mut libc::mcontext_t, address: usize) {
    if state.pc as usize == address {
        state.pc = state.regs[30] - 4;
    }
}

/// Returns the code that replaces a function of the vDSO, if any. The error says what the host forbids.
pub(super) fn vdso_replacement(name: &CStr, function: Range<usize>) -> Result<Option<Vec<u8>>, &'static str> {
    /// `bti c`, with which the target of an indirect call may have to begin.
    const LANDING_PAD: u32 = 0xd503_245f;
    let target = match name.to_bytes() {
        b"__kernel_clock_gettime" => system_call::<{ libc::SYS_clock_gettime }>,
        b"__kernel_clock_getres" => system_call::<{ libc::SYS_clock_getres }>,
        b"__kernel_gettimeofday" => system_call::<{ libc::SYS_gettimeofday }>,
        b"__kernel_getrandom" => getrandom,
        _ => return Ok(None),
    } as usize;
    // The function may be too short for a far jump: `ldr x16, . + 8; br x16`, and the address.
    let far_jump = [0x5800_0050, 0xd61f_0200, target as u32, (target >> 32) as u32];
    let near = add_near(function.start, 1, |_| vec![far_jump]).or(Err("add code near its vDSO"))?;
    let mut code = Vec::from_iter((function.len() >= 8).then_some(LANDING_PAD));
    code.push(branch(function.start + 4 * code.len(), near));
    Ok(Some(code.into_iter().flat_map(u32::to_le_bytes).collect()))
}

/// Makes a call that the trap sees. Functions and system calls have their arguments in the same registers.
#[unsafe(naked)]
extern "C" fn system_call<const NUMBER: i64>() {
    naked_asm!(".cfi_startproc; bti c; mov x8, {}; svc 0; ret; .cfi_endproc", const NUMBER)
}

/// A caller that asks for the size of its state passes -1 as the fifth argument, gets an error, and does without.
#[unsafe(naked)]
extern "C" fn getrandom() {
    naked_asm!(
        "bti c; cmn x4, 1; b.eq 2f; b {}",
        "2: mov x0, {}; ret",
        sym system_call::<{ libc::SYS_getrandom }>,
        const -libc::ENOSYS,
    )
}
