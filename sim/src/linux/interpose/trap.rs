//! The trap for system calls that no function of this crate has answered: those within libc, and instructions.
//!
//! With syscall user dispatch, Linux turns each system call into SIGSYS while the thread's [`ThreadRole`](super::ThreadRole) says that
//! code of a world runs. The handler passes it to the [entrance](super::entrance), and makes it itself if that has no answer.
//! It runs on the stack of the caller, so a thread of a process can wait in it.

use std::arch::asm;
use std::ffi::{c_int, c_long, c_ulong, c_void};
use std::mem::zeroed;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

use libc::{siginfo_t, ucontext_t};

use super::entrance::{Origin, answer};
use super::{ROLE, signal_stack, suspend};
use crate::linux::syscall::Call;

const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const PR_SYS_DISPATCH_OFF: c_ulong = 0;
const PR_SYS_DISPATCH_ON: c_ulong = 1;
/// The cause of a SIGSYS that comes from the trap.
const SYS_USER_DISPATCH: c_int = 2;

/// The environment variable which says that the debugger passes the signals of the trap on.
const PASSES_SIGNALS: &str = "STORMGLASS_DEBUGGER_PASSES_SIGNALS";

/// The address of the code with which libc returns from a handler. Its system call is not trapped. `None` without a trap.
static RESTORER: OnceLock<Option<usize>> = OnceLock::new();
/// An upper bound for the length of that code, which is two instructions.
const RESTORER_LENGTH: c_ulong = 16;

/// Returns whether this program can trap system calls. The first call sets the handler, or says why not.
pub(crate) fn is_available() -> bool {
    let restorer = RESTORER.get_or_init(|| {
        let say = |why: &&str| {
            eprintln!("stormglass: {why}, so system calls that bypass the simulator can change the host");
        };
        suspend(|| install().inspect_err(say).ok())
    });
    restorer.is_some()
}

fn install() -> Result<usize, &'static str> {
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
            call(libc::SYS_rt_sigaction, [libc::SIGSYS.into(), 0, (&raw mut action) as c_long, 8, 0, 0])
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
    Ok(action_in_place()[2])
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
    let Some(Some(restorer)) = RESTORER.get() else { return };
    // SAFETY: the role is valid for as long as the thread lives, and its first byte is always 0 or 1.
    suspend(|| unsafe {
        // Linux ends a program that has blocked the signal.
        let mut only: libc::sigset_t = zeroed();
        libc::sigaddset(&raw mut only, libc::SIGSYS);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const only, null_mut());
        let selector = ROLE.with(std::cell::Cell::as_ptr);
        libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, *restorer, RESTORER_LENGTH, selector);
    });
}

/// Prepares this thread for a world whose system calls are trapped.
pub(crate) fn arm() {
    if is_available() {
        // The handler of a stack overflow makes system calls.
        signal_stack::enlarge();
        dispatch();
    }
}

extern "C" fn handle(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the cause and the interrupted code's state. `errno` lives as long as the thread.
    let (cause, context, errno) =
        unsafe { ((*info).si_code, &mut *context.cast::<ucontext_t>(), *libc::__errno_location()) };
    if cause != SYS_USER_DISPATCH {
        // SAFETY: ends the program, as the signal would without this handler.
        suspend(|| unsafe {
            libc::signal(libc::SIGSYS, libc::SIG_DFL);
            libc::raise(libc::SIGSYS);
        });
        return;
    }
    let register = |name: c_int| context.uc_mcontext.gregs[name as usize];
    let number = register(libc::REG_RAX);
    let arguments = [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10, libc::REG_R8, libc::REG_R9]
        .map(register);
    if let (libc::SYS_rt_sigreturn, Some(Some(restorer))) = (number, RESTORER.get()) {
        // It needs the stack of the caller.
        context.uc_mcontext.gregs[libc::REG_RIP as usize] = *restorer as i64;
        return;
    }
    // SAFETY: the arguments of the interrupted code, for its own call.
    let answered =
        unsafe { answer(Call { number, arguments: arguments.map(|word| word as u64) }, Origin::Trap) };
    // SAFETY: makes the call that the interrupted code was about to make, with its context.
    let result = answered.unwrap_or_else(|| suspend(|| unsafe { pass(number, arguments, context) }));
    context.uc_mcontext.gregs[libc::REG_RAX as usize] = result;
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}

/// Makes a system call in the place of the interrupted code.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn pass(number: c_long, arguments: [c_long; 6], context: &mut ucontext_t) -> c_long {
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    let result = unsafe { call(number, arguments) };
    // The return from the handler restores these two from the context.
    // SAFETY: both write to parts of the context; the kernel's mask has 8 bytes.
    unsafe {
        if number == libc::SYS_rt_sigprocmask {
            call(number, [libc::SIG_BLOCK.into(), 0, (&raw mut context.uc_sigmask) as c_long, 8, 0, 0]);
            libc::sigdelset(&raw mut context.uc_sigmask, libc::SIGSYS);
        } else if number == libc::SYS_sigaltstack {
            libc::sigaltstack(null(), &raw mut context.uc_stack);
        }
    }
    result
}

/// Calls the kernel. Returns the result, or a negated error number.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn call(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> c_long {
    let result;
    // SAFETY: by this function's contract. The kernel changes only the registers that are named.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    result
}
