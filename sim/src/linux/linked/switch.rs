//! Context switches between a thread of a process and its world, on one kernel thread.
//!
//! A hand-over between kernel threads takes microseconds. A switch within one takes nanoseconds: it saves the
//! registers of one side on its stack and loads those of the other, including the thread-local base register.
//!
//! The thread's own kernel thread sleeps meanwhile. It only runs the thread's start and its exit, in which
//! libc frees it, so that libc, the kernel and debuggers see a normal thread.

use std::cell::Cell;
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::ptr::null_mut;

use super::arch::switch::{is_allowed, stop_and_sleep, swap};
use super::turn::Turn;

/// A stack pointer. The saved registers are above it.
pub(super) type Stopped = *mut c_void;

/// The two sides of a thread, of which one runs.
pub(super) struct Switch {
    /// The side that does not run.
    stopped: Cell<Stopped>,
    /// The stack of the sleeping kernel thread. Only handlers of signals use more than a few bytes.
    stack: Cell<Box<[MaybeUninit<u8>]>>,
    /// Whether to switch. Otherwise kernel threads hand over to each other, for example because the kernel
    /// does not let programs set the thread-local base register.
    pub(super) is_allowed: bool,
}

const STACK: usize = 16 << 10;

/// The environment variable that makes kernel threads hand over to each other, for debuggers.
const KERNEL_THREADS: &str = "STORMGLASS_KERNEL_THREADS";

impl Switch {
    pub(super) fn new() -> Switch {
        // Allocate the same with and without switches, because some crates derive random numbers from
        // addresses.
        let stack = Cell::new(Box::new_uninit_slice(STACK));
        let is_allowed = is_allowed() && std::env::var_os(KERNEL_THREADS).is_none();
        Switch { stopped: Cell::new(null_mut()), stack, is_allowed }
    }

    /// Frees the stack of the kernel thread, which has ended.
    pub(super) fn free(&self) {
        self.stack.take();
    }

    /// Stops the calling code, and calls `sleep` in its place. Afterwards this thread continues the side that is then stopped,
    /// which must be the same code.
    ///
    /// Returns when another thread calls [`Switch::swap`], and then runs there.
    ///
    /// # Safety
    /// This must be the first call for `self`. The code runs at the same time as `sleep`, with the thread-local variables of
    /// this thread, so `sleep` may use none.
    pub(super) unsafe fn leave(&self, sleep: extern "C" fn(&Turn), turn: &Turn) {
        // SAFETY: the stack stays in place, and nothing else refers to it.
        let stack = unsafe { &mut *self.stack.as_ptr() };
        let end = stack.as_mut_ptr_range().end.map_addr(|end| end & !15).cast();
        // SAFETY: the stack is large enough, and the rest is by this function's contract.
        unsafe { stop_and_sleep(self.stopped.as_ptr(), end, sleep, turn) };
    }

    /// Stops the calling code, and continues the side that was stopped. Returns when that one calls this.
    ///
    /// # Safety
    /// The other side must be stopped.
    pub(super) unsafe fn swap(&self) {
        // SAFETY: the stopped side has saved its registers in the same way.
        unsafe { swap(self.stopped.as_ptr()) };
    }
}
