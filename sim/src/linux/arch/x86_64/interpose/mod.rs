//! The [trap](super::trap) on x86-64.
//!
//! With syscall user dispatch, Linux turns each system call into SIGSYS while the thread's [`ThreadRole`](super::ThreadRole) says that
//! code of a world runs. The handler passes it to the [entrance](super::entrance), and makes it itself if that has no answer.
//! It runs on the stack of the caller, so a thread of a process can wait in it.

mod atomics;

use std::ffi::{c_int, c_long, c_ulong, c_void};
use std::mem::zeroed;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use libc::{siginfo_t, ucontext_t};

pub(crate) use self::atomics::{find_points, leave_stub, place_points};
use super::entrance::{Origin, answer};
use super::{ROLE, unguarded};
use crate::linux::syscall::{Call, on_host};

const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const PR_SYS_DISPATCH_OFF: c_ulong = 0;
const PR_SYS_DISPATCH_ON: c_ulong = 1;
/// The cause of a SIGSYS that comes from the trap.
const SYS_USER_DISPATCH: c_int = 2;

/// The environment variable which says that the debugger passes the signals of the trap on.
const PASSES_SIGNALS: &str = "STORMGLASS_DEBUGGER_PASSES_SIGNALS";

/// The address of the code with which libc returns from a handler. Its system call is not trapped.
static RESTORER: OnceLock<usize> = OnceLock::new();
/// An upper bound for the length of that code, which is two instructions.
const RESTORER_LENGTH: c_ulong = 16;

/// Sets the handler, or says why not.
pub(super) fn install() -> Result<(), &'static str> {
    if is_debugged() {
        return Err("a debugger runs this program");
    }
    // SAFETY: turns off what is off.
    if unsafe { libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_OFF, 0_u64, 0_u64, 0_u64) } != 0 {
        return Err("this host has no syscall user dispatch (Linux 5.11)");
    }
    // The kernel's form of an action, because musl does not tell the restorer.
    let action_in_place = || {
        let mut action = [0_usize; 4];
        // SAFETY: room for an action: handler, flags, restorer and mask.
        unsafe {
            on_host(Call::new(libc::SYS_rt_sigaction, [libc::SIGSYS as u64, 0, &raw mut action as u64, 8]))
        };
        action
    };
    if action_in_place()[0] > libc::SIG_IGN {
        return Err("this program handles SIGSYS itself");
    }
    // SAFETY: zero is valid for all parts, and the handler has the type that the flags announce.
    unsafe {
        let mut action: libc::sigaction = zeroed();
        action.sa_sigaction = handle as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, null_mut());
    }
    RESTORER.get_or_init(|| action_in_place()[2]);
    Ok(())
}

/// Returns whether a debugger would stop at each signal, or valgrind makes the system calls of this program.
fn is_debugged() -> bool {
    let tracer = || {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let number = status.lines().find_map(|line| line.strip_prefix("TracerPid:"))?.trim();
        std::fs::read_to_string(format!("/proc/{number}/comm")).ok()
    };
    let is_debugger = |name: String| name.contains("gdb") || name.contains("lldb") || name.trim() == "rr";
    std::env::var_os(PASSES_SIGNALS).is_none() && tracer().is_some_and(is_debugger)
        || std::env::var("LD_PRELOAD").is_ok_and(|libraries| libraries.contains("vgpreload"))
}

/// Traps the system calls that code of a world makes on this kernel thread. New threads and forks do not inherit this.
pub(crate) fn dispatch() {
    let Some(restorer) = RESTORER.get() else { return };
    // SAFETY: the role is valid for as long as the thread lives, and its first byte is always 0 or 1.
    unguarded(|| unsafe {
        // Linux ends a program that has blocked the signal.
        let mut only: libc::sigset_t = zeroed();
        libc::sigaddset(&raw mut only, libc::SIGSYS);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const only, null_mut());
        let selector = ROLE.with(std::cell::Cell::as_ptr);
        libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, *restorer, RESTORER_LENGTH, selector);
    });
}

/// Does nothing: Linux traps the calls of the kernel thread, whichever thread runs on it.
pub(crate) fn dispatch_on_carrier() {}

extern "C" fn handle(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the cause and the interrupted code's state. `errno` lives as long as the thread.
    let (cause, context, errno) =
        unsafe { ((*info).si_code, &mut *context.cast::<ucontext_t>(), *libc::__errno_location()) };
    if cause != SYS_USER_DISPATCH {
        // SAFETY: ends the program, as the signal would without this handler.
        unguarded(|| unsafe {
            libc::signal(libc::SIGSYS, libc::SIG_DFL);
            libc::raise(libc::SIGSYS);
        });
        return;
    }
    let register = |name: c_int| context.uc_mcontext.gregs[name as usize];
    let number = register(libc::REG_RAX);
    let arguments = [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10, libc::REG_R8, libc::REG_R9]
        .map(register);
    if let (libc::SYS_rt_sigreturn, Some(restorer)) = (number, RESTORER.get()) {
        // It needs the stack of the caller.
        context.uc_mcontext.gregs[libc::REG_RIP as usize] = *restorer as i64;
        return;
    }
    let call = Call { number, arguments: arguments.map(|word| word as u64) };
    // SAFETY: the arguments of the interrupted code, for its own call.
    let answered = unsafe { answer(call, Origin::Trap) };
    // SAFETY: makes the call that the interrupted code was about to make, with its context.
    let result = answered.unwrap_or_else(|| unguarded(|| unsafe { pass(call, context) }));
    context.uc_mcontext.gregs[libc::REG_RAX as usize] = result;
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}

/// Makes a system call in the place of the interrupted code.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn pass(call: Call, context: &mut ucontext_t) -> c_long {
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    let result = unsafe { on_host(call) };
    // The return from the handler restores these two from the context.
    // SAFETY: both write to parts of the context; the kernel's mask has 8 bytes.
    unsafe {
        if call.number == libc::SYS_rt_sigprocmask {
            on_host(Call::new(
                call.number,
                [libc::SIG_BLOCK as u64, 0, &raw mut context.uc_sigmask as u64, 8],
            ));
            libc::sigdelset(&raw mut context.uc_sigmask, libc::SIGSYS);
        } else if call.number == libc::SYS_sigaltstack {
            libc::sigaltstack(null(), &raw mut context.uc_stack);
        }
    }
    result
}
