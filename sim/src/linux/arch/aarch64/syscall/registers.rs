//! The general-purpose registers of a thread.

use std::ffi::c_int;

use crate::linux::syscall::Call;

#[derive(Clone, Copy, Default)]
pub(crate) struct Registers {
    pub(crate) x: [u64; 31],
    pub(crate) sp: u64,
    pub(crate) pc: u64,
    /// The condition flags, at their place in `PSTATE`. Its other bits depend on the host and on tracing.
    pub(crate) flags: u64,
    /// The first argument of the call in which the thread has stopped. The result overwrites it in `x0`.
    pub(crate) first_argument: Option<u64>,
}

impl Registers {
    pub(crate) fn from_words([x @ .., sp, pc, state]: [u64; 34]) -> Registers {
        Registers { x, sp, pc, flags: state & 0xf000_0000, first_argument: None }
    }

    /// Returns them as `ptrace`, core files and signal frames have them.
    pub(crate) fn words(self) -> [u64; 34] {
        let mut words = [0; 34];
        words[..31].copy_from_slice(&self.x);
        words[31..].copy_from_slice(&[self.sp, self.pc, self.flags]);
        words
    }

    /// Returns the words on which the course of the program depends.
    pub(crate) fn state(self) -> [u64; 34] {
        self.words()
    }

    pub(crate) fn frame_pointer(&self) -> u64 {
        self.x[29]
    }

    /// Returns the register with the return address.
    pub(crate) fn link(&self) -> Option<u64> {
        Some(self.x[30])
    }

    /// Returns the number of the call in which the thread has stopped.
    pub(crate) fn call_number(&self) -> Option<i64> {
        self.first_argument.map(|_| (self.x[8] as c_int).into())
    }

    /// Returns the call at which the thread has just stopped.
    pub(crate) fn call(&self) -> Option<Call> {
        Some(Call { number: self.call_number()?, arguments: *self.x.first_chunk()? })
    }

    /// Returns the registers with which the instruction at `pc` makes a call.
    pub(crate) fn calling(mut self, pc: u64, call: Call) -> Registers {
        self.x[..6].copy_from_slice(&call.arguments);
        self.x[8] = call.number as u64;
        Registers { pc, ..self }
    }

    /// Returns the register with the result of a call.
    pub(crate) fn result(&mut self) -> &mut u64 {
        &mut self.x[0]
    }

    /// Makes the thread repeat the call in which it has stopped.
    pub(crate) fn restart_call(&mut self) {
        if let Some(argument) = self.first_argument {
            (self.x[0], self.pc) = (argument, self.pc - 4);
        }
    }
}
