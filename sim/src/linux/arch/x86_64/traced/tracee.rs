//! The registers of a real process, and how it runs: under `PTRACE_SYSEMU`, which stops at each system call and skips it.
#![expect(unsafe_code, reason = "system calls")]

use std::cell::Cell;
use std::ffi::c_int;
use std::mem::offset_of;
use std::ops::{Range, RangeInclusive};

use crate::linux::kernel::{Failure, Result, refuse};
use crate::linux::syscall::Registers;
use crate::linux::traced::launcher::unavailable;
use crate::linux::traced::tracee::{BREAKPOINTS, NO_BREAKPOINTS, Stop, Tracee};

/// The signal with which a process stops at a system call.
pub(crate) const CALL_SIGNAL: c_int = libc::SIGTRAP | 0x80;
const SYSEMU: u64 = 31;
const SYSEMU_SINGLESTEP: u64 = 32;
/// The set of the floating-point and vector registers, in the format of `xsave`.
const XSTATE: u64 = 0x202;
/// The flags that single steps and faults leave behind.
const TRAP_FLAG: u64 = 0x100;
const RESUME_FLAG: u64 = 0x1_0000;
/// The return values that make Linux restart a system call: `ERESTARTSYS` and related codes.
const RESTART_ERRORS: RangeInclusive<c_int> = -516..=-512;
/// The debug register that enables them, with two bits for each.
const CONTROL: usize = 7;

/// What the tracer knows of the CPU state of a real process.
#[derive(Default)]
pub(crate) struct Cpu {
    /// The number of its stops for which `cpuid` still faults; `None` before it has generated code.
    pub(super) cpuid_faults_for: Cell<Option<u32>>,
    /// A cached copy of its registers, or `None` if they may have changed since the last read.
    known_registers: Cell<Option<Registers>>,
}

impl Cpu {
    pub(crate) fn forget_registers(&self) {
        self.known_registers.set(None);
    }

    /// Notes that the process is a new fork of `original`.
    pub(crate) fn inherit(&self, original: &Cpu) {
        self.cpuid_faults_for.set(original.cpuid_faults_for.get());
    }
}

/// Makes a process stop after each write to the aligned words that cover these ranges, with the debug registers that
/// its breakpoints leave free. Returns false if these do not suffice.
pub(in crate::linux::traced) fn set_watchpoints(tracee: &Tracee, ranges: &[Range<u64>]) -> bool {
    const WRITE_OF_EIGHT_BYTES: u64 = 0b1001;
    let mut words = ranges.iter().flat_map(|range| (range.start & !7..range.end).step_by(8));
    let mut control = 0;
    for (index, breakpoint) in tracee.breakpoints().into_iter().enumerate() {
        if breakpoint == 0 {
            let Some(word) = words.next() else { continue };
            if tracee.set_debug_register(index, word).is_err() {
                return false;
            }
            control |= WRITE_OF_EIGHT_BYTES << (16 + 4 * index);
        }
        control |= 1 << (2 * index);
    }
    words.next().is_none() && tracee.set_debug_register(CONTROL, control).is_ok()
}

