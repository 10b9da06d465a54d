//! Reports aborts and CPU faults in a process as findings with a source location.

use std::backtrace::Backtrace;
use std::ffi::{c_int, c_void};
use std::mem::{transmute, zeroed};
use std::sync::OnceLock;

use libc::{siginfo_t, ucontext_t};

use super::arch::{leave_wild_call, stack_pointer};
use super::place;
use super::thread::{self, Thread};
use crate::engine::lifecycle::{self, StopKind};
use crate::engine::property::found;
use crate::engine::{panics, with_world};
use crate::guard::{self, unguarded};
use crate::linux::fork::FAULTS;
use crate::linux::interpose::arch::leave_stub;
use crate::linux::interpose::process::process;
use crate::outcome::FindingKind;

/// An access this near to the stack pointer, or to address 0, is a stack overflow, or through a null pointer.
const NEAR: usize = 1 << 16;

/// The actions for faults of other code, in the order of [`FAULTS`].
static PREVIOUS: OnceLock<[libc::sigaction; 4]> = OnceLock::new();

/// How a thread has ended its process.
pub(super) struct Fatal {
    what: String,
    backtrace: Option<Backtrace>,
    /// The panic that has led to an abort.
    panic: Option<panics::Note>,
}

/// Sets the handlers of this fork.
pub(super) fn install() {
    let replace = |signal| {
        // SAFETY: zero is valid for all parts, and the handler has the type that the flags announce.
        unsafe {
            let (mut action, mut previous): (libc::sigaction, libc::sigaction) = (zeroed(), zeroed());
            action.sa_sigaction = handle as *const () as usize;
            // The handler does not return for a process, which would leave the signal blocked.
            action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_NODEFER;
            libc::sigaction(signal, &raw const action, &raw mut previous);
            previous
        }
    };
    PREVIOUS.get_or_init(|| unguarded(|| FAULTS.map(replace)));
}

extern "C" fn handle(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    if process().is_none() {
        let previous = PREVIOUS.get().zip(FAULTS.iter().position(|fault| *fault == signal));
        return pass_on(previous.map(|(actions, index)| &actions[index]), signal, info, context);
    }
    // SAFETY: Linux passes the cause and the interrupted code's state.
    let (address, code, state) = unsafe {
        ((*info).si_addr() as usize, (*info).si_code, &(*context.cast::<ucontext_t>()).uc_mcontext)
    };
    let stack = stack_pointer(state);
    if matches!(signal, libc::SIGSEGV | libc::SIGBUS) {
        // SAFETY: Linux has saved this state for the handler, and the thread is never resumed.
        unsafe { leave_wild_call(&mut (*context.cast::<ucontext_t>()).uc_mcontext, address) };
    }
    // SAFETY: Linux has saved this state for the handler, and the thread is never resumed.
    unguarded(|| leave_stub(unsafe { &mut (*context.cast::<ucontext_t>()).uc_mcontext }));
    unguarded(|| match signal {
        // Its backtrace would have many thousand calls.
        libc::SIGSEGV if address.abs_diff(stack) < NEAR => {
            end(Fatal { what: "has overflowed its stack".to_owned(), backtrace: None, panic: None })
        }
        libc::SIGSEGV if address < NEAR && code != libc::SI_KERNEL => {
            end_here("got SIGSEGV by a null pointer")
        }
        signal => end_by_signal(signal),
    })
}

/// Does what a fault would do with an earlier action.
pub(crate) fn pass_on(
    action: Option<&libc::sigaction>,
    signal: c_int,
    info: *mut siginfo_t,
    context: *mut c_void,
) {
    type WithCause = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);
    // SAFETY: a handler has the type that its flags announce. Without one, the signal ends the program.
    unsafe {
        match action.filter(|it| it.sa_sigaction > libc::SIG_IGN) {
            Some(it) if it.sa_flags & libc::SA_SIGINFO != 0 => {
                transmute::<usize, WithCause>(it.sa_sigaction)(signal, info, context);
            }
            Some(it) => transmute::<usize, extern "C" fn(c_int)>(it.sa_sigaction)(signal),
            None => unguarded(|| {
                libc::signal(signal, libc::SIG_DFL);
                libc::raise(signal);
            }),
        }
    }
}

/// Ends the process of the running thread by `SIGABRT` or one of [`FAULTS`].
pub(super) fn end_by_signal(signal: c_int) -> ! {
    if let Some(panic) = panics::take().filter(|_| std::thread::panicking()) {
        let what = format!("has aborted its process: {} ({})", panic.message, panic.location);
        end(Fatal { what, backtrace: None, panic: Some(panic) });
    }
    end_here(match signal {
        libc::SIGSEGV => "got SIGSEGV",
        libc::SIGBUS => "got SIGBUS",
        libc::SIGILL => "got SIGILL",
        libc::SIGFPE => "got SIGFPE",
        _ => "has aborted its process",
    })
}

fn end_here(what: &str) -> ! {
    let backtrace = Some(guard::without_forks(Backtrace::force_capture));
    end(Fatal { what: what.to_owned(), backtrace, panic: None })
}

/// Leaves the report to the world, since the stack for signals is small.
fn end(fatal: Fatal) -> ! {
    thread::current().fatal.replace(Some(fatal));
    thread::stop()
}

impl Thread {
    pub(super) fn has_fatal(&self) -> bool {
        self.fatal.borrow().is_some()
    }

    /// Reports the abort or fault that has ended a turn, if any, and stops the node.
    pub(super) fn report_fatal(&self) {
        let Some(Fatal { what, backtrace, panic }) = self.fatal.take() else { return };
        let place = backtrace.as_ref().and_then(place::of).map(|place| format!(" ({place})"));
        let mut message = format!("{} {what}{}", self.name(), place.unwrap_or_default());
        if let (None, Some(line)) =
            (&panic, with_world(|world| world.complaint_of(self.running.process.node)))
        {
            message = format!("{message}\nits last line: {line}");
        }
        let backtrace = backtrace.map(|it| it.to_string()).or(panic.map(|it| it.backtrace));
        found(FindingKind::Panic, message, backtrace);
        lifecycle::stop(self.running.process.node, StopKind::Crash);
    }
}
