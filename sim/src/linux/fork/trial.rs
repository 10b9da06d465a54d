//! Trials: runs whose tasks share the thread of the world, although each of them may expect a thread of its own.
//!
//! A trial is abandoned when its code does something that would work differently
//! [on threads](crate::process::on_threads). Its fork then ends at once, so the call has no effect on the host.
//! Thread-local variables of Rust code are no such reason: each node gets copies of them.

use std::cell::Cell;
use std::ffi::{CStr, c_char, c_int, c_long};
use std::fmt::Display;
use std::sync::OnceLock;

use syscalls::Sysno;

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

/// Gives each node of the running world its own copies of variables, which it gets as their addresses and first values.
pub(crate) type CopyForNodes = fn(&mut dyn Iterator<Item = (usize, &'static [u8])>);

static COPY_FOR_NODES: OnceLock<CopyForNodes> = OnceLock::new();

pub(crate) fn copy_with(copy: CopyForNodes) {
    COPY_FOR_NODES.get_or_init(|| copy);
}

thread_local! {
    static IS_TRIAL: Cell<bool> = const { Cell::new(false) };
    static HAS_HAD_TRIAL: Cell<bool> = const { Cell::new(false) };
}

/// Runs a world in this fork as a trial. If its tasks need threads, the fork ends with [`EXIT`](crate::guard::EXIT).
/// `run` gets a check, which it must call after every step. The caller is a [fresh thread](crate::guard::on_fresh_thread)
/// that has created the world.
pub fn as_trial<R>(run: impl FnOnce(Box<dyn Fn()>) -> R) -> R {
    IS_TRIAL.set(true);
    HAS_HAD_TRIAL.set(true);
    // Without symbols, nodes would share their thread-local variables unnoticed.
    if executable::thread_locals().is_empty() || executable::thread_local_block() == 0 {
        abandon(&"a program without symbols");
    }
    let copy = COPY_FOR_NODES.get().expect("the caller has created a world");
    copy(&mut private_thread_locals());
    // Code that looks for a runtime must find one. This one never runs, and panics when it is asked for a timer or a socket.
    let runtime =
        tokio::runtime::Builder::new_current_thread().build().expect("it has no driver that could fail");
    let (_entered, metrics) = (runtime.enter(), runtime.metrics());
    // Those of C code cannot be copied, because an allocator may keep its state there.
    let block = executable::thread_local_block();
    // SAFETY: a variable of this thread with this size. No other code runs while the slice is used.
    let value = move |it: &Variable| unsafe {
        std::slice::from_raw_parts((block + it.memory.start) as *const u8, it.memory.len())
    };
    let of_c = executable::thread_locals().iter().filter(|it| !it.is_rust);
    let of_c: Vec<_> = of_c.map(|it| (it, value(it).to_vec())).collect();
    let check = move || {
        abandon_if(|| metrics.num_alive_tasks() > 0, &"a task of tokio");
        if let Some((changed, _)) = of_c.iter().find(|(it, before)| value(it) != before) {
            abandon(&format_args!("the thread-local variable `{}`", changed.name));
        }
    };
    let outcome = run(Box::new(check.clone()));
    check();
    IS_TRIAL.set(false);
    outcome
}

/// Returns the addresses and the first values of this thread's variables of which each node needs a copy.
fn private_thread_locals() -> impl Iterator<Item = (usize, &'static [u8])> {
    let block = executable::thread_local_block();
    let is_private = |it: &&Variable| it.is_rust && !SHAREABLE.contains(&&*it.crate_name);
    executable::thread_locals().iter().filter(is_private).map(move |it| (block + it.memory.start, &*it.first))
}

/// Prepares the end of a thread that may have run a trial.
///
/// Each node that has used a variable has registered its destructor, always for the same address. So the variables get
/// their first values back, which own nothing.
pub(crate) fn forget_thread_locals() {
    if HAS_HAD_TRIAL.get() {
        for (address, first) in private_thread_locals() {
            // SAFETY: a variable of this thread with this size, which runs no more code that could refer to it.
            unsafe { (address as *mut u8).copy_from_nonoverlapping(first.as_ptr(), first.len()) };
        }
    }
}

/// Ends this fork without a result, but not as one that needs threads, if this thread runs a trial.
pub fn end_trial() {
    if IS_TRIAL.get() {
        // SAFETY: ends this fork without destructors.
        unguarded(|| unsafe { libc::_exit(0) })
    }
}

/// Ends this fork if this thread runs a trial. `cause` names what needs threads, for the user.
pub(crate) fn abandon(cause: &dyn Display) {
    abandon_if(|| true, cause);
}

/// Does the same if `needs_threads` holds.
#[inline]
pub(crate) fn abandon_if(needs_threads: impl FnOnce() -> bool, cause: &dyn Display) {
    if IS_TRIAL.get() && needs_threads() {
        unguarded(|| progress::exit(cause));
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
        number => match Sysno::new(number as usize) {
            Some(name) => abandon(&format_args!("the system call `{name}`")),
            None => abandon(&format_args!("the system call {number}")),
        },
    }
    None
}
