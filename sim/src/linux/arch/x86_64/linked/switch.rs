//! The registers that a [context switch](crate::linux::linked::switch) exchanges.

use std::arch::naked_asm;

use crate::linux::linked::switch::Stopped;
use crate::linux::linked::turn::Turn;

pub(crate) fn is_allowed() -> bool {
    /// Whether the kernel allows the instructions `rdfsbase` and `wrfsbase`.
    const FSGSBASE: libc::c_ulong = 1 << 1;
    // SAFETY: only returns a number.
    unsafe { libc::getauxval(libc::AT_HWCAP2) & FSGSBASE != 0 }
}

/// Saves the callee-saved registers and the thread-local base register.
macro_rules! save {
    () => {
        "push rbp
         push rbx
         push r12
         push r13
         push r14
         push r15
         rdfsbase rax
         push rax
         sub rsp, 8
         stmxcsr [rsp]
         fnstcw [rsp + 4]"
    };
}

macro_rules! load_and_return {
    () => {
        "ldmxcsr [rsp]
         fldcw [rsp + 4]
         add rsp, 8
         pop rax
         wrfsbase rax
         pop r15
         pop r14
         pop r13
         pop r12
         pop rbx
         pop rbp
         ret"
    };
}

/// Saves the registers of this side, and loads those of the side at `stopped`.
#[unsafe(naked)]
pub(in crate::linux::linked) unsafe extern "C" fn swap(stopped: *mut Stopped) {
    naked_asm!(save!(), "mov rax, [rdi]", "mov [rdi], rsp", "mov rsp, rax", load_and_return!());
}

/// Saves the registers of this side, and calls `sleep` on another stack. Then loads those of the side at `stopped`.
#[unsafe(naked)]
pub(in crate::linux::linked) unsafe extern "C" fn stop_and_sleep(
    stopped: *mut Stopped,
    stack_end: *mut u8,
    sleep: extern "C" fn(&Turn),
    turn: &Turn,
) {
    naked_asm!(
        save!(),
        "mov [rdi], rsp",
        "mov rsp, rsi",
        "mov rbx, rdi",
        "mov rdi, rcx",
        "call rdx",
        "mov rsp, [rbx]",
        load_and_return!(),
    );
}
