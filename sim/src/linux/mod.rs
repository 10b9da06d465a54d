//! Simulates Linux for linked processes and executables, and intercepts their system calls.
//!
//! `kernel` implements the system calls. They come from `linked` processes, whose libc calls
//! `interpose` intercepts, or from `traced` executables. `fork` isolates a run in a child process
//! and detects hangs. `timing` defines how much virtual time programs take, and `quirks` has the
//! workarounds for language runtimes.

pub(crate) mod fork;
mod host_proc;
pub(crate) mod interpose;
mod kernel;
pub(crate) mod linked;
mod quirks;
mod syscall;
mod timing;
#[cfg(has_tracer)]
pub(crate) mod traced;
#[cfg(not(has_tracer))]
#[path = "../unsupported/traced.rs"]
pub(crate) mod traced;
