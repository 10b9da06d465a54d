//! Threads and processes: a process may start threads, which take turns. Other nodes have one thread. None may start
//! another program.

use std::ffi::{c_char, c_int, c_void};

use libc::{pid_t, posix_spawn_file_actions_t, posix_spawnattr_t, pthread_attr_t, pthread_t};

use super::process::{ThreadMain, process};
use super::{confined, fail, interpose, refuse_confined};
use crate::guard::is_fork;

const THREAD: &str = "std::thread::spawn (pthread_create): a world has one thread; use sim::task::spawn";
const PROCESS: &str =
    "std::process::Command (fork, posix_spawn): a process would outlive its world; use a node";

interpose! {
    fn pthread_create(
        thread: *mut pthread_t, attributes: *const pthread_attr_t, main: ThreadMain, argument: *mut c_void
    ) -> c_int, absent libc::ENOSYS;
    if let Some(_code) = confined() => {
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

    fn posix_spawn(
        pid: *mut pid_t, path: *const c_char, actions: *const posix_spawn_file_actions_t,
        attributes: *const posix_spawnattr_t, arguments: *const *mut c_char, environment: *const *mut c_char
    ) -> c_int, absent libc::ENOSYS;
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        libc::EAGAIN
    };

    fn posix_spawnp(
        pid: *mut pid_t, file: *const c_char, actions: *const posix_spawn_file_actions_t,
        attributes: *const posix_spawnattr_t, arguments: *const *mut c_char, environment: *const *mut c_char
    ) -> c_int, absent libc::ENOSYS;
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        libc::EAGAIN
    };

    fn execve(path: *const c_char, arguments: *const *const c_char, environment: *const *const c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        fail(libc::EACCES)
    };

    fn execv(path: *const c_char, arguments: *const *const c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        fail(libc::EACCES)
    };

    fn execvp(file: *const c_char, arguments: *const *const c_char) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => {
        refuse_confined(PROCESS);
        fail(libc::EACCES)
    };
}
