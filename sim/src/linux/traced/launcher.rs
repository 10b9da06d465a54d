//! Starting real processes, and handing files to them.
//!
//! A real process begins with nothing but the [image](super::image). The simulator loads the program itself, so no address
//! depends on the host.
#![expect(unsafe_code, reason = "system calls")]

use std::ffi::{CStr, c_int, c_void};
use std::fs::File;
use std::io::{self, Write};
use std::mem::offset_of;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::net::UnixDatagram;
use std::ptr::null;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use super::image::{self, SharedPage};
use super::pinning::Pinned;
use super::raw::call;
use super::tracee::Tracee;
use super::{describe, layout, spin};
use crate::linux::kernel::{Failure, Result, refuse};
use crate::linux::syscall::page_size;

/// An emulator gives the new child a copy of the memory, so the child cannot say that ptrace has failed.
const NO_FIRST_STOP: &str = "this host cannot run executables as nodes: a new process ended before it could be traced. \
    ptrace does not work under user-mode emulation, as in an amd64 container on an Arm host; use a container of the host's architecture, or a virtual machine";

/// What the real processes of a node have in common.
pub(super) struct Launcher {
    image: File,
    page_file: File,
    page: *const SharedPage,
    sender: UnixDatagram,
    receiver: UnixDatagram,
    _pinned: Option<Rc<Pinned>>,
}

/// What a new child needs before it has memory of its own, and why it has failed.
struct Child<'a> {
    launcher: &'a Launcher,
    parent: i64,
    step: &'static str,
    failure: Option<Failure>,
}

const TRACING: &str = "it forbids ptrace, or a debugger or strace traces this program already. Allow tracing of one's own \
     children: kernel.yama.ptrace_scope at most 1, or in a container --cap-add=SYS_PTRACE";
const MEMORY_FILES: &str = "it does not run programs from a memfd: see vm.memfd_noexec";
const OUTER_PROC: &str =
    "its /proc belongs to an outer PID namespace, and pidfd_open fails: mount /proc again";
const RESOURCES: &str = "it has refused a process, a file or memory";

pub(super) fn unavailable<T>(why: &str, failure: Failure) -> Result<T> {
    refuse(format!("this host cannot run executables as nodes: {why} ({})", describe(failure)))
}

pub(super) fn memory_file(name: &CStr) -> Result<File> {
    // SAFETY: a valid name. Nothing else owns the new descriptor.
    unsafe {
        let number = call(libc::SYS_memfd_create, [name.as_ptr() as u64, libc::MFD_CLOEXEC.into()])?;
        Ok(File::from_raw_fd(number as c_int))
    }
}

impl Launcher {
    pub(super) fn new() -> Result<Launcher> {
        Launcher::create().or_else(|failure| unavailable(RESOURCES, failure))
    }

    fn create() -> Result<Launcher> {
        let (mut image, page_file) = (memory_file(c"stormglass")?, memory_file(c"clock")?);
        image.write_all(&image::file())?;
        page_file.set_len(page_size())?;
        let (sender, receiver) = UnixDatagram::pair()?;
        // SAFETY: maps a file at a free address.
        let page = unsafe { call(libc::SYS_mmap, shared_page(0, 0, page_file.as_raw_fd() as u64)) }?;
        Ok(Launcher {
            image,
            page_file,
            page: page as *const SharedPage,
            sender,
            receiver,
            _pinned: Pinned::here(),
        })
    }

    pub(super) fn page(&self) -> &SharedPage {
        // SAFETY: mapped until this is dropped. All its parts are atomic, and any bytes are valid.
        unsafe { &*self.page }
    }

    /// Starts a real process that has no memory but the image.
    pub(super) fn launch(self: &Rc<Launcher>) -> Result<Tracee> {
        let tracee = Tracee::adopt(self.clone(), self.spawn()?).or_else(|_| refuse(NO_FIRST_STOP))?;
        tracee.proc_file("maps").map(drop).or_else(|error| unavailable(OUTER_PROC, error.into()))?;
        let prepared = tracee.set_options().and_then(|()| {
            // With huge pages the resident size would depend on the host. The setting belongs to the address
            // space, so before `execve` it would also apply to the simulator.
            _ = tracee.call(libc::SYS_prctl, [libc::PR_SET_THP_DISABLE as u64, 1, 0, 0, 0, 0]);
            let end = image::ADDRESSES.end;
            tracee.call(libc::SYS_munmap, [end, layout::top() - end, 0, 0, 0, 0])?;
            tracee.call(libc::SYS_mmap, shared_page(image::SHARED, libc::MAP_FIXED, image::PAGE_FILE))?;
            self.start_ticks(&tracee)
        });
        prepared.or_else(|failure| unavailable("it does not let a process replace its memory", failure))?;
        tracee.confine().map(|()| tracee)
    }

    /// Starts a timer that interrupts the traced process each time it has used [`spin::TICK`] of
    /// CPU time.
    pub(super) fn start_ticks(&self, tracee: &Tracee) -> Result<()> {
        let tick = spin::TICK.as_micros() as u64;
        self.page().timer.iter().zip([0, tick, 0, tick]).for_each(|(word, value)| word.store(value, Relaxed));
        let timer = image::SHARED + offset_of!(SharedPage, timer) as u64;
        tracee.call(libc::SYS_setitimer, [libc::ITIMER_VIRTUAL as u64, timer, 0, 0, 0, 0]).map(drop)
    }

