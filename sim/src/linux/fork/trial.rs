//! Trials: runs whose tasks share the thread of the world, although each of them may expect a thread of its own.
//!
//! A trial is abandoned when its code does something that would work differently
//! [on threads](crate::process::on_threads). Its fork then ends at once, so the call has no effect on the host.

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_long};
use std::mem::MaybeUninit;

use super::executable::{self, Variable};
use super::progress;
use crate::guard::unguarded;
use crate::linux::syscall::{Call, OVERCOMMIT};

/// The crates whose thread-local variables tasks may share, because they hold only caches, counters and generators, or
/// are restored before a step ends.
const SHAREABLE: [&str; 12] = [
    "fastrand",
    "futures_util",
    "parking_lot_core",
    "rand",
    "regex_automata",
    "std",
    "stormglass_checker",
    "stormglass_harness",
    "stormglass_runner",
    "stormglass_sim",
    "tokio",
    "tracing_core",
];

thread_local! {
    static IS_TRIAL: Cell<bool> = const { Cell::new(false) };
}

/// Runs a world in this fork as a trial. If its tasks need threads, the fork ends with [`EXIT`](crate::guard::EXIT).
/// `run` gets a check, which it must call after every step.
pub fn as_trial<R>(run: impl FnOnce(Box<dyn Fn()>) -> R) -> R {
    IS_TRIAL.set(true);
    let block = executable::thread_local_block();
    // Without symbols, the use of a thread-local variable would go unnoticed.
    abandon_if(|| executable::thread_locals().is_empty() || block == 0);
    // Code that looks for a runtime must find one. This one never runs, and panics when it is asked for a timer or a socket.
    let runtime =
        tokio::runtime::Builder::new_current_thread().build().expect("it has no driver that could fail");
    let (_entered, metrics) = (runtime.enter(), runtime.metrics());
    let private = executable::thread_locals().iter().filter(|it| !SHAREABLE.contains(&&*it.crate_name));
    let snapshots = Vec::from_iter(private.map(|variable| Snapshot::of(variable, block)));
    let check =
        move || abandon_if(|| metrics.num_alive_tasks() > 0 || snapshots.iter().any(Snapshot::is_outdated));
    let outcome = run(Box::new(check.clone()));
    check();
    IS_TRIAL.set(false);
    outcome
}

/// The bytes that a variable of this thread had at the start. They may include padding.
#[derive(Clone)]
struct Snapshot {
    address: *const MaybeUninit<u8>,
    bytes: Vec<MaybeUninit<u8>>,
}

impl Snapshot {
    fn of(variable: &Variable, block: usize) -> Snapshot {
        let address = (block + variable.memory.start) as *const MaybeUninit<u8>;
        // SAFETY: the symbol lies within this thread's block, and its bytes are copied at once.
        let bytes = unsafe { std::slice::from_raw_parts(address, variable.memory.len()) }.to_vec();
        Snapshot { address, bytes }
    }

    fn is_outdated(&self) -> bool {
        // SAFETY: both ranges have this length, and a snapshot cannot leave its thread.
        unsafe { libc::memcmp(self.address.cast(), self.bytes.as_ptr().cast(), self.bytes.len()) != 0 }
    }
}

/// Ends this fork without a result, but not as one that needs threads, if this thread runs a trial.
pub fn end_trial() {
    if IS_TRIAL.get() {
        // SAFETY: ends this fork without destructors.
        unguarded(|| unsafe { libc::_exit(0) })
    }
}

/// Ends this fork if this thread runs a trial.
pub(crate) fn abandon() {
    abandon_if(|| true);
}

/// Ends this fork if this thread runs a trial and `needs_threads` holds.
pub(crate) fn abandon_if(needs_threads: impl FnOnce() -> bool) {
    if IS_TRIAL.get() && needs_threads() {
        unguarded(progress::exit);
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
