//! A real process under `ptrace`. It has one real thread, and is stopped except within the functions here.
//!
//! Code of a program runs only under `PTRACE_SYSEMU`, which stops each system call before Linux sees it.
#![expect(unsafe_code, reason = "system calls")]

mod handover;
mod patches;

use std::cell::Cell;
use std::ffi::{c_int, c_long};
use std::mem::offset_of;
use std::ops::RangeInclusive;
use std::rc::Rc;

use libc::pid_t;
pub(super) use libc::user_regs_struct as Registers;

use super::image;
use super::launcher::Launcher;
use super::raw::{call, decode};
use crate::linux::kernel::{Arguments, Failure, Result, ensure, refuse};

const OPTIONS: u64 = (libc::PTRACE_O_EXITKILL | libc::PTRACE_O_TRACESYSGOOD) as u64;
const SYSEMU: u64 = 31;
const SYSEMU_SINGLESTEP: u64 = 32;
/// The set of the floating-point and vector registers, in the format of `xsave`.
const XSTATE: u64 = 0x202;
/// The flags that single steps and faults leave behind.
const TRAP_FLAG: u64 = 0x100;
const RESUME_FLAG: u64 = 0x1_0000;
/// The return values that make Linux restart a system call: `ERESTARTSYS` and related codes.
const RESTART_ERRORS: RangeInclusive<c_int> = -516..=-512;
/// The number of hardware breakpoints that the CPU provides.
pub(super) const BREAKPOINTS: usize = 4;
/// The debug register that enables them, with two bits for each.
const CONTROL: usize = 7;

pub(super) struct Tracee {
    /// A branch of the world replaces the process by a copy.
    pid: Cell<pid_t>,
    launcher: Rc<Launcher>,
    /// The registers with which Linux starts a program.
    pub(super) initial: Registers,
    /// Whether its status was collected, after which the pid may be that of another process.
    has_ended: Cell<bool>,
    /// The number of its stops for which `cpuid` still faults; `None` before it has generated code.
    pub(super) cpuid_faults_for: Cell<Option<u32>>,
    /// The addresses of its breakpoints; 0 for one that is not set.
    breakpoints: Cell<[u64; BREAKPOINTS]>,
    /// A cached copy of the tracee's registers, or `None` if they may have changed since the last
    /// read.
    known_registers: Cell<Option<Registers>>,
}

/// Why a real process has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    Call,
    /// An instruction has caused this signal.
    Fault(c_int),
    Breakpoint,
    /// Its timer has expired, or a signal has come from outside of the world. This must leave no trace.
    Tick,
}

fn lost<T>() -> Result<T> {
    refuse("the host has ended a real process of the node, perhaps for lack of memory")
}

/// Returns the next status of a child.
fn wait(pid: pid_t) -> Option<c_int> {
    let mut status: c_int = 0;
    loop {
        // SAFETY: a valid pointer.
        match unsafe { call(libc::SYS_wait4, [pid as u64, &raw mut status as u64, libc::__WALL as u64]) } {
            Err(Failure::Errno(libc::EINTR)) => {}
            result => return result.ok().map(|_| status),
        }
    }
}

/// Kills a child whose status was not collected yet, and waits for its end.
pub(super) fn end(pid: pid_t) {
    // SAFETY: only has numbers.
    _ = unsafe { call(libc::SYS_kill, [pid as u64, libc::SIGKILL as u64]) };
    while wait(pid).is_some_and(|status| libc::WIFSTOPPED(status)) {}
}

pub(super) fn words(registers: Registers) -> [u64; 27] {
    // SAFETY: the struct has only words.
    unsafe { std::mem::transmute(registers) }
}

impl Tracee {
    /// Waits for the first stop of a traced child.
    pub(super) fn adopt(launcher: Rc<Launcher>, pid: pid_t) -> Result<Tracee> {
        // SAFETY: the struct has only words.
        let initial = unsafe { std::mem::zeroed() };
        let mut tracee = Tracee {
            pid: pid.into(),
            launcher,
            initial,
            has_ended: false.into(),
            cpuid_faults_for: Cell::default(),
            breakpoints: Cell::default(),
            known_registers: Cell::default(),
        };
        tracee.next_stop()?;
        tracee.initial = tracee.registers()?;
        Ok(tracee)
    }