    /// Creates a child that stops before the first instruction of the image, and returns its pid.
    fn spawn(&self) -> Result<libc::pid_t> {
        let mut child = Child { launcher: self, parent: 0, step: RESOURCES, failure: None };
        let mut stack = Vec::<u128>::with_capacity(4096);
        let (all, mut before) = (u64::MAX, 0_u64);
        // SAFETY: the child has a stack of its own, runs no handler, and this thread waits until it has left this memory.
        let (pid, error) = unsafe {
            child.parent = call(libc::SYS_getpid, [])?;
            let set_mask = libc::SIG_SETMASK as u64;
            call(libc::SYS_rt_sigprocmask, [set_mask, &raw const all as u64, &raw mut before as u64, 8])?;
            let top = stack.as_mut_ptr().add(stack.capacity()).cast();
            let flags = libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD;
            let started =
                (libc::clone(run_child, top, flags, (&raw mut child).cast()), io::Error::last_os_error());
            call(libc::SYS_rt_sigprocmask, [set_mask, &raw const before as u64, 0, 8])?;
            started
        };
        if pid < 0 {
            return unavailable(RESOURCES, error.into());
        }
        let Some(failure) = child.failure else { return Ok(pid) };
        super::tracee::end(pid);
        unavailable(child.step, failure)
    }

    /// Sends a file to the real process that runs [`image::MAP_FILE`] next.
    pub(super) fn send(&self, file: c_int) -> Result<()> {
        const CONTROL: u64 = 24;
        let header = |control: u64| [0, 0, 0, 0, control, CONTROL, 0];
        let control = [20, (libc::SCM_RIGHTS as u64) << 32 | libc::SOL_SOCKET as u64, file as u64];
        let message = header(control.as_ptr() as u64);
        // SAFETY: a `msghdr` without bytes, and its `cmsghdr` with one descriptor.
        let sent =
            unsafe { call(libc::SYS_sendmsg, [self.sender.as_raw_fd() as u64, message.as_ptr() as u64]) };
        sent.or_else(|failure| unavailable(RESOURCES, failure))?;
        let received = header(image::SHARED + offset_of!(SharedPage, control) as u64);
        self.page().message.iter().zip(received).for_each(|(word, value)| word.store(value, Relaxed));
        Ok(())
    }
}

impl Drop for Launcher {
    fn drop(&mut self) {
        // SAFETY: nothing borrows the page any more.
        _ = unsafe { call(libc::SYS_munmap, [self.page as u64, page_size()]) };
    }
}

/// Returns the arguments of `mmap` for the shared page.
fn shared_page(address: u64, flags: c_int, file: u64) -> [u64; 6] {
    [
        address,
        page_size(),
        (libc::PROT_READ | libc::PROT_WRITE) as u64,
        (libc::MAP_SHARED | flags) as u64,
        file,
        0,
    ]
}

/// Lifts a limit on the addresses of this process, such as that of a campaign's worker. Runtimes reserve far more than they
/// use, and the [meter](super::meter) counts what they do use.
fn lift_address_limit() -> Result {
    let mut limit = [0_u64; 2];
    // SAFETY: each pointer is to a soft and a hard limit.
    unsafe {
        call(libc::SYS_prlimit64, [0, libc::RLIMIT_AS as u64, 0, limit.as_mut_ptr() as u64])?;
        limit[0] = limit[1];
        call(libc::SYS_prlimit64, [0, libc::RLIMIT_AS as u64, limit.as_ptr() as u64])
    }
}

extern "C" fn run_child(child: *mut c_void) -> c_int {
    // SAFETY: the value of `spawn`, whose thread waits.
    let child = unsafe { &mut *child.cast::<Child<'_>>() };
    child.failure = child.execute().err();
    1
}

impl Child<'_> {
    /// Replaces this child by the image. It shares the memory of its parent, so it neither allocates nor calls libc.
    fn execute(&mut self) -> Result {
        let Launcher { image, page_file, receiver, .. } = self.launcher;
        let (arguments, environment) = ([c"stormglass node".as_ptr(), null()], [null::<u8>()]);
        // Linux unblocks the signal of a fault by itself.
        let mask = !(1_u64 << (libc::SIGTRAP - 1) | 1 << (libc::SIGVTALRM - 1));
        // SAFETY: valid arguments. The calls change only this child, which has its own descriptors.
        unsafe {
            // Until `PTRACE_O_EXITKILL` is set, this ends it with its parent.
            call(libc::SYS_prctl, [libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64])?;
            if call(libc::SYS_getppid, [])? != self.parent {
                return Ok(0);
            }
            // Signals of the terminal are for the test.
            call(libc::SYS_setpgid, [])?;
            call(libc::SYS_dup3, [receiver.as_raw_fd() as u64, image::SOCKET])?;
            call(libc::SYS_dup3, [page_file.as_raw_fd() as u64, image::PAGE_FILE])?;
            _ = call(libc::SYS_close, [image::RECEIVED]);
            _ = call(libc::SYS_close_range, [3, u32::MAX.into(), libc::CLOSE_RANGE_CLOEXEC.into()]);
            lift_address_limit()?;
            self.step = TRACING;
            call(libc::SYS_ptrace, [libc::PTRACE_TRACEME as u64])?;
            call(libc::SYS_rt_sigprocmask, [libc::SIG_SETMASK as u64, &raw const mask as u64, 0, 8])?;
            self.step = MEMORY_FILES;
            let (file, empty) = (image.as_raw_fd() as u64, c"".as_ptr() as u64);
            let lists = [arguments.as_ptr() as u64, environment.as_ptr() as u64];
            call(libc::SYS_execveat, [file, empty, lists[0], lists[1], libc::AT_EMPTY_PATH as u64])
        }
    }
}
