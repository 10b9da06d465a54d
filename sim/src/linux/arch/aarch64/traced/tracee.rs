//! The registers of a real process, and how it runs.
//!
//! A seccomp filter turns each system call of the program into `SIGSYS`, at which the process stops. `PTRACE_SYSEMU` would not
//! do: during its stops Linux hides `x7` and discards writes to it, so threads could not be switched.
#![expect(unsafe_code, reason = "system calls")]

use std::cell::Cell;
use std::ffi::c_int;
use std::ops::Range;

use super::processor::of_host;
use crate::linux::kernel::{Failure, Result, refuse};
use crate::linux::syscall::Registers;
use crate::linux::traced::image;
use crate::linux::traced::launcher::unavailable;
use crate::linux::traced::stack::bytes_of;
use crate::linux::traced::tracee::{BREAKPOINTS, NO_BREAKPOINTS, Stop, Tracee};

/// The signal with which a process stops at a system call.
pub(crate) const CALL_SIGNAL: c_int = libc::SIGSYS;

const NT_ARM_TLS: c_int = 0x401;
const NT_ARM_HW_BREAK: c_int = 0x402;
/// The parts of a thread's vector registers. The thread pointer is among them, because it only matters at a switch.
const FLOATING_POINT: Range<usize> = 0..528;
pub(super) const THREAD_POINTER: Range<usize> = 528..536;
/// The bit of `PSTATE` that allows speculative store bypass. The host chooses it.
const SSBS: u64 = 1 << 12;

/// What the tracer knows of the CPU state of a real process.
#[derive(Default)]
pub(crate) struct Cpu {
    known_registers: Cell<Option<Registers>>,
    speculation: Cell<u64>,
    /// The breakpoints that Linux has. They are off during single steps.
    armed: Cell<[u64; BREAKPOINTS]>,
    /// Whether the next instruction has a breakpoint, and runs nevertheless.
    pub(super) passes_breakpoint: Cell<bool>,
}

impl Cpu {
    pub(crate) fn forget_registers(&self) {
        self.known_registers.set(None);
    }

    /// Notes that the process is a new fork, which has no breakpoints.
    pub(crate) fn inherit(&self, _original: &Cpu) {
        self.armed.take();
    }
}

/// Returns the seccomp filter that traps all calls but those of the image's first page.
fn filter() -> [u64; 7] {
    use libc::{BPF_ABS, BPF_ALU, BPF_AND, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET};
    /// The offset of the caller's address in `seccomp_data`.
    const ADDRESS: u32 = 8;
    let statement = |code: u32, operand: u32| u64::from(code) | u64::from(operand) << 32;
    let skip_unless = |value: u64, count: u32| statement(BPF_JMP | BPF_JEQ | count << 24, value as u32);
    [
        statement(BPF_LD | BPF_ABS, ADDRESS + 4),
        skip_unless(super::IMAGE >> 32, 4),
        statement(BPF_LD | BPF_ABS, ADDRESS),
        statement(BPF_ALU | BPF_AND, !0xfff),
        skip_unless(super::IMAGE, 1),
        statement(BPF_RET, libc::SECCOMP_RET_ALLOW),
        statement(BPF_RET, libc::SECCOMP_RET_TRAP),
    ]
}

