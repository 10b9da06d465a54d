//! A real process under `ptrace`. It has one real thread, and is stopped except within the functions here.
//!
//! Each system call of a program stops it before Linux carries the call out. How, and the access to registers, is in [`arch`].
#![expect(unsafe_code, reason = "system calls")]

mod handover;
mod patches;
mod probes;
mod traps;

pub(crate) use probes::check_executable;

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long};
use std::rc::Rc;

use libc::pid_t;

use super::launcher::Launcher;
use super::raw::{call, decode};
use super::{arch, image};
use crate::linux::kernel::{Arguments, Failure, Result, ensure, refuse};
use crate::linux::syscall::{Call, Registers};

const OPTIONS: u64 = (libc::PTRACE_O_EXITKILL | libc::PTRACE_O_TRACESYSGOOD) as u64;
/// The number of hardware breakpoints that are used.
pub(super) const BREAKPOINTS: usize = 4;
pub(super) const NO_BREAKPOINTS: &str =
    "several CPUs: the host has no hardware breakpoints; set the node's `processors` to 1";

pub(super) struct Tracee {
    /// A branch of the world replaces the process by a copy.
    pid: Cell<pid_t>,
    launcher: Rc<Launcher>,
    /// The registers with which Linux starts a program.
    pub(super) initial: Registers,
    /// Whether its status was collected, after which the pid may be that of another process.
    has_ended: Cell<bool>,
    /// The addresses of its breakpoints; 0 for one that is not set.
    breakpoints: Cell<[u64; BREAKPOINTS]>,
    pub(super) cpu: arch::Cpu,
    probes: RefCell<probes::Probes>,
    pub(super) trap_pages: RefCell<traps::TrapPages>,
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

impl Tracee {
    /// Waits for the first stop of a traced child.
    pub(super) fn adopt(launcher: Rc<Launcher>, pid: pid_t) -> Result<Tracee> {
        let mut tracee = Tracee {
            pid: pid.into(),
            launcher,
            initial: Registers::default(),
            has_ended: false.into(),
            breakpoints: Cell::default(),
            cpu: arch::Cpu::default(),
            probes: RefCell::default(),
            trap_pages: RefCell::default(),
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
    pub(super) unsafe fn request(&self, request: u64, address: u64, data: u64) -> Result<()> {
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

    pub(super) fn breakpoints(&self) -> [u64; BREAKPOINTS] {
        self.breakpoints.get()
    }

    pub(super) fn has_breakpoints(&self) -> bool {
        self.breakpoints()[0] != 0
    }

    /// Makes the process stop before the instructions at these addresses. Zeros at the end stand for none.
    pub(super) fn set_breakpoints(&self, addresses: [u64; BREAKPOINTS]) -> Result<()> {
        let before = self.breakpoints.replace(addresses);
        if before == addresses { Ok(()) } else { self.change_breakpoints(before) }
    }

    /// Returns the `siginfo_t` of the signal at which the process has stopped.
    pub(super) fn signal_info(&self) -> Result<[u64; 16]> {
        let mut info = [0; 16];
        // SAFETY: room for a `siginfo_t`.
        unsafe { self.request(libc::PTRACE_GETSIGINFO as u64, 0, info.as_mut_ptr() as u64) }.map(|()| info)
    }

    fn next_stop(&self) -> Result<Stop> {
        self.cpu.forget_registers();
        let Some(status) = wait(self.pid()).filter(|status| libc::WIFSTOPPED(*status)) else {
            self.has_ended.set(true);
            return lost();
        };
        Ok(match libc::WSTOPSIG(status) {
            arch::CALL_SIGNAL => Stop::Call,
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
    pub(super) fn resume(&self, request: u64) -> Result<Stop> {
        loop {
            // SAFETY: these requests only have numbers.
            unsafe { self.request(request, 0, 0) }?;
            let stop = self.next_stop()?;
            if stop != Stop::Fault(libc::SIGTRAP) || !self.pass_probe()? {
                return Ok(stop);
            }
        }
    }

    pub(super) fn resume_past_ticks(&self, request: u64) -> Result<Stop> {
        loop {
            match self.resume(request)? {
                Stop::Tick => {}
                stop => return Ok(stop),
            }
        }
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

    fn run_image(&self, pc: u64, number: c_long, arguments: Arguments) -> Result {
        self.set_registers(&self.initial.calling(pc, Call { number, arguments }))?;
        if self.resume_past_ticks(libc::PTRACE_CONT as u64)? != Stop::Fault(libc::SIGTRAP) {
            return refuse("a program has damaged the code that the simulator keeps in its memory");
        }
        decode(*self.registers()?.result() as i64)
    }

    /// Copies the process. The copy is a child of the test, and is traced from its start.
    pub(super) fn fork(&self) -> Result<Tracee> {
        let copy = self.copy()?;
        copy.probes.replace(self.probes.borrow().clone());
        copy.trap_pages.replace(self.trap_pages.borrow().clone());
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
        copy.cpu.inherit(&self.cpu);
        Ok(copy)
    }

    /// Appends bytes of its memory.
    pub(super) fn read(&self, address: u64, length: usize, bytes: &mut Vec<u8>) -> Result<()> {
        let start = bytes.len();
        bytes.reserve(length);
        // SAFETY: the room was reserved, and all of it is written if the transfer succeeds.
        unsafe {
            self.transfer(libc::SYS_process_vm_readv, bytes.as_mut_ptr().add(bytes.len()), address, length)?;
            bytes.set_len(bytes.len() + length);
        }
        self.probes.borrow().hide(address, &mut bytes[start..]);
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