    pub(super) fn pid(&self) -> pid_t {
        self.pid.get()
    }

    /// Returns the path of one of the process's files in the host's `/proc`.
    pub(super) fn proc_file(&self, name: &str) -> std::io::Result<std::path::PathBuf> {
        Ok(crate::linux::host_proc::folder_of(self.pid())?.join(name))
    }

    /// # Safety
    /// `data` must be valid for the request.
    unsafe fn request(&self, request: u64, address: u64, data: u64) -> Result<()> {
        // SAFETY: of the arguments only `data` can point into this process, and the caller vouches for it.
        match unsafe { call(libc::SYS_ptrace, [request, self.pid() as u64, address, data]) } {
            Err(Failure::Errno(libc::ESRCH)) => lost(),
            result => result.map(drop),
        }
    }

    /// Makes the process and its forks end with the thread that traces them.
    pub(super) fn set_options(&self) -> Result<()> {
        // SAFETY: only has numbers.
        unsafe { self.request(libc::PTRACE_SETOPTIONS as u64, 0, OPTIONS) }
    }

    /// Returns the registers, without what tracing has left in them.
    pub(super) fn registers(&self) -> Result<Registers> {
        let mut registers = self.initial;
        // SAFETY: room for the registers.
        unsafe { self.request(libc::PTRACE_GETREGS as u64, 0, &raw mut registers as u64) }?;
        self.known_registers.set(Some(registers));
        registers.eflags &= !(TRAP_FLAG | RESUME_FLAG);
        if registers.orig_rax != u64::MAX {
            // The instruction `syscall` has copied the flags.
            registers.r11 &= !(TRAP_FLAG | RESUME_FLAG);
        }
        Ok(registers)
    }

