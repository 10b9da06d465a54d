//! A world answers as Linux does: each probe runs on the host and in a world, and must say the same.
//!
//! A probe says only what all file systems and supported versions of Linux agree on, for any user. It stays in its
//! folder and on loopback, and waits for events rather than for a time.
#![cfg(target_os = "linux")]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    unsafe_code,
    reason = "probes use std and libc directly"
)]

#[macro_use]
mod calls;
#[macro_use]
mod probe;

mod entrance;
mod epoll;
mod family;
mod files;
#[cfg(target_arch = "x86_64")]
mod instructions;
mod pipes;
mod process;
mod refusals;
mod sequences;
mod signals;
mod sockets;
mod terminals;
mod threads;
mod timers;
