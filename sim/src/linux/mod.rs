//! Simulates Linux for linked processes and executables, and intercepts their system calls.
//!
//! `kernel` implements the system calls. They come from `linked` processes, whose libc calls
//! `interpose` intercepts, or from `traced` executables. `fork` isolates a run in a child process
//! and detects hangs. `timing` defines how much virtual time programs take, and `quirks` has the
//! workarounds for language runtimes.
//!
//! `arch/` has one folder for each CPU architecture. Each of `syscall`, `interpose`, `linked` and `traced` includes
//! the part with its own name as its module `arch`, which has the same items on every architecture.

mod elf;
pub(crate) mod fork;
mod host_proc;
pub(crate) mod interpose;
mod kernel;
pub(crate) mod linked;
mod quirks;
mod syscall;
mod timing;
pub(crate) mod traced;