    pub(super) fn set_registers(&self, registers: &Registers) -> Result<()> {
        // Linux must not take this for a call that it could start again.
        let mut registers = Registers { orig_rax: u64::MAX, ..*registers };
        // A thread does not stop at the instruction with which it continues.
        if self.has_breakpoints() && self.breakpoints().contains(&registers.rip) {
            registers.eflags |= RESUME_FLAG;
        }
        // Most stops change a single register, and writing one is much cheaper than writing all.
        if let Some(known) = self.known_registers.take()
            && !RESTART_ERRORS.contains(&(registers.rax as c_int))
        {
            let equals = |other| words(Registers { orig_rax: u64::MAX, ..other }) == words(registers);
            if equals(Registers { rax: registers.rax, ..known }) {
                return self.set_register(offset_of!(Registers, rax), registers.rax);
            }
            if equals(Registers { rip: registers.rip, ..known }) {
                return self.set_register(offset_of!(Registers, rip), registers.rip);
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
    pub(super) fn get_vectors(&self, vectors: &mut Vec<u8>) -> Result<()> {
        if vectors.is_empty() {
            vectors.resize(1 << 15, 0);
        }
        let mut room = [vectors.as_mut_ptr() as usize, vectors.len()];
        // SAFETY: an `iovec` of valid memory.
        unsafe { self.request(libc::PTRACE_GETREGSET as u64, XSTATE, room.as_mut_ptr() as u64) }?;
        vectors.truncate(room[1]);
        Ok(())
    }

    pub(super) fn set_vectors(&self, vectors: &[u8]) -> Result<()> {
        let mut content = [vectors.as_ptr() as usize, vectors.len()];
        // SAFETY: an `iovec` of valid memory, which is only read.
        unsafe { self.request(libc::PTRACE_SETREGSET as u64, XSTATE, content.as_mut_ptr() as u64) }
    }

    /// Sets the vector registers of a process that has `present`. Linux takes those of x87 and SSE alone far more quickly.
    pub(super) fn replace_vectors(&self, present: &[u8], vectors: &[u8]) -> Result<()> {
        /// The bytes of these registers. The two lowest bits after them say whether they are in use.
        const LEGACY: usize = 512;
        if present[LEGACY] | 3 != vectors[LEGACY] | 3 || present[LEGACY + 1..] != vectors[LEGACY + 1..] {
            return self.set_vectors(vectors);
        }
        // SAFETY: the request reads `LEGACY` bytes, and the comparison has shown that there are more.
        unsafe { self.request(libc::PTRACE_SETFPREGS as u64, 0, vectors.as_ptr() as u64) }
    }

    pub(super) fn breakpoints(&self) -> [u64; BREAKPOINTS] {
        self.breakpoints.get()
    }

    pub(super) fn has_breakpoints(&self) -> bool {
        self.breakpoints()[0] != 0
    }

    /// Makes the process stop before the instructions at these addresses. Zeros at the end stand for none.
    pub(super) fn set_breakpoints(&self, addresses: [u64; BREAKPOINTS]) -> Result<()> {
        let before = self.breakpoints.replace(addresses);
        let mut control = 0;
        for index in (0..BREAKPOINTS).filter(|index| addresses[*index] != 0) {
            control |= 1 << (2 * index);
            if before[index] != addresses[index] {
                self.set_debug_register(index, addresses[index])?;
            }
        }
        if before == addresses { Ok(()) } else { self.set_debug_register(CONTROL, control) }
    }

    fn set_debug_register(&self, index: usize, value: u64) -> Result<()> {
        match self.set_register(offset_of!(libc::user, u_debugreg) + 8 * index, value) {
            Err(Failure::Errno(_)) => {
                refuse("several CPUs: the host has no hardware breakpoints; set the node's `processors` to 1")
            }
            result => result,
        }
    }

    /// Returns the `siginfo_t` of the signal at which the process has stopped.
    pub(super) fn signal_info(&self) -> Result<[u64; 16]> {
        let mut info = [0; 16];
        // SAFETY: room for a `siginfo_t`.
        unsafe { self.request(libc::PTRACE_GETSIGINFO as u64, 0, info.as_mut_ptr() as u64) }.map(|()| info)
    }

    fn next_stop(&self) -> Result<Stop> {
        self.known_registers.set(None);
        let Some(status) = wait(self.pid()).filter(|status| libc::WIFSTOPPED(*status)) else {
            self.has_ended.set(true);
            return lost();
        };
        Ok(match libc::WSTOPSIG(status) {
            signal if signal == libc::SIGTRAP | 0x80 => Stop::Call,
            libc::SIGTRAP
                if self.has_breakpoints() && self.signal_info()?[1] as c_int == libc::TRAP_HWBKPT =>
            {
                Stop::Breakpoint
            }
            signal @ (libc::SIGSEGV | libc::SIGBUS | libc::SIGILL | libc::SIGFPE | libc::SIGTRAP) => {
                Stop::Fault(signal)
            }
            _ => Stop::Tick,
        })
    }

    /// Continues the process, without the signal at which it has stopped.
    fn resume(&self, request: u64) -> Result<Stop> {
        // SAFETY: these requests only have numbers.
        unsafe { self.request(request, 0, 0) }?;
        self.next_stop()
    }

    fn resume_past_ticks(&self, request: u64) -> Result<Stop> {
        loop {
            match self.resume(request)? {
                Stop::Tick => {}
                stop => return Ok(stop),
            }
        }
    }

    /// Runs the program until its next stop.
    pub(super) fn run(&self) -> Result<Stop> {
        self.resume(SYSEMU)
    }

    /// Runs one instruction of the program, and updates its `registers`. Returns the stop that it would have caused anyway.
    pub(super) fn step(&self, registers: &mut Registers) -> Result<Option<Stop>> {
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
        Ok((self.has_breakpoints() && self.breakpoints().contains(&registers.rip))
            .then_some(Stop::Breakpoint))
    }

    /// Clears the trap flag in what a step over `pushf` has stored. A later `popf` would end the program with `SIGTRAP`.
    fn hide_trap_flag(&self, before: &Registers, after: &Registers) -> Result<()> {
        let (length, mut code) = (after.rip.wrapping_sub(before.rip), Vec::new());
        if after.rsp < before.rsp
            && length <= 3
            && self.read(before.rip, length as usize, &mut code).is_ok()
            && let [prefixes @ .., 0x9c] = &code[..]
            && prefixes.iter().all(|byte| matches!(byte, 0x66 | 0x40..=0x4f))
        {
            self.write(after.rsp, &(after.eflags as u16).to_le_bytes())?;
        }
        Ok(())
    }

    /// Sets a soft limit, as far as the hard one allows.
    pub(super) fn set_limit(&self, resource: usize, soft: u64) -> Result<()> {
        let mut limit = [0_u64; 2];
        // SAFETY: each pointer is to a soft and a hard limit.
        unsafe {
            call(libc::SYS_prlimit64, [self.pid() as u64, resource as u64, 0, limit.as_mut_ptr() as u64])?;
            limit[0] = soft.min(limit[1]);
            call(libc::SYS_prlimit64, [self.pid() as u64, resource as u64, limit.as_ptr() as u64]).map(drop)
        }
    }

    /// Makes a real system call in the traced process. Clobbers its general-purpose registers, not its vector registers.
    pub(super) fn call(&self, number: c_long, arguments: Arguments) -> Result {
        self.run_image(image::CALL, number, arguments)
    }

    /// Lets Linux make `mmap` in the process, with a descriptor of the test.
    pub(super) fn map_file(&self, arguments: Arguments) -> Result {
        self.launcher.send(arguments[4] as c_int)?;
        self.run_image(image::MAP_FILE, 0, arguments)
    }

    fn run_image(&self, rip: u64, number: c_long, [rdi, rsi, rdx, r10, r8, r9]: Arguments) -> Result {
        self.set_registers(&Registers {
            rip,
            rax: number as u64,
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9,
            ..self.initial
        })?;
        if self.resume_past_ticks(libc::PTRACE_CONT as u64)? != Stop::Fault(libc::SIGTRAP) {
            return refuse("a program has damaged the code that the simulator keeps in its memory");
        }
        decode(self.registers()?.rax as i64)
    }

    /// Copies the process. The copy is a child of the test, and is traced from its start.
    pub(super) fn fork(&self) -> Result<Tracee> {
        let copy = self.copy()?;
        self.launcher.start_ticks(&copy).map(|()| copy)
    }

    fn copy(&self) -> Result<Tracee> {
        let flags = libc::CLONE_PARENT | libc::CLONE_PTRACE | libc::SIGCHLD;
        let pid = match self.call(libc::SYS_clone, [flags as u64, 0, 0, 0, 0, 0]) {
            Err(Failure::Errno(_)) => refuse("fork: the host has no room for another process"),
            result => result,
        };
        let mut copy = Tracee::adopt(self.launcher.clone(), pid? as pid_t)?;
        copy.initial = self.initial;
        copy.cpuid_faults_for.set(self.cpuid_faults_for.get());
        Ok(copy)
    }

    /// Appends bytes of its memory.
    pub(super) fn read(&self, address: u64, length: usize, bytes: &mut Vec<u8>) -> Result<()> {
        bytes.reserve(length);
        // SAFETY: the room was reserved, and all of it is written if the transfer succeeds.
        unsafe {
            self.transfer(libc::SYS_process_vm_readv, bytes.as_mut_ptr().add(bytes.len()), address, length)?;
            bytes.set_len(bytes.len() + length);
        }
        Ok(())
    }

    pub(super) fn write(&self, address: u64, bytes: &[u8]) -> Result<()> {
        // SAFETY: the bytes are only read.
        unsafe { self.transfer(libc::SYS_process_vm_writev, bytes.as_ptr().cast_mut(), address, bytes.len()) }
    }

    /// # Safety
    /// `length` bytes at `here` must be valid for the call.
    unsafe fn transfer(&self, number: c_long, here: *mut u8, there: u64, length: usize) -> Result<()> {
        if length == 0 {
            return Ok(());
        }
        if self.has_ended.get() {
            return lost();
        }
        let (here, there) = ([here as u64, length as u64], [there, length as u64]);
        // SAFETY: two valid `iovec`, by this function's contract.
        match unsafe { call(number, [self.pid() as u64, here.as_ptr() as u64, 1, there.as_ptr() as u64, 1]) }
        {
            Err(Failure::Errno(libc::ESRCH)) => lost(),
            Err(Failure::Errno(libc::EPERM | libc::ENOSYS)) => refuse("this host forbids process_vm_readv"),
            result => ensure(result == Ok(length as i64), libc::EFAULT),
        }
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        if !self.has_ended.get() {
            end(self.pid());
        }
    }
}
