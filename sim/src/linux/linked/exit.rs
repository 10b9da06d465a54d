//! `std::process::exit` by code that does not end the program.
//!
//! Before std calls libc it does two things, both meant to happen once in a program. It frees the buffer of the standard output
//! and the main thread's stack for signals. And it records the thread, after which every other thread that exits or returns from
//! `main` waits indefinitely.

use std::cell::Cell;
use std::ffi::c_void;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::statics::{Objects, writable_parts};
use crate::guard::unguarded;

thread_local! {
    /// Whether this thread exits only to make std free its memory.
    static IS_CLEANING: Cell<bool> = const { Cell::new(false) };
}

/// Makes std free now what it would free at an exit. Otherwise each process would own that memory, through its copy of the
/// static variables. From then on the standard output has no buffer, and the main thread has no stack for signals.
pub(super) fn clean_up() {
    extern "C" fn exit(_: *mut c_void) -> *mut c_void {
        IS_CLEANING.set(true);
        std::process::exit(0)
    }
    static IS_DONE: AtomicBool = AtomicBool::new(false);
    if IS_DONE.swap(true, Ordering::Relaxed) {
        return;
    }
    // SAFETY: starts a thread without an argument, and joins it. It is not one of std, which would miss its end.
    unguarded(|| unsafe {
        let mut thread = std::mem::zeroed();
        let code = libc::pthread_create(&raw mut thread, null(), exit, null_mut());
        assert_eq!(code, 0, "cannot start a thread for a world");
        libc::pthread_join(thread, null_mut());
    });
}

/// Returns a value on the thread of [`clean_up`].
pub(super) fn cleaning() -> Option<()> {
    IS_CLEANING.get().then_some(())
}

/// Ends the thread of [`clean_up`], and not the program.
pub(super) fn end_cleaning() -> ! {
    forget_exit();
    loop {
        // SAFETY: the thread owns nothing, and Linux wakes the one that joins it.
        unsafe { libc::syscall(libc::SYS_exit, 0) };
    }
}

/// Makes std forget that this thread has begun to exit. std has no function for that. It keeps the address of the thread's `errno`
/// in a static variable, which no other one holds.
pub(super) fn forget_exit() {
    // SAFETY: only returns an address.
    let errno = unsafe { libc::__errno_location() } as usize;
    let step = size_of::<usize>();
    for (start, length) in writable_parts(Objects::All) {
        for address in (start.next_multiple_of(step)..start + length - step + 1).step_by(step) {
            // SAFETY: an aligned word of a static variable. The one that is changed is atomic.
            let word = unsafe { AtomicUsize::from_ptr(address as *mut usize) };
            if word.load(Ordering::Relaxed) == errno {
                return word.store(0, Ordering::Release);
            }
        }
    }
}
