//! The kind of code that a thread is running.

use std::cell::Cell;
use std::ptr::null;

/// The kind of code that a thread is running.
///
/// Linux reads the low byte at each system call of a thread that has the trap: 0 lets the call pass, 1 traps it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum Standing {
    /// The simulator, a test, or a program without a simulation.
    Outside = 0x000,
    /// A new thread that is about to derive the keys of its hash maps from a seed.
    Seeding = 0x100,
    /// The code of a node.
    Inside = 0x001,
    /// The code of a process, on a thread that belongs to it.
    Process = 0x101,
    /// The destructors of thread-local variables, on a thread whose world has ended.
    Ended = 0x201,
}

thread_local! {
    // Constant and without a destructor, so that it is a plain load, valid before `main` and while a thread
    // ends.
    pub(crate) static STANDING: Cell<Standing> = const { Cell::new(Standing::Outside) };
    /// The standing that Linux reads, if this thread runs on the kernel thread of another one; null otherwise.
    static CARRIER: Cell<*const Cell<Standing>> = const { Cell::new(null()) };
}

/// The kernel thread on which code runs. The threads of processes run on that of their world.
#[derive(Clone, Copy)]
pub(crate) struct Carrier(*const Cell<Standing>);

impl Carrier {
    pub(crate) fn here() -> Carrier {
        let other = CARRIER.get();
        Carrier(if other.is_null() { STANDING.with(std::ptr::from_ref) } else { other })
    }

    /// Records that this thread runs on the kernel thread from here on.
    ///
    /// # Safety
    /// Until [`Carrier::leave`], this thread may only run in the place of the one that owns the kernel thread.
    #[expect(unsafe_code, reason = "the caller guarantees that threads take turns")]
    pub(crate) unsafe fn enter(self) {
        CARRIER.set(self.0);
    }

    /// Records that this thread runs no more code of its world, and returns to its own kernel thread.
    pub(crate) fn leave() {
        replace(Standing::Outside);
        CARRIER.set(null());
    }
}

/// Sets the kind of code that this thread is running, and returns the previous one. Unlike `set`, `try_with` can be inlined,
/// also without link-time optimisation.
#[inline]
#[expect(unsafe_code, reason = "the variable may belong to another thread, which waits")]
pub(crate) fn replace(standing: Standing) -> Standing {
    // SAFETY: null, or valid and not in use elsewhere by the contract of `Carrier::enter`.
    if let Some(carrier) = unsafe { CARRIER.try_with(Cell::get).unwrap_or(null()).as_ref() } {
        carrier.set(standing);
    }
    STANDING.try_with(|current| current.replace(standing)).unwrap_or(standing)
}

/// Records that this thread is running node code from here on.
#[inline]
pub fn enter() {
    _ = STANDING.try_with(|current| current.set(Standing::Inside));
}

/// Records that this thread is running the simulator or the test from here on.
#[inline]
pub fn leave() {
    _ = STANDING.try_with(|current| current.set(Standing::Outside));
}

/// Returns whether this thread is running node code.
#[inline]
pub fn is_inside() -> bool {
    matches!(STANDING.get(), Standing::Inside | Standing::Process)
}

/// Runs node code. The previous state is restored afterwards, also after a panic.
#[inline]
pub fn inside<R>(f: impl FnOnce() -> R) -> R {
    let _restored = Restored::after(Standing::Inside);
    f()
}

/// Runs `f` with interception turned off, so that its libc calls reach the host. This is for
/// simulator code that node code calls (a panic hook, a backtrace, a log), and for test code that
/// needs the host. The previous state is restored afterwards, even after a panic.
#[inline]
pub fn suspend<R>(f: impl FnOnce() -> R) -> R {
    let _restored = Restored::after(Standing::Outside);
    f()
}

/// Restores the previous state of the thread when dropped.
pub(crate) struct Restored(Standing);

impl Restored {
    #[inline]
    pub(crate) fn after(standing: Standing) -> Self {
        Self(replace(standing))
    }
}

impl Drop for Restored {
    #[inline]
    fn drop(&mut self) {
        replace(self.0);
    }
}
