//! The registers that a [context switch](crate::linux::linked::switch) exchanges.

use std::arch::naked_asm;

use crate::linux::linked::switch::Stopped;
use crate::linux::linked::turn::Turn;

pub(crate) fn is_allowed() -> bool {
    true
}

/// Saves the callee-saved registers and the thread pointer.
macro_rules! save {
    () => {
        "sub sp, sp, #176
         stp x19, x20, [sp]
         stp x21, x22, [sp, #16]
         stp x23, x24, [sp, #32]
         stp x25, x26, [sp, #48]
         stp x27, x28, [sp, #64]
         stp x29, x30, [sp, #80]
         stp d8, d9, [sp, #96]
         stp d10, d11, [sp, #112]
         stp d12, d13, [sp, #128]
         stp d14, d15, [sp, #144]
         mrs x9, tpidr_el0
         mrs x10, fpcr
         stp x9, x10, [sp, #160]
         mov x9, sp"
    };
}

macro_rules! load_and_return {
    () => {
        "ldp x9, x10, [sp, #160]
         msr tpidr_el0, x9
         msr fpcr, x10
         ldp d14, d15, [sp, #144]
         ldp d12, d13, [sp, #128]
         ldp d10, d11, [sp, #112]
         ldp d8, d9, [sp, #96]
         ldp x29, x30, [sp, #80]
         ldp x27, x28, [sp, #64]
         ldp x25, x26, [sp, #48]
         ldp x23, x24, [sp, #32]
         ldp x21, x22, [sp, #16]
         ldp x19, x20, [sp]
         add sp, sp, #176
         ret"
    };
}

/// Saves the registers of this side, and loads those of the side at `stopped`.
#[unsafe(naked)]
pub(in crate::linux::linked) unsafe extern "C" fn swap(stopped: *mut Stopped) {
    naked_asm!(save!(), "ldr x10, [x0]", "str x9, [x0]", "mov sp, x10", load_and_return!());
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
        "str x9, [x0]",
        "mov sp, x1",
        "mov x19, x0",
        "mov x0, x3",
        "blr x2",
        "ldr x9, [x19]",
        "mov sp, x9",
        load_and_return!(),
    );
}
