//! What linked processes and executables need: the simulated Linux, and the ways into it.
//!
//! `kernel` answers system calls. They come from `linked` processes, whose calls of libc `interpose` catches, or from
//! `traced` executables. `fork` gives a run an operating system process of its own, and watches it.
//! `timing` says how long programs take, and `quirks` has the workarounds for language runtimes.

pub(crate) mod fork;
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
