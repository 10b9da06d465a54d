//! The kind of code that a thread is running.

use std::cell::Cell;
use std::ptr::null;

/// The kind of code that a thread is running.
///
/// Linux reads the low byte at each system call of a thread that has the trap: 0 lets the call pass, 1 traps it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub(crate) enum ThreadRole {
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
    pub(crate) static ROLE: Cell<ThreadRole> = const { Cell::new(ThreadRole::Outside) };
    /// The role that Linux reads, if this thread runs on the kernel thread of another one; null otherwise.
    static CARRIER: Cell<*const Cell<ThreadRole>> = const { Cell::new(null()) };
}

/// The kernel thread on which code runs. The threads of processes run on that of their world.
#[derive(Clone, Copy)]
pub(crate) struct Carrier(*const Cell<ThreadRole>);

impl Carrier {
    pub(crate) fn here() -> Carrier {
        let other = CARRIER.get();
        Carrier(if other.is_null() { ROLE.with(std::ptr::from_ref) } else { other })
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
        replace(ThreadRole::Outside);
        CARRIER.set(null());
    }
}

/// Sets the kind of code that this thread is running, and returns the previous one. Unlike `set`, `try_with` can be inlined,
/// also without link-time optimisation.
#[inline]
#[expect(unsafe_code, reason = "the variable may belong to another thread, which waits")]
pub(crate) fn replace(role: ThreadRole) -> ThreadRole {
    // SAFETY: null, or valid and not in use elsewhere by the contract of `Carrier::enter`.
    if let Some(carrier) = unsafe { CARRIER.try_with(Cell::get).unwrap_or(null()).as_ref() } {
        carrier.set(role);
    }
    ROLE.try_with(|current| current.replace(role)).unwrap_or(role)
}

/// Records that this thread is running node code from here on.
#[inline]
pub fn enter() {
    _ = ROLE.try_with(|current| current.set(ThreadRole::Inside));
}

/// Records that this thread is running the simulator or the test from here on.
#[inline]
pub fn leave() {
    _ = ROLE.try_with(|current| current.set(ThreadRole::Outside));
}

/// Returns whether this thread is running node code.
#[inline]
pub fn is_inside() -> bool {
    matches!(ROLE.get(), ThreadRole::Inside | ThreadRole::Process)
}

/// Runs node code. The previous state is restored afterwards, also after a panic.
#[inline]
pub fn inside<R>(f: impl FnOnce() -> R) -> R {
    let _restored = Restored::after(ThreadRole::Inside);
    f()
}

/// Runs `f` with interception turned off, so that its libc calls reach the host. This is for
/// test code that needs the host. The previous state is restored afterwards, even after a panic.
pub fn suspend<R>(f: impl FnOnce() -> R) -> R {
    // A trial that is abandoned later would repeat the effects on the host.
    super::trial::abandon(&"`guard::suspend`");
    super::progress::forbid_reuse();
    unguarded(f)
}

/// Does the same for framework code that node code calls, such as a panic hook, a backtrace or a log.
#[doc(hidden)]
#[inline]
pub fn unguarded<R>(f: impl FnOnce() -> R) -> R {
    let _restored = Restored::after(ThreadRole::Outside);
    f()
}

/// Restores the previous state of the thread when dropped.
pub(crate) struct Restored(ThreadRole);

impl Restored {
    #[inline]
    pub(crate) fn after(role: ThreadRole) -> Self {
        Self(replace(role))
    }
}

impl Drop for Restored {
    #[inline]
    fn drop(&mut self) {
        replace(self.0);
    }
}
