//! The functions of libc that this crate defines in place of libc.
//!
//! A program's own definition of a symbol takes precedence over that of a shared library, for Rust and C code
//! alike, and also for code that looks the symbol up at run time. `dlsym(RTLD_NEXT, …)` still finds the
//! original. glibc returns the vDSO's function or its own fast path there, so reading a clock outside of a
//! world needs no system call.
//!
//! Outside of a world nothing here allocates, locks or keeps state beyond one pointer per function, because malloc,
//! signal handlers and libraries that start before `main` may call these functions.
#![expect(unsafe_code, reason = "defining functions of libc is foreign code")]

mod allocator_locks;
#[cfg_attr(target_arch = "aarch64", path = "../arch/aarch64/interpose/mod.rs")]
#[cfg_attr(target_arch = "x86_64", path = "../arch/x86_64/interpose/mod.rs")]
pub(crate) mod arch;
mod blocked;
mod effects;
pub(crate) mod entrance;
mod files;
mod functions;
mod machine;
mod network;
mod ordinary;
pub(crate) mod panic_hook;
pub(crate) mod points;
pub(crate) mod process;
mod random;
mod rival;
mod sequence;
pub(crate) mod signal_stack;
pub(crate) mod spawn;
pub(crate) mod time;
pub(crate) mod trap;

use std::ffi::{CStr, c_int, c_void};
use std::marker::PhantomData;
use std::mem::transmute_copy;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, Ordering};

use crate::guard::role::{ROLE, ThreadRole};
use crate::guard::{HASH_SEED, HOOKS, Hooks, Needs, SKIPPED, trial, unguarded};

/// Returns the hooks if this thread is running code of a node.
#[inline]
pub(crate) fn world() -> Option<&'static Hooks> {
    match ROLE.get() {
        ThreadRole::Inside | ThreadRole::Process => HOOKS.get(),
        ThreadRole::Outside | ThreadRole::Seeding | ThreadRole::Ended => None,
    }
}

/// Returns `Some` if this thread must not modify anything on the host. That applies while it runs a
/// world, and afterwards, when destructors of the simulated code may still run.
pub(crate) fn confined() -> Option<()> {
    (world().is_some() || ROLE.get() == ThreadRole::Ended).then_some(())
}

/// Reports a refused call by [`confined`] code, if its world has not ended.
pub(crate) fn refuse_confined(what: &'static str) {
    world().inspect(|hooks| refuse(hooks, what));
}

/// Reports a refused call. The caller then fails as the real function would.
pub(crate) fn refuse(hooks: &Hooks, what: &'static str) {
    trial::abandon(&what);
    Needs::record(|needs| needs.kernel = true);
    unguarded(|| (hooks.refused)(what));
}

/// Reports a refused wait, and advances the clocks that the running step sees by its timeout.
pub(super) fn refuse_wait(hooks: &Hooks, what: &'static str, nanos: u64) {
    refuse(hooks, what);
    // std waits once more when exactly the limit has passed, and then without a limit that could pass.
    SKIPPED.set(SKIPPED.get().saturating_add(nanos.max(1)));
}

/// Sets `errno` and returns -1.
pub(crate) fn fail(errno: c_int) -> c_int {
    // SAFETY: the location of this thread's `errno` is valid for as long as the thread lives.
    unsafe { *libc::__errno_location() = errno };
    -1
}

/// The original libc function that this crate's definition shadows.
pub(crate) struct Next<F> {
    name: &'static CStr,
    /// Null until the function was found. Relaxed ordering suffices, because all threads find the same
    /// address.
    found: AtomicPtr<c_void>,
    function: PhantomData<F>,
}

impl<F: Copy> Next<F> {
    /// # Safety
    /// `F` must be the type of a pointer to the C function `name`.
    pub(crate) const unsafe fn new(name: &'static CStr) -> Self {
        assert!(size_of::<F>() == size_of::<*mut c_void>());
        Self { name, found: AtomicPtr::new(null_mut()), function: PhantomData }
    }

    /// Returns the function; `None` if this libc lacks it.
    #[inline]
    pub(crate) fn get(&self) -> Option<F> {
        let mut found = self.found.load(Ordering::Relaxed);
        if found.is_null() {
            found = self.look_up();
        }
        // SAFETY: `dlsym` found the pointer for `name`, whose type is `F` by the contract of `new`, which
        // also compared the sizes.
        (!found.is_null()).then(|| unsafe { transmute_copy(&found) })
    }

    #[cold]
    fn look_up(&self) -> *mut c_void {
        // SAFETY: `name` ends in a zero byte, and RTLD_NEXT needs no handle.
        let found = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
        self.found.store(found, Ordering::Relaxed);
        found
    }
}

/// Defines functions of libc. `absent` is the result if libc lacks the function. The block after `=>` runs if
/// the condition holds; otherwise the original function is called.
macro_rules! interpose {
    ($(
        $(#[$attribute:meta])*
        fn $name:ident($($argument:ident: $type:ty),*) -> $output:ty, absent $absent:expr;
        if let Some($found:ident) = $condition:expr => $body:expr;
    )+) => {$(
        $(#[$attribute])*
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $output {
            const NAME: &std::ffi::CStr =
                match std::ffi::CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()) {
                    Ok(name) => name,
                    Err(_) => panic!("an identifier holds no zero byte"),
                };
            static NEXT: $crate::linux::interpose::Next<unsafe extern "C" fn($($type),*) -> $output> =
                // SAFETY: this function and the one that it hides have the same signature.
                unsafe { $crate::linux::interpose::Next::new(NAME) };
            if let Some($found) = $condition {
                return $body;
            }
            match NEXT.get() {
                // SAFETY: the caller's own arguments, which fulfil the caller's own obligations.
                Some(next) => unsafe { next($($argument),*) },
                None => $absent,
            }
        }
    )+};
}
pub(crate) use interpose;
