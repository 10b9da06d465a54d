//! Calls that name a thread by its `pthread_t`.

use std::ffi::{CStr, c_char, c_int, c_void};

use libc::{pthread_t, size_t};

use crate::linux::interpose::process::process;
use crate::linux::interpose::{Next, interpose};
use crate::linux::linked::spare::{self, Spare};
use crate::linux::linked::thread;
use crate::linux::linked::waiting::answer;

/// The size of a thread's name, including the zero byte.
const NAME_LENGTH: usize = 16;

/// Returns a spare thread that has ended. libc would wait for its kernel thread, which never exits.
fn ended_spare(number: pthread_t) -> Option<&'static Spare> {
    spare::find(number).filter(|spare| spare.turn.has_ended())
}

/// Completes a join.
///
/// # Safety
/// `result` must be null or writable.
unsafe fn pass_result(spare: &Spare, result: *mut *mut c_void) -> c_int {
    // SAFETY: by this function's contract.
    if let Some(place) = unsafe { result.as_mut() } {
        *place = spare.result.get();
    }
    0
}

interpose! {
    fn pthread_join(number: pthread_t, result: *mut *mut c_void) -> c_int, absent libc::ENOSYS;
    if let Some(join) = NEXT.get().filter(|_| process().is_some() || ended_spare(number).is_some()) => {
        if process().is_some() {
            answer(|| thread::join(number));
        }
        // SAFETY: the caller's own arguments. The thread has ended, so this does not wait.
        unsafe { ended_spare(number).map_or_else(|| join(number, result), |spare| pass_result(spare, result)) }
    };

    fn pthread_tryjoin_np(number: pthread_t, result: *mut *mut c_void) -> c_int, absent libc::ENOSYS;
    // SAFETY: the caller's own place for the result.
    if let Some(spare) = ended_spare(number) => unsafe { pass_result(spare, result) };

    fn pthread_timedjoin_np(number: pthread_t, result: *mut *mut c_void, deadline: *const libc::timespec) -> c_int,
        absent libc::ENOSYS;
    // SAFETY: the caller's own place for the result.
    if let Some(spare) = ended_spare(number) => unsafe { pass_result(spare, result) };

    fn pthread_setname_np(number: pthread_t, name: *const c_char) -> c_int, absent libc::ENOSYS;
    if let Some(thread) = process().and_then(|_| thread::find(number)) => {
        // SAFETY: the caller's own text.
        let name = unsafe { CStr::from_ptr(name) }.to_bytes();
        if name.len() >= NAME_LENGTH {
            return libc::ERANGE;
        }
        thread.in_kernel.set_name(name);
        0
    };

    fn pthread_getname_np(number: pthread_t, name: *mut c_char, length: size_t) -> c_int, absent libc::ENOSYS;
    if let Some(thread) = process().and_then(|_| thread::find(number)) => {
        if length < NAME_LENGTH {
            return libc::ERANGE;
        }
        // SAFETY: the caller provides `length` writable bytes.
        unsafe { name.cast::<[u8; NAME_LENGTH]>().write(thread.in_kernel.name.get()) };
        0
    };
}

/// Records the result of a spare thread, and leaves the rest to libc. It unwinds, which the functions above must not.
#[unsafe(no_mangle)]
unsafe extern "C-unwind" fn pthread_exit(result: *mut c_void) -> ! {
    // SAFETY: this function and the one that it hides have the same signature.
    static NEXT: Next<unsafe extern "C-unwind" fn(*mut c_void) -> !> = unsafe { Next::new(c"pthread_exit") };
    // SAFETY: only returns a number.
    if let Some(spare) = spare::find(unsafe { libc::pthread_self() }) {
        spare.result.set(result);
    }
    // SAFETY: the caller's own argument.
    unsafe { NEXT.get().expect("libc has this function")(result) }
}
