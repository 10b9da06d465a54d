//! Threads and processes: a process may start threads, which take turns. Other nodes have one thread. None may start
//! another program.

use std::cell::Cell;
use std::ffi::{c_char, c_int, c_ulong, c_void};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use libc::{pid_t, pthread_attr_t, pthread_t};

use super::process::{ThreadMain, process};
use super::{confined, fail, interpose, refuse_confined, unguarded};
use crate::guard::is_fork;

const THREAD: &str = "std::thread::spawn (pthread_create): a world has one thread; use sim::task::spawn";
const PROCESS: &str =
    "std::process::Command (fork, posix_spawn): a process would outlive its world; use a node";

/// Whether `rdtsc` may fault on a thread that traces executables.
pub(crate) static COUNTER_MAY_FAULT: AtomicBool = AtomicBool::new(false);

/// A thread that exists already, and can stand in for a new one.
pub(crate) trait WaitingThread {
    /// Does what `pthread_create` does.
    ///
    /// # Safety
    /// The arguments must be valid for `pthread_create`, and `main` must begin the turns of the thread.
    unsafe fn launch(&self, number: *mut pthread_t, main: ThreadMain, argument: *mut c_void) -> c_int;
}

thread_local! {
    static OFFERED: Cell<Option<&'static dyn WaitingThread>> = const { Cell::new(None) };
}

/// Calls `spawn`, which gets this thread if there is one. std has no other way to pass it to `pthread_create`.
pub(crate) fn offer<R>(thread: Option<&'static impl WaitingThread>, spawn: impl FnOnce() -> R) -> R {
    OFFERED.set(thread.map(|thread| thread as _));
    let result = spawn();
    OFFERED.set(None);
    result
}

interpose! {
    fn pthread_create(
        thread: *mut pthread_t, attributes: *const pthread_attr_t, main: ThreadMain, argument: *mut c_void
    ) -> c_int, absent libc::ENOSYS;
    if let Some(_code) = confined().or(OFFERED.get().map(drop)) => {
        if let Some(spare) = OFFERED.get() {
            // SAFETY: the caller's own arguments. The simulator offers the thread only to its own call.
            return unsafe { spare.launch(thread, main, argument) };
        }
        if let (Some(calls), Some(create)) = (process(), NEXT.get()) {
            // SAFETY: the caller's own arguments, and the original function.
            return unsafe { (calls.create_thread)(create, thread, attributes, main, argument) };
        }
        refuse_confined(THREAD);
        libc::EAGAIN
    };

    // std keeps the stacks of all threads in a static that owns memory. Each process gets a copy of the
    // statics, so that list must stay empty. It only serves the message for a stack overflow.
    fn pthread_getattr_np(thread: pthread_t, attributes: *mut pthread_attr_t) -> c_int, absent libc::ENOSYS;
    if let Some(_fork) = is_fork().then_some(()) => libc::ENOSYS;

    fn fork() -> pid_t, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        fail(libc::EAGAIN)
    };
}

/// Defines functions that start a program. After `=>` is the result for code of a world.
macro_rules! starting {
    ($(fn $name:ident($($argument:ident: $type:ty),*) => $refused:expr;)+) => {$(
        interpose! {
            fn $name($($argument: $type),*) -> c_int, absent $refused;
            if let Some(_code) = confined().or((is_fork() || COUNTER_MAY_FAULT.load(Relaxed)).then_some(())) => {
                match NEXT.get().filter(|_| confined().is_none()) {
                    // SAFETY: the program has passed these to the function of libc, which needs them to be as valid.
                    Some(next) => with_counter(|| unsafe { next($($argument),*) }),
                    None => {
                        refuse_confined(PROCESS);
                        $refused
                    }
                }
            };
        }
    )+};
}

type Texts = *const *const c_char;

starting! {
    fn posix_spawn(
        pid: *mut pid_t, path: *const c_char, actions: *const c_void, attributes: *const c_void, arguments: Texts, environment: Texts
    ) => libc::EAGAIN;
    fn posix_spawnp(
        pid: *mut pid_t, file: *const c_char, actions: *const c_void, attributes: *const c_void, arguments: Texts, environment: Texts
    ) => libc::EAGAIN;
    fn execve(path: *const c_char, arguments: Texts, environment: Texts) => fail(libc::EACCES);
    fn execv(path: *const c_char, arguments: Texts) => fail(libc::EACCES);
    fn execvp(file: *const c_char, arguments: Texts) => fail(libc::EACCES);
}

/// Calls `f` while `rdtsc` works. It faults in a fork with processes, and in a tracer. A program that is started would
/// inherit that, and its loader would die of it.
pub(crate) fn with_counter<R>(f: impl FnOnce() -> R) -> R {
    let mode = counter_mode();
    if mode == libc::PR_TSC_ENABLE {
        return f();
    }
    set_counter_mode(libc::PR_TSC_ENABLE);
    let result = f();
    set_counter_mode(mode);
    result
}

pub(crate) fn counter_mode() -> c_int {
    let mut mode = libc::PR_TSC_ENABLE;
    // SAFETY: writes a number.
    unguarded(|| unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) });
    mode
}

pub(crate) fn set_counter_mode(mode: c_int) -> bool {
    // SAFETY: changes only whether the instructions fault.
    unguarded(|| unsafe { libc::prctl(libc::PR_SET_TSC, mode as c_ulong) == 0 })
}
