//! Calls that end a process.

use std::ffi::c_int;
use std::io::Write;

use crate::guard::{progress, unguarded};
use crate::linux::interpose::process::process;
use crate::linux::interpose::{confined, fail, interpose, world};
use crate::linux::linked::waiting::answer;
use crate::linux::linked::{exit, faults, life};
use crate::process::Exit;

interpose! {
    // These three never return. A return type makes that a property of the answers, not of the macro.
    fn exit(code: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined().or_else(exit::cleaning) => {
        if exit::cleaning().is_some() {
            exit::end_cleaning();
        }
        unguarded(exit::forget_exit);
        end(code)
    };

    fn _exit(code: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_code) = confined() => end(code);

    // `std::process::exit` waits here if another thread has begun to exit, such as that of another world.
    fn pause() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_hooks) = world() => match process() {
        // SAFETY: no mask.
        Some(_) => unsafe { libc::syscall(libc::SYS_rt_sigsuspend, 0_u64, 8_u64) as c_int },
        None => end(0),
    };

    fn abort() -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| faults::end_by_signal(libc::SIGABRT));
}

/// Fails the run when a native node calls `exit`. A real `exit(0)` would end the test executable as
/// if all its tests had passed.
fn leave() -> ! {
    let is_running = world().is_some();
    unguarded(|| {
        if is_running {
            progress::exit(&"`std::process::exit`");
        }
        let message =
            "a node of a simulated world has called std::process::exit: create it with World::process\n";
        // A test harness would capture `eprintln!`, and never show it.
        _ = std::io::stderr().write_all(message.as_bytes());
        // SAFETY: ends this program. `exit` would run the destructors of the node's thread-local variables.
        unsafe { libc::_exit(101) }
    })
}

fn end(code: c_int) -> c_int {
    if process().is_none() {
        leave();
    }
    answer(|| life::end(Exit::Code(code), (code != 0).then(|| format!("exit code {code}"))))
}
