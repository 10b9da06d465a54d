//! Calls that concern signals.

use std::ffi::c_int;

use libc::{pid_t, pthread_t, sighandler_t};

use super::life::own_number;
use crate::engine::CONTEXT;
use crate::guard::interpose::process::process;
use crate::guard::interpose::{fail, interpose};
use crate::process::linked::waiting::answer;
use crate::process::linked::{KERNEL, signals};

interpose! {
    fn sigaction(signal: c_int, new: *const libc::sigaction, old: *mut libc::sigaction) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process().filter(|_| !is_fault(signal)) => answer(|| {
        let node = CONTEXT.with(|context| context.node.get());
        if !old.is_null() {
            // SAFETY: zero is valid for all parts, and the caller provides room for the old action.
            unsafe { old.write(KERNEL.signals.get(node, signal).unwrap_or_else(|| std::mem::zeroed())) };
        }
        if !new.is_null() {
            // SAFETY: the caller's own action.
            KERNEL.signals.set(node, signal, unsafe { new.read() });
        }
        0
    });

    fn signal(number: c_int, handler: sighandler_t) -> sighandler_t, absent libc::SIG_ERR;
    if let Some(_calls) = process().filter(|_| !is_fault(number)) => answer(|| {
        let node = CONTEXT.with(|context| context.node.get());
        // SAFETY: zero is valid for all parts.
        let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
        action.sa_sigaction = handler;
        KERNEL.signals.set(node, number, action).map_or(libc::SIG_DFL, |old| old.sa_sigaction)
    });

    fn kill(process_number: pid_t, signal: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| {
        if process_number != own_number() && process_number != 0 {
            return fail(libc::ESRCH);
        }
        send(signal)
    });

    // Any thread of the process may handle it.
    fn pthread_kill(thread: pthread_t, signal: c_int) -> c_int, absent libc::ENOSYS;
    if let Some(_calls) = process() => answer(|| send(signal));

    fn raise(signal: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| send(signal));
}

/// Returns whether a signal is a synchronous fault, such as a stack overflow. Its handler is installed on the
/// host.
fn is_fault(signal: c_int) -> bool {
    matches!(signal, libc::SIGSEGV | libc::SIGBUS | libc::SIGILL | libc::SIGFPE)
}

/// Sends a signal to the running process, which handles it at once.
fn send(signal: c_int) -> c_int {
    if signal == 0 {
        // Signal 0 only checks that the process exists.
        return 0;
    }
    KERNEL.signals.send(CONTEXT.with(|context| context.node.get()), signal);
    signals::handle();
    0
}