impl Tracee {
    /// Cuts a new process off from what its instructions could learn of the host.
    pub(crate) fn confine(&self) -> Result<()> {
        let arguments = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0];
        self.call(libc::SYS_prctl, arguments)
            .map(drop)
            .or_else(|failure| unavailable("it does not let rdtsc fault", failure))
    }

    /// Returns the registers, without what tracing has left in them.
    pub(crate) fn registers(&self) -> Result<Registers> {
        let mut registers = self.initial;
        // SAFETY: room for the registers.
        unsafe { self.request(libc::PTRACE_GETREGS as u64, 0, &raw mut registers as u64) }?;
        self.cpu.known_registers.set(Some(registers));
        registers.eflags &= !(TRAP_FLAG | RESUME_FLAG);
        if registers.orig_rax != u64::MAX {
            // The instruction `syscall` has copied the flags.
            registers.r11 &= !(TRAP_FLAG | RESUME_FLAG);
        }
        Ok(registers)
    }

    pub(crate) fn set_registers(&self, registers: &Registers) -> Result<()> {
        // Linux must not take this for a call that it could start again.
        let mut registers = Registers { orig_rax: u64::MAX, ..*registers };
        // A thread does not stop at the instruction with which it continues.
        if self.has_breakpoints() && self.breakpoints().contains(&registers.pc) {
            registers.eflags |= RESUME_FLAG;
        }
        // Most stops change a single register, and writing one is much cheaper than writing all.
        if let Some(known) = self.cpu.known_registers.take()
            && !RESTART_ERRORS.contains(&(registers.rax as c_int))
        {
            let equals = |other| Registers { orig_rax: u64::MAX, ..other }.words() == registers.words();
            if equals(Registers { rax: registers.rax, ..known }) {
                return self.set_register(offset_of!(Registers, rax), registers.rax);
            }
            if equals(Registers { pc: registers.pc, ..known }) {
                return self.set_register(offset_of!(Registers, pc), registers.pc);
            }
        }
        // SAFETY: valid registers.
        unsafe { self.request(libc::PTRACE_SETREGS as u64, 0, &raw const registers as u64) }
    }

    /// Writes the register at an offset in `struct user`.
    fn set_register(&self, offset: usize, value: u64) -> Result<()> {
        // SAFETY: the request takes only integers, and no pointers.
        unsafe { self.request(libc::PTRACE_POKEUSER as u64, offset as u64, value) }
    }

    /// Replaces the content of `vectors` by the floating-point and vector registers.
    pub(crate) fn get_vectors(&self, vectors: &mut Vec<u8>) -> Result<()> {
        if vectors.is_empty() {
            vectors.resize(1 << 15, 0);
        }
        let mut room = [vectors.as_mut_ptr() as usize, vectors.len()];
        // SAFETY: an `iovec` of valid memory.
        unsafe { self.request(libc::PTRACE_GETREGSET as u64, XSTATE, room.as_mut_ptr() as u64) }?;
        vectors.truncate(room[1]);
        Ok(())
    }

    pub(crate) fn set_vectors(&self, vectors: &[u8]) -> Result<()> {
        let mut content = [vectors.as_ptr() as usize, vectors.len()];
        // SAFETY: an `iovec` of valid memory, which is only read.
        unsafe { self.request(libc::PTRACE_SETREGSET as u64, XSTATE, content.as_mut_ptr() as u64) }
    }

    /// Sets the vector registers of a process that has `present`. Linux takes those of x87 and SSE alone far more quickly.
    pub(crate) fn replace_vectors(&self, present: &[u8], vectors: &[u8]) -> Result<()> {
        /// The bytes of these registers. The two lowest bits after them say whether they are in use.
        const LEGACY: usize = 512;
        if present[LEGACY] | 3 != vectors[LEGACY] | 3 || present[LEGACY + 1..] != vectors[LEGACY + 1..] {
            return self.set_vectors(vectors);
        }
        // SAFETY: the request reads `LEGACY` bytes, and the comparison has shown that there are more.
        unsafe { self.request(libc::PTRACE_SETFPREGS as u64, 0, vectors.as_ptr() as u64) }
    }

    pub(crate) fn change_breakpoints(&self, before: [u64; BREAKPOINTS]) -> Result<()> {
        let addresses = self.breakpoints();
        let mut control = 0;
        for index in (0..BREAKPOINTS).filter(|index| addresses[*index] != 0) {
            control |= 1 << (2 * index);
            if before[index] != addresses[index] {
                self.set_debug_register(index, addresses[index])?;
            }
        }
        self.set_debug_register(CONTROL, control)
    }

    fn set_debug_register(&self, index: usize, value: u64) -> Result<()> {
        match self.set_register(offset_of!(libc::user, u_debugreg) + 8 * index, value) {
            Err(Failure::Errno(_)) => refuse(NO_BREAKPOINTS),
            result => result,
        }
    }

    /// Runs the program until its next stop.
    pub(crate) fn run(&self) -> Result<Stop> {
        self.resume(SYSEMU)
    }

    /// Runs one instruction of the program, and updates its `registers`. Returns the stop that it would have caused anyway.
    pub(crate) fn step(&self, registers: &mut Registers) -> Result<Option<Stop>> {
        let stop = self.resume_past_ticks(SYSEMU_SINGLESTEP)?;
        if stop != Stop::Fault(libc::SIGTRAP) && stop != Stop::Breakpoint {
            return Ok(Some(stop));
        }
        let before = std::mem::replace(registers, self.registers()?);
        self.hide_trap_flag(&before, registers)?;
        if self.signal_info()?[1] as c_int != libc::TRAP_TRACE {
            return Ok(Some(stop));
        }
        // Check the address ourselves: when a single step lands on a hardware breakpoint, only some
        // CPUs report that breakpoint.
        Ok((self.has_breakpoints() && self.breakpoints().contains(&registers.pc)).then_some(Stop::Breakpoint))
    }

    /// Clears the trap flag in what a step over `pushf` has stored. A later `popf` would end the program with `SIGTRAP`.
    fn hide_trap_flag(&self, before: &Registers, after: &Registers) -> Result<()> {
        let (length, mut code) = (after.pc.wrapping_sub(before.pc), Vec::new());
        if after.sp < before.sp
            && length <= 3
            && self.read(before.pc, length as usize, &mut code).is_ok()
            && let [prefixes @ .., 0x9c] = &code[..]
            && prefixes.iter().all(|byte| matches!(byte, 0x66 | 0x40..=0x4f))
        {
            self.write(after.sp, &(after.eflags as u16).to_le_bytes())?;
        }
        Ok(())
    }
}
