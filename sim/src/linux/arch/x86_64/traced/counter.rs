//! Makes `rdtsc` fault in the tracer, as it does in the traced processes.
//!
//! Linux writes the register CR4 whenever it switches between two threads that differ in this. Some hypervisors
//! intercept the write, which more than doubles the cost of a stop. If the tracer does read the counter, as the host's
//! clocks do, a signal handler allows that again and the instruction is repeated.
#![expect(unsafe_code, reason = "a signal handler")]

use std::ffi::{c_int, c_void};
use std::mem::zeroed;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;

use crate::linux::interpose::spawn::{COUNTER_MAY_FAULT, counter_mode, set_counter_mode};
use crate::linux::linked::faults::pass_on;
use crate::linux::traced::raw::call;

/// The action for other faults.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

/// Makes `rdtsc` fault on this thread, until it is next used. Nothing may replace the handler of `SIGSEGV` meanwhile.
pub(in crate::linux::traced) fn match_counter_mode() {
    if counter_mode() == libc::PR_TSC_SIGSEGV {
        return;
    }
    PREVIOUS.get_or_init(install_handler);
    COUNTER_MAY_FAULT.store(true, Relaxed);
    // A fault whose signal is blocked would end the process.
    let signals = 1_u64 << (libc::SIGSEGV - 1);
    let arguments = [libc::SIG_UNBLOCK as u64, &raw const signals as u64, 0, 8];
    // SAFETY: a valid set of eight bytes.
    if unsafe { call(libc::SYS_rt_sigprocmask, arguments) }.is_ok() {
        set_counter_mode(libc::PR_TSC_SIGSEGV);
    }
}

fn install_handler() -> libc::sigaction {
    // SAFETY: zero is valid for all parts, and the handler has the type that the flags announce.
    crate::guard::unguarded(|| unsafe {
        let mut action: libc::sigaction = zeroed();
        let mut previous = action;
        action.sa_sigaction = handle as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut previous);
        previous
    })
}

/// Another instruction with the same cause just faults a second time, and is passed on then.
extern "C" fn handle(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the cause.
    let is_privileged = unsafe { (*info).si_code } == libc::SI_KERNEL;
    if !(is_privileged && counter_mode() == libc::PR_TSC_SIGSEGV && set_counter_mode(libc::PR_TSC_ENABLE)) {
        pass_on(PREVIOUS.get(), signal, info, context);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_thread_can_still_start_programs_and_read_the_counter() {
        match_counter_mode();
        assert_eq!(counter_mode(), libc::PR_TSC_SIGSEGV);
        assert!(std::process::Command::new("true").status().unwrap().success());
        // SAFETY: every x86-64 CPU has the instruction.
        assert_ne!(unsafe { std::arch::x86_64::_rdtsc() }, 0);
        assert_eq!(counter_mode(), libc::PR_TSC_ENABLE);
    }
}
