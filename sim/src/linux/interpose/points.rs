//! Counts the preemption points of a thread, which are around the atomic operations of this program.
//!
//! On x86-64 the points are written into the running program. `stormglass cargo` compiles them in instead.

use std::cell::Cell;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::process::{any_process, process};
use super::{allocator_locks, arch, rival};

thread_local! {
    /// The points that this thread may pass before it calls [`on_last_point`]. Zero stands for unlimited.
    pub(crate) static LEFT: Cell<u64> = const { Cell::new(1) };
    /// Whether this thread may have been spinning since the flag was cleared. Its code says so by `hint::spin_loop`.
    pub(crate) static MAY_SPIN: Cell<bool> = const { Cell::new(false) };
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

/// How often a program is searched for its points.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Search {
    InThisProcess,
    /// A file keeps the result for other processes. The caller must be the only thread.
    OncePerProgram,
}

/// Searches the code of this program for its points, so that its forks need not.
pub(crate) fn find(search: Search) {
    arch::find_points(are_compiled_in(), search);
}

/// Turns the points of this fork on. No other thread may run.
///
/// # Errors
/// Why the program has none, or lacks some.
pub(crate) fn install() -> Result<(), &'static str> {
    let placed = arch::place_points();
    allocator_locks::find();
    let Some(hook) = hook_of_compiled_points() else { return placed.and_then(|()| rival::check_points()) };
    hook.store(point as *mut (), Ordering::Relaxed);
    Ok(())
}

/// Passes a preemption point that was compiled in. It does nothing outside of a process.
pub extern "C" fn point() {
    // Such a build has no points at the hints.
    MAY_SPIN.set(true);
    pass();
}

/// Counts a point, as the stubs do.
pub(crate) fn pass() {
    if process().is_some() && LEFT.replace(LEFT.get().wrapping_sub(1)) == 1 {
        on_last_point();
    }
}

/// Handles the last point that the running thread was granted, and grants more.
pub(super) extern "C" fn on_last_point() {
    // SAFETY: `errno` lives as long as the thread. The interrupted code may be about to read it.
    let errno = unsafe { *libc::__errno_location() };
    LEFT.set(match any_process() {
        _ if rival::takes_turn() || allocator_locks::is_in_allocator() => 1,
        Some(calls) => (calls.renew_points)(),
        // The test may pass points before it creates its first process.
        None => 10_000,
    });
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}
