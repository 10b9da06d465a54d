//! Counts the preemption points of a thread, which are around the atomic operations of this program.
//!
//! On x86-64 the points are written into the running program. `stormglass cargo` compiles them in instead.

use std::cell::Cell;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::arch;
use super::process::{any_process, process};

thread_local! {
    /// The points that this thread may pass before it calls [`on_last_point`]. Zero stands for unlimited.
    pub(crate) static LEFT: Cell<u64> = const { Cell::new(1) };
}

/// Returns the variable by which the points of a build by `stormglass cargo` reach the simulator.
fn hook_of_compiled_points() -> Option<&'static AtomicPtr<()>> {
    // SAFETY: the runtime of `stormglass cargo` has a variable of this type under this name.
    unsafe {
        libc::dlsym(libc::RTLD_DEFAULT, c"stormglass_points_1".as_ptr()).cast::<AtomicPtr<()>>().as_ref()
    }
}

pub(crate) fn are_compiled_in() -> bool {
    hook_of_compiled_points().is_some()
}

/// Searches the code of this program for its points, so that its forks need not.
pub(crate) fn find() {
    arch::find_points(are_compiled_in());
}

/// Turns the points of this fork on. No other thread may run.
///
/// # Errors
/// Why the program has none.
pub(crate) fn install() -> Result<(), &'static str> {
    let placed = arch::place_points();
    let Some(hook) = hook_of_compiled_points() else { return placed };
    hook.store(point as *mut (), Ordering::Relaxed);
    Ok(())
}

/// Passes a preemption point. It does nothing outside of a process.
pub extern "C" fn point() {
    if process().is_some() && LEFT.replace(LEFT.get().wrapping_sub(1)) == 1 {
        on_last_point();
    }
}

/// Handles the last point that the running thread was granted, and grants more.
pub(super) extern "C" fn on_last_point() {
    // SAFETY: `errno` lives as long as the thread. The interrupted code may be about to read it.
    let errno = unsafe { *libc::__errno_location() };
    // The test may pass points before it creates its first process.
    LEFT.set(any_process().map_or(10_000, |calls| (calls.renew_points)()));
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}
