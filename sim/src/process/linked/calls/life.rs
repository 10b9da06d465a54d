//! Calls that end a process, and those that ask for its identity or concern its threads.

use std::ffi::{c_int, c_void};
use std::io::Write;

use libc::{pid_t, pthread_t};

use crate::engine::CONTEXT;
use crate::guard::interpose::process::process;
use crate::guard::interpose::{confined, fail, interpose, world};
use crate::guard::{progress, suspend};
use crate::process::linked::waiting::{answer, let_time_pass, wait};
use crate::process::linked::{exit, life, thread};
use crate::task::yield_now;
use crate::{Ratio, rand};

interpose! {
    // These three never return. A return type makes that a property of the answers, not of the macro.
    fn exit(code: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined().or_else(exit::cleaning) => {
        if exit::cleaning().is_some() {
            exit::end_cleaning();
        }
        suspend(exit::forget_exit);
        end(code)
    };

    fn _exit(code: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => end(code);

    // `std::process::exit` waits here if another thread has begun to exit, such as that of another world.
    fn pause() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_hooks) = world().filter(|_| process().is_none()) => end(0);

    fn abort() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => end(ABORTED);

    fn getpid() -> pid_t, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(own_number);

    // The pid of the parent of all processes.
    fn getppid() -> pid_t, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => 1;

    fn gettid() -> pid_t, absent real_thread_number();
    if let Some(_calls) = process() => answer(own_thread_number);

    fn sched_yield() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => {
        answer(give_way);
        0
    };

    fn pthread_join(number: pthread_t, result: *mut *mut c_void) -> c_int, absent libc::ENOSYS;
    if let Some(join) = process().and_then(|_| NEXT.get()) => {
        answer(|| thread::join(number));
        // SAFETY: the caller's own arguments. The thread has ended, so this does not wait.
        unsafe { join(number, result) }
    };
}

/// Returns the pid of the running process: distinct for each, and in the usual range.
pub(super) fn own_number() -> pid_t {
    CONTEXT.with(|context| {
        let node = context.node.get();
        let starts = context.world.borrow().nodes[node.index()].starts;
        (node.index() as u64 * 1000 + starts) as pid_t
    })
}

/// Returns the tid of the running thread. For the main thread it is the pid, as on Linux.
pub(super) fn own_thread_number() -> pid_t {
    match thread::number() {
        0 => own_number(),
        number => number,
    }
}

/// Returns the real tid of this thread.
fn real_thread_number() -> pid_t {
    // SAFETY: only returns a number.
    unsafe { libc::syscall(libc::SYS_gettid) as pid_t }
}

/// Lets other threads run. Occasionally advances time, since a thread that keeps yielding is busy-waiting.
fn give_way() {
    if rand::chance(Ratio::percent(50)) { wait(yield_now()) } else { let_time_pass() }
}

/// Ends a run in which an ordinary node calls `exit`. The program must not exit as if its tests had passed.
fn leave() -> ! {
    let is_running = world().is_some();
    suspend(|| {
        if is_running {
            progress::exit();
        }
        let message =
            "a node of a simulated world has called std::process::exit: create it with World::process\n";
        // A test harness would capture `eprintln!`, and never show it.
        _ = std::io::stderr().write_all(message.as_bytes());
        // SAFETY: ends this program. `exit` would run the destructors of the node's thread-local variables.
        unsafe { libc::_exit(101) }
    })
}

/// The exit code that shells show for a process that has called `abort`.
const ABORTED: c_int = 128 + libc::SIGABRT;

fn end(code: c_int) -> c_int {
    if process().is_none() {
        leave();
    }
    answer(|| life::end((code != 0).then(|| format!("exit code {code}"))))
}
