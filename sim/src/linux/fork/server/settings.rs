//! What Linux keeps for a fork apart from its memory, as far as the simulator changes it in a run with processes.

use std::mem::zeroed;
use std::ptr::{null, null_mut};

use crate::linux::fork::FAULTS;

pub(super) struct ProcessSettings {
    /// The actions for [`FAULTS`]. Each run passes some faults on to the handlers that it has found.
    actions: [libc::sigaction; FAULTS.len()],
    /// The limit on the address space, which grows by the memory of crashed processes.
    memory_limit: libc::rlimit,
    heap_end: libc::c_long,
}

impl ProcessSettings {
    pub(super) fn read() -> ProcessSettings {
        // SAFETY: the calls only write to these values, for which zero is valid too.
        unsafe {
            let mut settings =
                ProcessSettings { actions: zeroed(), memory_limit: zeroed(), heap_end: heap_end() };
            for (signal, action) in FAULTS.into_iter().zip(&mut settings.actions) {
                libc::sigaction(signal, null(), action);
            }
            libc::getrlimit(libc::RLIMIT_AS, &raw mut settings.memory_limit);
            settings
        }
    }

    /// Returns whether it has worked.
    ///
    /// # Safety
    /// Nothing may use the memory by which the heap has grown since, and libc's record of its end must be restored next.
    pub(super) unsafe fn restore(&self) -> bool {
        // SAFETY: these are values that Linux has returned.
        unsafe {
            FAULTS
                .into_iter()
                .zip(&self.actions)
                .all(|(signal, action)| libc::sigaction(signal, action, null_mut()) == 0)
                && libc::setrlimit(libc::RLIMIT_AS, &raw const self.memory_limit) == 0
                && libc::syscall(libc::SYS_brk, self.heap_end) == self.heap_end
        }
    }
}

fn heap_end() -> libc::c_long {
    // SAFETY: only returns an address.
    unsafe { libc::syscall(libc::SYS_brk, 0_u64) }
}
