//! Signals: handlers that processes install, and their calls.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};

use libc::{sigaction, siginfo_t};

use super::{KERNEL, life};
use crate::NodeId;
use crate::engine::CONTEXT;
use crate::guard::interpose::process::run_code;

#[derive(Default)]
pub(super) struct Signals {
    actions: RefCell<BTreeMap<(NodeId, c_int), sigaction>>,
    /// The signals that were sent and not yet handled.
    pending: RefCell<Vec<(NodeId, c_int)>>,
}

impl Signals {
    /// Sets the action for a signal to a process. Returns the previous one.
    pub(super) fn set(&self, node: NodeId, signal: c_int, action: sigaction) -> Option<sigaction> {
        self.actions.borrow_mut().insert((node, signal), action)
    }

    pub(super) fn get(&self, node: NodeId, signal: c_int) -> Option<sigaction> {
        self.actions.borrow().get(&(node, signal)).copied()
    }

    /// Forgets the signals and actions of a process that starts.
    pub(super) fn reset(&self, node: NodeId) {
        self.actions.borrow_mut().retain(|(of, _), _| *of != node);
        self.pending.borrow_mut().retain(|(to, _)| *to != node);
    }

    pub(super) fn send(&self, node: NodeId, signal: c_int) {
        self.pending.borrow_mut().push((node, signal));
    }
}

/// Handles the signals to the process of the running thread, which interrupt it wherever it waits.
pub(super) fn handle() {
    if KERNEL.signals.pending.borrow().is_empty() {
        return;
    }
    let node = CONTEXT.with(|context| context.node.get());
    loop {
        let mut pending = KERNEL.signals.pending.borrow_mut();
        let Some(index) = pending.iter().position(|(to, _)| *to == node) else { return };
        let (_, signal) = pending.remove(index);
        drop(pending);
        act(signal, KERNEL.signals.get(node, signal));
    }
}

fn act(signal: c_int, action: Option<sigaction>) {
    let (handler, flags) = action.map_or((libc::SIG_DFL, 0), |action| (action.sa_sigaction, action.sa_flags));
    let is_ignored_by_default =
        matches!(signal, libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH | libc::SIGCONT);
    match handler {
        libc::SIG_IGN => {}
        libc::SIG_DFL if is_ignored_by_default => {}
        libc::SIG_DFL => life::end(Some(format!("signal {signal}"))),
        _ if flags & libc::SA_SIGINFO != 0 => {
            // SAFETY: zero is valid for all parts.
            let mut info: siginfo_t = unsafe { std::mem::zeroed() };
            info.si_signo = signal;
            // SAFETY: the program has declared this type for its handler.
            let handler: extern "C" fn(c_int, *mut siginfo_t, *mut c_void) =
                unsafe { std::mem::transmute(handler) };
            run_code(|| handler(signal, &raw mut info, std::ptr::null_mut()));
        }
        _ => {
            // SAFETY: as above.
            let handler: extern "C" fn(c_int) = unsafe { std::mem::transmute(handler) };
            run_code(|| handler(signal));
        }
    }
}
