//! The libc guard: node code that asks libc for time, random bytes or threads gets the answer of its world.
//!
//! A third-party crate in a world may read a clock, draw random bytes, create a hash map or start a thread,
//! without any call to the simulator. All of these go through libc. This module defines the functions of libc
//! that matter, so that the linker binds every crate of the program to them. Each of them checks whether its
//! thread is polling the code of a node:
//!
//! - If not, the call goes to the real function, at the cost of one load and one branch.
//! - If so, and there is a deterministic answer, the world's [`Hooks`] *answer* the call.
//! - If so, and there is none, the call is *refused*: [`Hooks::refused`] reports it, and it fails as the real
//!   one would.
//!
//! | in a world | answer |
//! |---|---|
//! | `clock_gettime`, `gettimeofday`, `time` | the node's clocks; clocks of used CPU time are refused |
//! | `clock_getres` | 1 ns |
//! | `getrusage` | nothing is used; for processes, as much CPU time as `clock` says |
//! | `getrandom`, `getentropy`, also through `syscall`; `arc4random`, `rand`, `random`, `drand48` | the node's own random stream |
//! | `sched_getaffinity`, `sysconf` for CPUs | one CPU; in a linked process, one for each worker |
//! | `gethostname`, `uname` | the node's name, and the same system on all machines |
//! | `clock_nanosleep`, `nanosleep`, `usleep`, `sleep`, `poll` without files | refused, and returns at once |
//! | a futex wait with a timeout (`Condvar::wait_timeout`, `park_timeout`, …) | refused, `ETIMEDOUT` |
//! | a futex wait without a timeout (`Mutex::lock`, `recv`, …), after [`refuse_files`] | ends the run if no thread releases it within seconds |
//! | writing to the standard output or error | [collected](crate::trace::Output) |
//! | changing files or folders, on a node, after [`refuse_files`] | refused, `EACCES` |
//! | `pthread_create`, `fork`, `posix_spawn`, `posix_spawnp` | refused, `EAGAIN` |
//! | `socket`, `getaddrinfo`, `gethostbyname` | refused, `EACCES`, `EAI_FAIL`, null |
//! | opening `/dev/urandom`, `/dev/random`, `/dev/hwrng`, also by `openat` and `fopen` | refused, `ENOENT` |
//!
//! std draws the keys of `RandomState` once per thread and increments them for each map. For the same
//! iteration order in every run, a world needs a thread that no other world has used: [`on_fresh_thread`].
//!
//! # The host
//! After [`refuse_files`], which the harness `stormglass` calls, and in a world with processes, nodes cannot change the
//! host. That includes system calls within libc and in inline assembly: one that would change a file, start a
//! program, signal another process or open a socket is trapped and refused by name. Without the trap (on x86-64 before
//! Linux 5.11, under a debugger or valgrind) the program says so once.
//!
//! Destructors that run after their node has crashed or the world has ended, also those of thread-local variables, get
//! `EACCES` without a finding.
//!
//! The files of the test itself are those of the host. But it also drops values that nodes have handed to it, so for files
//! that it has not created in this world, it gets `EACCES` and a note on the standard error when it
//!
//! - removes or renames one, once there is a node;
//! - creates or changes one that a node has on its disk;
//! - overwrites one in a folder that a node has, unless the node has other folders in it.
//!
//! In [`suspend`], and outside of the world, the test may do anything. So may the destructor of a value that leaves the world.
//!
//! # Limits
//! Linux on x86-64 and aarch64 with a dynamically linked glibc or musl is covered ([`COVERED`]). Elsewhere
//! the functions here do nothing, and such calls go unnoticed.
//!
//! For native nodes some calls are not answered on any platform, because they do not pass a libc function that a program can
//! define: CPU instructions (`rdtsc`, `rdrand`), system calls in inline assembly (the default of
//! `rustix`), and calls within libc itself.
//!
//! Some calls are left as they are: the identity of the process and the thread (`getpid`, `gettid`,
//! `std::thread::current().id()`), the environment, reading files, `poll` of files and similar calls, statics, and any order that
//! depends on addresses. [Processes](crate::process) have simulated ones.

