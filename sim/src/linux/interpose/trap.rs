//! The trap for system calls that no function of this crate has answered: those within libc, and instructions.

use std::sync::OnceLock;

pub(crate) use super::arch::{dispatch, dispatch_on_carrier};
use super::{arch, signal_stack, unguarded};

/// Returns whether this program can trap system calls. The first call installs the trap, or says why not.
pub(crate) fn is_available() -> bool {
    static IS_INSTALLED: OnceLock<bool> = OnceLock::new();
    let say = |why: &&str| {
        eprintln!("stormglass: {why}, so system calls that bypass the simulator can change the host");
    };
    *IS_INSTALLED.get_or_init(|| unguarded(|| arch::install().inspect_err(say).is_ok()))
}

/// Prepares this thread for a world whose system calls are trapped.
pub(crate) fn arm() {
    if is_available() {
        // The handler of a stack overflow makes system calls.
        signal_stack::enlarge();
        dispatch();
    }
}
