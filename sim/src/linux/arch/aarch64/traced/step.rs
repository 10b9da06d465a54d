//! Single steps.
//!
//! Every stop clears the exclusive monitor, so a store-exclusive that is stepped always fails, and its loop never ends. One
//! step therefore goes from a load-exclusive past its store, which the tracer carries out. No other thread runs meanwhile.

use std::ffi::c_int;

use super::instruction::Instruction;
use crate::linux::kernel::Result;
use crate::linux::syscall::Registers;
use crate::linux::traced::tracee::{Stop, Tracee};

/// The most instructions from a load-exclusive to its store. The architecture promises progress only up to this distance.
const LONGEST_SEQUENCE: usize = 32;

impl Tracee {
    /// Runs one instruction of the program, and updates its `registers`. Returns the stop that it would have caused anyway.
    pub(crate) fn step(&self, registers: &mut Registers) -> Result<Option<Stop>> {
        if !self.cpu.passes_breakpoint.take() && self.breaks_at(registers.pc) {
            return Ok(Some(Stop::Breakpoint));
        }
        self.arm(Default::default())?;
        let stop = match self.fetch(registers.pc) {
            // A single step would leave a second signal pending.
            Some(next) if next.is_system_call() => {
                Some(self.note_call(self.resume_past_ticks(libc::PTRACE_CONT as u64)?)?)
            }
            Some(next) if next.is_exclusive_load() => self.step_exclusive(registers)?,
            _ => self.step_plain(registers)?,
        };
        Ok(stop.or(self.breaks_at(registers.pc).then_some(Stop::Breakpoint)))
    }

    fn fetch(&self, address: u64) -> Option<Instruction> {
        let mut code = Vec::new();
        self.read(address, 4, &mut code).ok()?;
        Instruction::decode(&code, address)
    }

    fn step_plain(&self, registers: &mut Registers) -> Result<Option<Stop>> {
        let stop = self.note_call(self.resume_past_ticks(libc::PTRACE_SINGLESTEP as u64)?)?;
        *registers = self.registers()?;
        // After an instruction that Linux has emulated, the cause is `SI_USER`.
        let is_step =
            stop == Stop::Fault(libc::SIGTRAP) && self.signal_info()?[1] as c_int != libc::TRAP_BRKPT;
        Ok((!is_step).then_some(stop))
    }

    /// Steps from a load-exclusive past its store, or until the program gives up the sequence.
    fn step_exclusive(&self, registers: &mut Registers) -> Result<Option<Stop>> {
        for _ in 0..LONGEST_SEQUENCE {
            if let Some(stop) = self.step_plain(registers)? {
                return Ok(Some(stop));
            }
            let Some(next) = self.fetch(registers.pc).filter(|_| !self.breaks_at(registers.pc)) else {
                break;
            };
            if let Some(store) = next.exclusive_store(registers) {
                if self.write(store.address, &store.bytes).is_ok() {
                    registers.x.get_mut(store.status).into_iter().for_each(|status| *status = 0);
                    registers.pc += 4;
                    self.write_registers(registers)?;
                }
                break;
            }
            if next.uses_memory() || next.is_system_call() || next.is_call() {
                break;
            }
        }
        Ok(None)
    }
}
