//! The instructions whose results depend on the host: `cpuid`, `rdrand`, `rdseed`, `rdpid`, `rdtsc` and `rdtscp`.
//!
//! Linux makes the last two fault. In the others, the first byte of the opcode is replaced by `hlt` when their file is mapped.
//! The rest stays, so the fault can be answered without a table.

use std::ffi::c_int;

use super::cpuid;
use crate::linux::syscall::{Registers, page_size};
use crate::linux::traced::thread::Thread;
use crate::linux::traced::tracee::Tracee;
use crate::rand;

pub(super) const ESCAPE: u8 = 0x0f;
pub(super) const HLT: u8 = 0xf4;
/// The most bytes of one of these instructions.
const LONGEST: u64 = 5;
/// `cpuid` faulting is turned off after this many ptrace stops, because it slows each stop by about
/// 50%. Runtimes detect CPU features early, in their first generated code.
const FAULTING_STOPS: u32 = 1000;
const CARRY_FLAG: u64 = 1;
const STATUS_FLAGS: u64 = 0x8d5;

#[derive(Clone, Copy)]
pub(super) enum Instruction {
    Cpuid,
    Rdtsc,
    Rdtscp,
    Rdpid { register: u8 },
    Random { register: u8, bits: u32 },
}

/// Returns the instruction at the start of some code, patched or not, and its length.
pub(super) fn decode(code: &[u8]) -> Option<(Instruction, usize)> {
    let (prefix, rest) = match code {
        [prefix @ (0x66 | 0xf3), rest @ ..] => (*prefix, rest),
        _ => (0, code),
    };
    let (rex, rest) = match rest {
        [rex @ 0x40..=0x4f, rest @ ..] => (*rex, rest),
        _ => (0, rest),
    };
    let register = |operand: u8| operand & 7 | (rex & 1) << 3;
    let (instruction, length) = match (prefix, rest) {
        (0, [ESCAPE, 0x31, ..]) => (Instruction::Rdtsc, 2),
        (0, [ESCAPE, 0x01, 0xf9, ..]) => (Instruction::Rdtscp, 3),
        (0, [ESCAPE | HLT, 0xa2, ..]) => (Instruction::Cpuid, 2),
        (0xf3, [ESCAPE | HLT, 0xc7, operand @ 0xf8..=0xff, ..]) => {
            (Instruction::Rdpid { register: register(*operand) }, 3)
        }
        (0 | 0x66, [ESCAPE | HLT, 0xc7, operand @ 0xf0..=0xff, ..]) => {
            let bits = if rex & 8 != 0 { 64 } else { 32 >> u32::from(prefix == 0x66) };
            (Instruction::Random { register: register(*operand), bits }, 3)
        }
        _ => return None,
    };
    Some((instruction, code.len() - rest.len() + length))
}

/// Returns a register by its number in an instruction.
pub(super) fn general(registers: &mut Registers, number: u8) -> &mut u64 {
    let Registers { rax, rcx, rdx, rbx, sp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, .. } =
        registers;
    [rax, rcx, rdx, rbx, sp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15][usize::from(number)]
}

/// Notes that memory gets this access. Code that a program generates cannot be patched, so `cpuid` faults for a while, if the
/// host can do that.
pub(in crate::linux::traced) fn note_generated(tracee: &Tracee, access: u64) {
    if access as c_int & libc::PROT_EXEC != 0 && tracee.cpu.cpuid_faults_for.get().is_none() {
        tracee.cpu.cpuid_faults_for.set(Some(FAULTING_STOPS));
        allow_cpuid(tracee, false);
    }
}

pub(in crate::linux::traced) fn note_stop(tracee: &Tracee) {
    let left = &tracee.cpu.cpuid_faults_for;
    if left.replace(left.get().map(|stops| stops.saturating_sub(1))) == Some(1) {
        allow_cpuid(tracee, true);
    }
}

fn allow_cpuid(tracee: &Tracee, is_allowed: bool) {
    const ARCH_SET_CPUID: u64 = 0x1012;
    _ = tracee.call(libc::SYS_arch_prctl, [ARCH_SET_CPUID, is_allowed.into(), 0, 0, 0, 0]);
}

impl Thread {
    /// Carries out the instruction that has faulted. Returns whether it is one of those here.
    pub(crate) fn emulate(&mut self, signal: c_int, cause: c_int) -> bool {
        if signal != libc::SIGSEGV || cause != libc::SI_KERNEL {
            return false;
        }
        let (mut r, mut code) = (self.registers, Vec::new());
        // The next page may be missing.
        _ = [LONGEST, LONGEST.min(page_size() - r.pc % page_size())]
            .iter()
            .any(|length| self.space.tracee.read(r.pc, *length as usize, &mut code).is_ok());
        let Some((instruction, length)) = decode(&code) else { return false };
        let processor = self.kernel.processor();
        match instruction {
            Instruction::Cpuid => {
                let processors = self.caller(&*self.space).processors();
                [r.rax, r.rbx, r.rcx, r.rdx] =
                    cpuid::leaf(r.rax as u32, r.rcx as u32, processor, processors).map(u64::from);
            }
            Instruction::Rdtsc | Instruction::Rdtscp => {
                let nanoseconds =
                    self.machine.clock.read(self.machine.launcher.page(), self.pace.tick(&self.machine.load));
                (r.rax, r.rdx) = (nanoseconds & 0xffff_ffff, nanoseconds >> 32);
                if matches!(instruction, Instruction::Rdtscp) {
                    r.rcx = processor.into();
                }
            }
            Instruction::Rdpid { register } => *general(&mut r, register) = processor.into(),
            Instruction::Random { register, bits } => {
                let target = general(&mut r, register);
                *target = rand::random_u64() >> (64 - bits) | if bits == 16 { *target & !0xffff } else { 0 };
                r.eflags = r.eflags & !STATUS_FLAGS | CARRY_FLAG;
            }
        }
        self.registers = Registers { pc: r.pc + length as u64, ..r };
        true
    }
}