impl Tracee {
    /// Cuts a new process off from the host's kernel, and from what its instructions could learn of the host.
    pub(crate) fn confine(&self) -> Result<()> {
        const PR_PAC_SET_ENABLED_KEYS: c_int = 60;
        const ADDRESS_KEYS: c_int = 0xf;
        let prctl = |option: c_int, value: c_int| {
            self.call(libc::SYS_prctl, [option as u64, value as u64, 0, 0, 0, 0])
        };
        // This needs Linux 6.12, and only matters for generated code: files are patched.
        _ = prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV);
        // The keys are random, and signed return addresses stay behind on the stack.
        if of_host(libc::AT_HWCAP) & libc::HWCAP_PACA != 0 {
            let why = "it cannot turn off pointer authentication, which needs Linux 5.13";
            prctl(PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS).or_else(|failure| unavailable(why, failure))?;
        }
        // A `sock_fprog` and its instructions, in the unused part of the shared page.
        let (filter, address) = (filter(), image::SHARED + size_of::<image::SharedPage>() as u64);
        self.write(address, &bytes_of(&[&[filter.len() as u64, address + 16][..], &filter].concat()))?;
        let arguments =
            [libc::SECCOMP_SET_MODE_FILTER.into(), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, address, 0, 0, 0];
        let installed =
            prctl(libc::PR_SET_NO_NEW_PRIVS, 1).and_then(|_| self.call(libc::SYS_seccomp, arguments));
        installed.map(drop).or_else(|failure| unavailable("it has no seccomp filters", failure))
    }

    fn read_set<T: Into<u64>>(&self, set: c_int, content: &mut [T]) -> Result<()> {
        let mut room = [content.as_mut_ptr() as usize, size_of_val(content)];
        // SAFETY: an `iovec` of integers.
        unsafe { self.request(libc::PTRACE_GETREGSET as u64, set as u64, room.as_mut_ptr() as u64) }
    }

    fn write_set<T: Into<u64>>(&self, set: c_int, content: &[T]) -> Result<()> {
        let mut content = [content.as_ptr() as usize, size_of_val(content)];
        // SAFETY: an `iovec` of integers, which are only read.
        unsafe { self.request(libc::PTRACE_SETREGSET as u64, set as u64, content.as_mut_ptr() as u64) }
    }

    /// Returns the registers, without what tracing has left in them.
    pub(crate) fn registers(&self) -> Result<Registers> {
        if let Some(known) = self.cpu.known_registers.get() {
            return Ok(known);
        }
        let mut words = [0; 34];
        self.read_set(libc::NT_PRSTATUS, &mut words)?;
        self.cpu.speculation.set(words[33] & SSBS);
        let registers = Registers::from_words(words);
        self.cpu.known_registers.set(Some(registers));
        Ok(registers)
    }

    pub(crate) fn set_registers(&self, registers: &Registers) -> Result<()> {
        // A thread does not stop at the instruction with which it continues.
        self.cpu.passes_breakpoint.set(self.breaks_at(registers.pc));
        self.write_registers(registers)
    }

    pub(super) fn write_registers(&self, registers: &Registers) -> Result<()> {
        self.cpu.known_registers.set(Some(Registers { first_argument: None, ..*registers }));
        let flags = registers.flags | self.cpu.speculation.get();
        self.write_set(libc::NT_PRSTATUS, &Registers { flags, ..*registers }.words())
    }

    /// Replaces the content of `vectors` by the floating-point and vector registers.
    pub(crate) fn get_vectors(&self, vectors: &mut Vec<u8>) -> Result<()> {
        vectors.resize(THREAD_POINTER.end, 0);
        self.read_set(libc::NT_PRFPREG, &mut vectors[FLOATING_POINT])?;
        self.read_set(NT_ARM_TLS, &mut vectors[THREAD_POINTER])
    }

    pub(crate) fn set_vectors(&self, vectors: &[u8]) -> Result<()> {
        self.write_set(libc::NT_PRFPREG, &vectors[FLOATING_POINT])?;
        self.write_set(NT_ARM_TLS, &vectors[THREAD_POINTER])
    }

    pub(crate) fn replace_vectors(&self, _present: &[u8], vectors: &[u8]) -> Result<()> {
        self.set_vectors(vectors)
    }

    pub(super) fn breaks_at(&self, address: u64) -> bool {
        address != 0 && self.breakpoints().contains(&address)
    }

    pub(crate) fn change_breakpoints(&self, _before: [u64; BREAKPOINTS]) -> Result<()> {
        self.arm(self.breakpoints())
    }

    /// Gives Linux these breakpoints.
    pub(super) fn arm(&self, addresses: [u64; BREAKPOINTS]) -> Result<()> {
        /// Enabled, for user code, on all four bytes.
        const CONTROL: u64 = 1 | 2 << 1 | 0xf << 5;
        // No instruction has an unaligned address, and Linux would refuse it.
        let addresses = addresses.map(|address| if address.is_multiple_of(4) { address } else { 0 });
        let before = self.cpu.armed.replace(addresses);
        let Some(last) = (0..BREAKPOINTS).rfind(|index| before[*index] != addresses[*index]) else {
            return Ok(());
        };
        let slots =
            addresses[..=last].iter().flat_map(|&address| [address, if address == 0 { 0 } else { CONTROL }]);
        match self.write_set(NT_ARM_HW_BREAK, &Vec::from_iter([0].into_iter().chain(slots))) {
            Err(Failure::Errno(_)) => refuse(NO_BREAKPOINTS),
            result => result,
        }
    }

    /// Runs the program until its next stop.
    pub(crate) fn run(&self) -> Result<Stop> {
        if self.cpu.passes_breakpoint.get()
            && let Some(stop) = self.step(&mut self.registers()?)?
        {
            return Ok(stop);
        }
        self.arm(self.breakpoints())?;
        self.note_call(self.resume(libc::PTRACE_CONT as u64)?)
    }

    /// Completes the registers if the process has stopped at a call.
    pub(super) fn note_call(&self, stop: Stop) -> Result<Stop> {
        if stop == Stop::Call {
            let mut registers = self.registers()?;
            // Linux takes such a first argument for the result `ERESTARTSYS` or a related one, and has prepared to
            // repeat the call. Another call makes it forget that.
            if (-516..=-512).contains(&(registers.x[0] as c_int)) {
                registers.pc = self.signal_info()?[2];
                self.call(libc::SYS_getpid, [0; 6])?;
                self.write_registers(&registers)?;
            }
            self.cpu
                .known_registers
                .set(Some(Registers { first_argument: Some(registers.x[0]), ..registers }));
        }
        Ok(stop)
    }
}