pub(crate) mod backtraces;
pub(crate) mod changes;
#[cfg(all(target_os = "linux", any(target_env = "musl", test)))]
mod error_texts;
mod fork_error;
mod fork_purpose;
pub(crate) mod fresh_thread;
mod host_usage;
mod needs;
pub(crate) mod output;
pub(crate) mod panic_hook;
mod remains;
pub(crate) mod role;
mod watcher;

use std::cell::Cell;
use std::sync::OnceLock;

#[doc(hidden)]
pub use self::host_usage::{HostState, HostUsage};
#[doc(hidden)]
pub use crate::linux::fork::{
    ForkServer, host_usage, in_place_of_fork, processor_time_of_children, static_variables,
};
pub use crate::linux::fork::{in_fork, is_fork, on_watched_thread, with_fixed_addresses};
pub(crate) use crate::linux::fork::{may_have_logger, progress, trial};
pub(crate) use backtraces::without_forks;
pub use fork_error::ForkError;
#[doc(hidden)]
pub use fork_purpose::ForkPurpose;
pub use fresh_thread::on_fresh_thread;
#[doc(hidden)]
pub use needs::Needs;
pub use output::without_capture;
pub use remains::refuse_files;
pub(crate) use remains::{Owner, as_owner, dropped, end_world, is_guarded};
use role::{Restored, ThreadRole};
pub use role::{enter, inside, is_inside, leave, suspend, unguarded};
#[doc(hidden)]
pub use trial::{as_trial, end_trial};
pub(crate) use watcher::{as_watcher, running_watcher};
pub(crate) use {remains::join_guarded_world, role::Carrier};

/// Whether calls to libc are intercepted on the platform for which this was compiled.
pub const COVERED: bool = cfg!(has_kernel);

/// Whether the simulator was compiled with optimisations.
#[doc(hidden)]
pub const IS_OPTIMISED: bool = cfg!(is_optimised);

/// The exit code of a program in which a node has blocked a world that nothing watches. The report is on the standard error.
#[doc(hidden)]
pub const BLOCKED: i32 = 75;

/// The error message that [`on_watched_thread`] and [`in_fork`] return when a native node calls
/// `exit`, or a trial is abandoned.
#[doc(hidden)]
pub const EXIT: &str = "std::process::exit: a node ends the program";

/// The answers of a world, for the node whose code is running on this thread.
///
/// A hook is called from node code, through a C frame. It must not panic, and must not borrow what may be
/// borrowed already. While it runs, the thread counts as outside of the world.
#[derive(Clone, Copy, Debug)]
pub struct Hooks {
    /// The node's monotonic clock, in nanoseconds.
    pub monotonic_now: fn() -> u64,
    /// The node's wall clock, in nanoseconds since the Unix epoch.
    pub wall_now: fn() -> u64,
    /// Fills the slice from the node's own random stream.
    pub fill_random: fn(&mut [u8]),
    /// Writes as much of the node's name as fits and returns the length of the whole name, in bytes.
    pub host_name: fn(&mut [u8]) -> usize,
    /// Reports a call that a world cannot answer. The text names the call and its replacement.
    pub refused: fn(&'static str),
}

thread_local! {
    pub(crate) static HASH_SEED: Cell<u64> = const { Cell::new(0) };
    /// The total timeout of refused waits, in nanoseconds. The running step sees its clocks advanced by it,
    /// because std and others retry until their deadline. The run ends after this step.
    pub(crate) static SKIPPED: Cell<u64> = const { Cell::new(0) };
}

pub(crate) static HOOKS: OnceLock<Hooks> = OnceLock::new();

/// Sets the hooks of this process. Only the first call has an effect. Before it, all threads count as
/// outside.
pub fn install(hooks: Hooks) {
    HOOKS.get_or_init(|| hooks);
    SKIPPED.set(0);
}
