//! The general-purpose registers of a thread.

use std::ffi::c_int;

use crate::linux::syscall::Call;

/// A `user_regs_struct`, in which `rip` and `rsp` have the names that all architectures share.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Registers {
    pub(crate) r15: u64,
    pub(crate) r14: u64,
    pub(crate) r13: u64,
    pub(crate) r12: u64,
    pub(crate) rbp: u64,
    pub(crate) rbx: u64,
    pub(crate) r11: u64,
    pub(crate) r10: u64,
    pub(crate) r9: u64,
    pub(crate) r8: u64,
    pub(crate) rax: u64,
    pub(crate) rcx: u64,
    pub(crate) rdx: u64,
    pub(crate) rsi: u64,
    pub(crate) rdi: u64,
    pub(crate) orig_rax: u64,
    pub(crate) pc: u64,
    pub(crate) cs: u64,
    pub(crate) eflags: u64,
    pub(crate) sp: u64,
    pub(crate) ss: u64,
    pub(crate) fs_base: u64,
    pub(crate) gs_base: u64,
    pub(crate) data_segments: [u64; 4],
}

impl Registers {
    /// Returns them as `ptrace` and core files have them.
    pub(crate) fn words(self) -> [u64; 27] {
        // SAFETY: the struct has only words.
        unsafe { std::mem::transmute(self) }
    }

    /// Returns the words on which the course of the program depends.
    pub(crate) fn state(self) -> [u64; 27] {
        Registers { orig_rax: 0, ..self }.words()
    }

    pub(crate) fn frame_pointer(&self) -> u64 {
        self.rbp
    }

    /// Returns the register with the return address, which x86-64 does not have.
    pub(crate) fn link(&self) -> Option<u64> {
        None
    }

    /// Returns the number of the call in which the thread has stopped.
    pub(crate) fn call_number(&self) -> Option<i64> {
        (self.orig_rax != u64::MAX).then_some(self.orig_rax as i64)
    }

    /// Returns the call at which the thread has just stopped, or `None` for one of 32-bit code.
    pub(crate) fn call(&self) -> Option<Call> {
        let arguments = [self.rdi, self.rsi, self.rdx, self.r10, self.r8, self.r9];
        // Only the instruction `syscall` leaves its address in this register.
        (self.rcx == self.pc).then_some(Call { number: (self.orig_rax as c_int).into(), arguments })
    }

    /// Returns the registers with which the instruction at `pc` makes a call.
    pub(crate) fn calling(self, pc: u64, call: Call) -> Registers {
        let [rdi, rsi, rdx, r10, r8, r9] = call.arguments;
        Registers { pc, rax: call.number as u64, rdi, rsi, rdx, r10, r8, r9, ..self }
    }

    /// Returns the register with the result of a call.
    pub(crate) fn result(&mut self) -> &mut u64 {
        &mut self.rax
    }

    /// Makes the thread repeat the call in which it has stopped.
    pub(crate) fn restart_call(&mut self) {
        (self.rax, self.pc) = (self.orig_rax, self.pc - 2);
    }
}
