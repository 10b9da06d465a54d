//! Calls that change the state of a kernel thread. The threads of a world share one, so that state is
//! emulated for each.

use std::cell::Cell;
use std::ffi::{c_char, c_int};
use std::mem::zeroed;
use std::ptr::null_mut;

use libc::{pthread_t, sigset_t, size_t, stack_t};

use crate::guard::interpose::process::process;
use crate::guard::interpose::{fail, interpose};

/// The size of a thread's name, including the NUL.
const NAME_LENGTH: usize = 16;

thread_local! {
    /// The thread's signal mask; `None` until it is first changed.
    static BLOCKED: Cell<Option<sigset_t>> = const { Cell::new(None) };
    static SIGNAL_STACK: Cell<stack_t> =
        const { Cell::new(stack_t { ss_sp: null_mut(), ss_flags: libc::SS_DISABLE, ss_size: 0 }) };
    static OWN_NAME: Cell<Option<[c_char; NAME_LENGTH]>> = const { Cell::new(None) };
}

interpose! {
    fn pthread_sigmask(change: c_int, new: *const sigset_t, old: *mut sigset_t) -> c_int, absent libc::ENOSYS;
    // SAFETY: the caller's own pointers.
    if let Some(_calls) = process() => unsafe { change_blocked(change, new, old) };

    fn sigprocmask(change: c_int, new: *const sigset_t, old: *mut sigset_t) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own pointers.
    if let Some(_calls) = process() => match unsafe { change_blocked(change, new, old) } {
        0 => 0,
        error => fail(error),
    };

    // std gives each thread an alternate signal stack. Real signals must arrive on that of the world's
    // thread.
    fn sigaltstack(new: *const stack_t, old: *mut stack_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => {
        // SAFETY: each pointer is null or the caller's own.
        unsafe {
            if !old.is_null() {
                old.write(SIGNAL_STACK.get());
            }
            if !new.is_null() {
                SIGNAL_STACK.set(new.read());
            }
        }
        0
    };

    fn pthread_setname_np(thread: pthread_t, name: *const c_char) -> c_int, absent libc::ENOSYS;
    if let Some(_calls) = own(thread) => {
        // SAFETY: the caller's own text.
        let text = unsafe { std::ffi::CStr::from_ptr(name) }.to_bytes();
        if text.len() >= NAME_LENGTH {
            return libc::ERANGE;
        }
        let mut name = [0; NAME_LENGTH];
        name.iter_mut().zip(text).for_each(|(to, from)| *to = *from as c_char);
        OWN_NAME.set(Some(name));
        0
    };

    fn pthread_getname_np(thread: pthread_t, name: *mut c_char, length: size_t) -> c_int, absent libc::ENOSYS;
    if let Some(own) = own(thread).and_then(|()| OWN_NAME.get()) => {
        if length < NAME_LENGTH {
            return libc::ERANGE;
        }
        // SAFETY: the caller provides `length` writable bytes.
        unsafe { name.cast::<[c_char; NAME_LENGTH]>().write(own) };
        0
    };
}

/// Returns `Some` if called from a simulated process and `thread` is the calling thread.
fn own(thread: pthread_t) -> Option<()> {
    // SAFETY: only returns a number.
    process().filter(|_| thread == unsafe { libc::pthread_self() }).map(drop)
}

/// Changes the thread's signal mask, and returns an `errno`. Simulated signals ignore the mask.
///
/// # Safety
/// Each pointer must be null or valid.
unsafe fn change_blocked(change: c_int, new: *const sigset_t, old: *mut sigset_t) -> c_int {
    // SAFETY: zero is an empty set.
    let mut blocked = BLOCKED.get().unwrap_or_else(|| unsafe { zeroed() });
    if !old.is_null() {
        // SAFETY: by this function's contract.
        unsafe { old.write(blocked) };
    }
    if new.is_null() {
        return 0;
    }
    // SAFETY: by this function's contract.
    let new = unsafe { new.read() };
    match change {
        libc::SIG_SETMASK => blocked = new,
        libc::SIG_BLOCK | libc::SIG_UNBLOCK => {
            for signal in 1..=libc::SIGRTMAX() {
                // SAFETY: valid sets. libc refuses the signals that it uses itself.
                unsafe {
                    match (libc::sigismember(&raw const new, signal), change) {
                        (1, libc::SIG_BLOCK) => libc::sigaddset(&raw mut blocked, signal),
                        (1, _) => libc::sigdelset(&raw mut blocked, signal),
                        _ => 0,
                    };
                }
            }
        }
        _ => return libc::EINVAL,
    }
    BLOCKED.set(Some(blocked));
    0
}
