//! The code that runs in place of a trapped instruction.

use std::arch::{asm, naked_asm};
use std::cell::Cell;
use std::mem::offset_of;

use super::code::branch;
use super::{IS_ARMED, handle};
use crate::guard::role::ROLE;

/// Calls [`handle`] if code of a world runs on an armed thread, and otherwise executes the instruction itself.
#[repr(C)]
pub(super) struct Stub {
    /// A copy of [`template`].
    code: [u32; 19],
    instruction: u32,
    branch_back: u32,
    unused: u32,
    /// The distances of two thread-local variables from the thread pointer. They are equal on all threads.
    role: usize,
    is_armed: usize,
    enter: usize,
    return_address: usize,
}

impl Stub {
    /// Returns the stub at `address` for the instruction at `site`.
    ///
    /// # Safety
    /// `site` must be the aligned address of a readable instruction.
    pub(super) unsafe fn new(address: usize, site: usize) -> Stub {
        let thread: usize;
        // SAFETY: only reads a register.
        unsafe { asm!("mrs {}, tpidr_el0", out(reg) thread, options(nomem, nostack)) };
        Stub {
            // SAFETY: code is readable, and the assembler has checked the length.
            code: unsafe { (template as *const ()).cast::<[u32; 19]>().read() },
            // SAFETY: by this function's contract.
            instruction: unsafe { (site as *const u32).read() },
            branch_back: branch(address + offset_of!(Stub, branch_back), site + 4),
            unused: 0,
            role: ROLE.with(Cell::as_ptr).addr().wrapping_sub(thread),
            is_armed: IS_ARMED.with(Cell::as_ptr).addr().wrapping_sub(thread),
            enter: enter as *const () as usize,
            return_address: site + 4,
        }
    }
}

/// Changes no register and no flag. It has room for 32 registers on the stack, which has no red zone on Linux.
#[unsafe(naked)]
extern "C" fn template() {
    naked_asm!(
        "2: sub sp, sp, 8 * 32; stp x16, x17, [sp, 8 * 16]; mrs x16, tpidr_el0",
        "ldr x17, 2b + {role}; ldrb w17, [x16, x17]; cbz w17, 3f",
        "ldr x17, 2b + {is_armed}; ldrb w17, [x16, x17]; cbz w17, 3f",
        "str x30, [sp, 8 * 30]; adr x16, 2b; ldr x17, 2b + {enter}; blr x17; ldr x30, [sp, 8 * 30]",
        "ldp x16, x17, [sp, 8 * 16]; add sp, sp, 8 * 32; b 2b + {branch_back}",
        "3: ldp x16, x17, [sp, 8 * 16]; add sp, sp, 8 * 32",
        ".org 2b + {instruction}",
        role = const offset_of!(Stub, role),
        is_armed = const offset_of!(Stub, is_armed),
        enter = const offset_of!(Stub, enter),
        instruction = const offset_of!(Stub, instruction),
        branch_back = const offset_of!(Stub, branch_back),
    )
}

/// Repeats an instruction for the registers that the stub has not saved. `\n` is the number of each.
macro_rules! for_registers {
    ($general:literal, $vector:literal) => {
        concat!(
            ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,18,19,20,21,22,23,24,25,26,27,28,29\n",
            $general,
            "\n.endr\n",
            ".irp n, 0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31\n",
            $vector,
            "\n.endr",
        )
    };
}

/// Saves all other registers around a call of [`handle`], for the stub in `x16`.
///
/// Its unwind information skips the stub, so a backtrace continues at the replaced instruction. It declares `x16` as the
/// return address register, because `x30` may still hold the return address of the interrupted function.
#[unsafe(naked)]
extern "C" fn enter() {
    naked_asm!(
        ".cfi_startproc; .cfi_return_column 16",
        "bti c; sub sp, sp, {FRAME}",
        for_registers!(r"str x\n, [sp, {FRAME} + 8 * \n]", r"str q\n, [sp, 32 + 16 * \n]"),
        "ldr x0, [x16, {return_address}]; stp x0, x30, [sp]",
        "mrs x0, nzcv; mrs x1, fpsr; stp x0, x1, [sp, 16]",
        ".cfi_def_cfa_offset {FRAME} + 8 * 32; .cfi_rel_offset 16, 0; .cfi_rel_offset 30, {FRAME} + 8 * 30",
        "add x0, sp, {FRAME}; ldr w1, [x16, {instruction}]; bl {handle}",
        "ldp x0, x1, [sp, 16]; msr nzcv, x0; msr fpsr, x1; ldr x30, [sp, 8]",
        for_registers!(r"ldr x\n, [sp, {FRAME} + 8 * \n]", r"ldr q\n, [sp, 32 + 16 * \n]"),
        "add sp, sp, {FRAME}; ret",
        ".cfi_endproc",
        FRAME = const 32 + 16 * 32,
        return_address = const offset_of!(Stub, return_address),
        instruction = const offset_of!(Stub, instruction),
        handle = sym handle,
    )
}
