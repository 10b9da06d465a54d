//! Compares the simulated kernel with real Linux. Each test is a *probe*: code that runs both on
//! the host and in a world, and must produce the same output.
//!
//! A probe may only print results that are the same for all file systems, users and supported Linux
//! versions. It uses only its own folder and loopback, and waits for events instead of sleeping.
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

#[path = "../cpu/mod.rs"]
mod cpu;
mod entrance;
mod epoll;
mod family;
mod files;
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
