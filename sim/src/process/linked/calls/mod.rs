//! The functions of libc that processes call, defined in its place.
//!
//! Calls on real files are passed to libc. The logic is in the parent module; this one converts arguments
//! and results.

mod contents;
mod files;
mod folders;
mod interfaces;
mod kernel_thread;
mod life;
mod paths;
mod polling;
mod signals;
mod sockets;
mod space;
mod status;
mod streams;

pub(super) use folders::Listings;

use std::io;

use crate::engine::CONTEXT;
use crate::guard::interpose::fail;
use crate::guard::interpose::process::{self, ProcessCalls};
use crate::time;

use super::waiting::{answer, let_time_pass, wait};
use super::{KERNEL, futex, names, thread};

/// The number of clock readings in one step after which time advances, since such code is busy-waiting.
const READINGS: u64 = 1000;

/// Registers the answers with the libc functions that ordinary nodes may also call.
pub(super) fn install() {
    process::install(ProcessCalls {
        sleep: |nanos| answer(|| wait(time::sleep(time::Duration::from_nanos(nanos)))),
        before_clock: || {
            if CONTEXT.with(|context| context.untimed_calls.get()) > READINGS {
                answer(let_time_pass);
            }
        },
        socket: sockets::open,
        // SAFETY: the caller's own path.
        open: |path, flags| unsafe { paths::open(libc::AT_FDCWD, path, flags) },
        look_up: |host, service, hints, found| {
            // SAFETY: the caller's own arguments.
            answer(|| unsafe { names::look_up(host, service, hints, found) })
        },
        create_thread: |create, number, attributes, main, argument| {
            // SAFETY: the caller's own arguments.
            answer(|| unsafe { thread::create(create, number, attributes, main, argument) })
        },
        // SAFETY: the caller's own arguments.
        futex: |arguments| unsafe { futex::call(arguments) },
        system_call: |number, arguments| {
            // SAFETY: the caller's own arguments.
            unsafe { files::system_call(number, arguments) }
        },
        wake: |address, count| if crate::guard::is_fork() { KERNEL.sleepers.wake(address, count) } else { 0 },
    });
}

/// Converts a result to libc's convention: a number, or -1 with `errno` set.
fn result<T: TryInto<isize>>(result: io::Result<T>) -> isize {
    match result {
        Ok(value) => value.try_into().unwrap_or(isize::MAX),
        Err(error) => fail(number(&error)) as isize,
    }
}

/// Returns the `errno` of an error. Errors of the simulated network have only a kind.
fn number(error: &io::Error) -> i32 {
    use io::ErrorKind as Kind;
    error.raw_os_error().unwrap_or(match error.kind() {
        Kind::WouldBlock => libc::EAGAIN,
        Kind::ConnectionRefused => libc::ECONNREFUSED,
        Kind::ConnectionReset => libc::ECONNRESET,
        Kind::TimedOut => libc::ETIMEDOUT,
        Kind::HostUnreachable => libc::EHOSTUNREACH,
        Kind::AddrInUse => libc::EADDRINUSE,
        Kind::AddrNotAvailable => libc::EADDRNOTAVAIL,
        Kind::NotConnected => libc::ENOTCONN,
        Kind::BrokenPipe => libc::EPIPE,
        Kind::InvalidInput => libc::EINVAL,
        Kind::PermissionDenied => libc::EACCES,
        _ => libc::EIO,
    })
}
