//! The calls of executables as events of the digest and the trace, so that two runs differ at the first call that does.

use std::cell::{Cell, OnceCell};
use std::ffi::c_long;
use std::fmt::Write;
use std::hash::{Hash, Hasher};

use rustc_hash::FxHasher;

use super::space::Space;
use crate::engine::trace::code;
use crate::engine::with_world;
use crate::linux::kernel::{Arguments, Call, Failure, Key, Memory, Process, Result, argument_count};
use crate::linux::syscall::{SYS_EPOLL_WAIT, SYS_GETPGRP, SYS_INOTIFY_INIT};

/// The most bytes of a call's input in the trace.
const SHOWN: usize = 64;

/// The memory of a caller during one call. Notes what the kernel reads from it.
pub(super) struct Recorder<'a> {
    space: &'a Space,
    read: Cell<u64>,
    /// Whether what it reads is data, and not a struct.
    writes: bool,
    /// The start of the first path or buffer, if there is a trace.
    shown: Option<OnceCell<Vec<u8>>>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(space: &'a Space, call: Call) -> Recorder<'a> {
        Recorder {
            space,
            read: Cell::new(0),
            writes: matches!(call.number, libc::SYS_write | libc::SYS_pwrite64 | libc::SYS_sendto),
            shown: with_world(|world| world.trace.is_some()).then(OnceCell::new),
        }
    }

    fn note(&self, bytes: &[u8], is_shown: bool) {
        self.read.set(hash((self.read.get(), bytes)));
        if let Some(shown) = self.shown.as_ref().filter(|_| is_shown) {
            shown.get_or_init(|| bytes[..bytes.len().min(SHOWN)].to_vec());
        }
    }

    /// Records that a call has returned.
    pub(super) fn record(&self, process: &Process, tid: i32, call: Call, result: &Result) {
        let value = match result {
            Ok(value) => *value,
            Err(Failure::Errno(number) | Failure::Absent { errno: number, .. }) => -i64::from(*number),
            Err(_) => -i64::from(libc::EINTR),
        };
        // Registers that a call does not use have any content. Other arguments show in what is read, and in the result.
        let arguments = &call.arguments[..used_arguments(call)];
        with_world(|world| {
            let (what, outcome) = (hash((tid, call.number, arguments)), hash((self.read.get(), value)));
            world.record(code::SYSCALL, process.node, what, outcome, |line, _| {
                let mut text = format!("{}(", Call::name(call.number).unwrap_or("unknown"));
                for (index, argument) in arguments.iter().enumerate() {
                    _ = write!(text, "{}{argument:#x}", if index > 0 { ", " } else { "" });
                }
                _ = write!(text, ") = {value}");
                if let Some(shown) = self.shown.as_ref().and_then(OnceCell::get) {
                    _ = write!(text, " with \"{}\"", shown.escape_ascii());
                }
                if self.read.get() != 0 {
                    _ = write!(text, " (input {:08x})", self.read.get() as u32);
                }
                let program = process.name();
                let program = program.rsplit('/').next().unwrap_or_default();
                line.field("thread", tid as u64).text("program", program).text("message", &text);
            });
        });
    }
}

/// Returns how many arguments of a call are recorded: those that it always has.
fn used_arguments(call: Call) -> usize {
    match call.number {
        SYS_GETPGRP | SYS_INOTIFY_INIT => 0,
        libc::SYS_prctl => 1,
        libc::SYS_fcntl | libc::SYS_ioctl => 2,
        libc::SYS_futex | libc::SYS_openat | libc::SYS_semctl => 3,
        SYS_EPOLL_WAIT => 4,
        _ => argument_count(call).unwrap_or(1).min(4),
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = FxHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Memory for Recorder<'_> {
    fn read(&self, address: u64, length: usize, bytes: &mut Vec<u8>) -> Result<()> {
        self.space
            .read(address, length, bytes)
            .map(|()| self.note(&bytes[bytes.len() - length..], self.writes))
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<()> {
        self.space.write(address, bytes)
    }

    fn text(&self, address: u64, limit: usize) -> Result<Vec<u8>> {
        self.space.text(address, limit).inspect(|text| self.note(text, true))
    }

    fn space(&self, address: u64) -> u64 {
        self.space.space(address)
    }

    fn word(&self, address: u64) -> Key {
        self.space.word(address)
    }

    fn change(&self, number: c_long, arguments: Arguments) -> Result {
        self.space.change(number, arguments)
    }

    fn describe(&self, file: &str) -> Option<Vec<u8>> {
        self.space.describe(file)
    }
}
