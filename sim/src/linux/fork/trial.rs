//! Trials: runs whose tasks share the thread of the world, although each of them may expect a thread of its own.
//!
//! A trial is abandoned when its code does something that would work differently
//! [on threads](crate::process::on_threads). Its fork then ends at once, so the call has no effect on the host.

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_long};

use super::executable::{self, Variable};
use super::progress;
use crate::guard::suspend;
use crate::linux::syscall::{Call, OVERCOMMIT};

/// The crates whose thread-local variables tasks may share, because they hold only caches, counters and generators, or
/// are restored before a step ends.
const SHAREABLE: [&str; 14] = [
    "fastrand",
    "futures_util",
    "parking_lot_core",
    "rand",
    "regex_automata",
    "sharded_slab",
    "std",
    "stormglass_checker",
    "stormglass_harness",
    "stormglass_sim",
    "thread_local",
    "tokio",
    "tracing_core",
    "tracing_subscriber",
];

thread_local! {
    static IS_TRIAL: Cell<bool> = const { Cell::new(false) };
}

/// Runs a world in this fork as a trial. If its tasks need threads, the fork ends with [`EXIT`](crate::guard::EXIT).
pub fn as_trial<R>(run: impl FnOnce() -> R) -> R {
    IS_TRIAL.set(true);
    // Without symbols, the use of a thread-local variable would go unnoticed.
    abandon_if(|| executable::thread_locals().is_empty());
    let is_private = |variable: &&Variable| !SHAREABLE.contains(&&*variable.crate_name);
    let private = Vec::from_iter(executable::thread_locals().iter().filter(is_private));
    let before = values(&private);
    let result = run();
    abandon_if(|| values(&private) != before);
    IS_TRIAL.set(false);
    result
}

/// Returns the bytes that thread-local variables have on this thread.
fn values(variables: &[&Variable]) -> Vec<u8> {
    let block = executable::thread_local_block();
    let mut bytes = Vec::new();
    for Variable { memory, .. } in variables {
        // SAFETY: the symbol lies within this thread's block, and its bytes are copied at once.
        bytes
            .extend(unsafe { std::slice::from_raw_parts((block + memory.start) as *const u8, memory.len()) });
    }
    bytes
}

/// Ends this fork if this thread runs a trial.
pub(crate) fn abandon() {
    abandon_if(|| true);
}

/// Ends this fork if this thread runs a trial and `needs_threads` holds.
pub(crate) fn abandon_if(needs_threads: impl FnOnce() -> bool) {
    if IS_TRIAL.get() && needs_threads() {
        suspend(progress::exit);
    }
}

/// Abandons a trial at a system call that needs the simulated kernel. Returns the result of one that it answers itself.
///
/// # Safety
/// The arguments must be valid for the call.
pub(crate) unsafe fn check_call(call: Call) -> Option<c_long> {
    if !IS_TRIAL.get() {
        return None;
    }
    let [first, second, _, fourth, ..] = call.arguments;
    // SAFETY: only used for `openat` with a path that is not null, and so ends in a zero byte.
    let path = || unsafe { CStr::from_ptr(second as *const c_char) };
    match call.number {
        libc::SYS_getrandom | libc::SYS_clock_gettime => {}
        libc::SYS_brk | libc::SYS_munmap | libc::SYS_mremap | libc::SYS_mprotect | libc::SYS_madvise => {}
        libc::SYS_mmap if fourth as c_int & libc::MAP_ANONYMOUS != 0 => {}
        libc::SYS_futex if second as c_int & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAKE => {}
        libc::SYS_write | libc::SYS_writev if matches!(first as c_int, 1 | 2) => {}
        libc::SYS_openat if second != 0 && path() == OVERCOMMIT => return Some(-c_long::from(libc::ENOENT)),
        _ => abandon(),
    }
    None
}
