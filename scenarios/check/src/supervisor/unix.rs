//! The supervised process on Unix, which is a fork of the command.
#![expect(unsafe_code, reason = "the standard library cannot fork")]

use std::io::{self, BufRead, BufReader, ErrorKind, PipeReader, PipeWriter};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use rustix::event::PollFlags;
use rustix::io::retry_on_intr;
use rustix::process::{self, Pid, Resource, Signal, WaitOptions};

use super::{Delivery, SUPERVISOR, Work, tell};
use crate::Deadline;
use crate::stage::Shortage;

/// Runs `check` in a fork, which is killed if it has delivered no result within `timeout`. No other thread may be running.
pub(crate) fn supervise(timeout: Option<Duration>, check: Work<'_>) -> io::Result<Delivery> {
    let (reader, writer) = io::pipe()?;
    // If the caller ignores SIGCHLD, the kernel discards the status that tells why the fork has ended.
    // SAFETY: the default action runs no code in this process.
    unsafe { libc::signal(libc::SIGCHLD, libc::SIG_DFL) };
    // SAFETY: the command starts threads only within a check, so no lock is held by a thread that the fork lacks.
    let child = match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {
            drop(reader);
            run(writer, check)
        }
        child => Pid::from_raw(child).expect("the id of a child is positive"),
    };
    drop(writer);
    let mut delivery = Delivery::default();
    let received = receive(reader, timeout.map(Deadline::after), &mut delivery);
    if received.is_err() {
        _ = process::kill_process(child, Signal::KILL);
    }
    for group in delivery.groups.iter().filter_map(|group| Pid::from_raw(group.cast_signed())) {
        _ = process::kill_process_group(group, Signal::KILL);
    }
    let status = retry_on_intr(|| process::waitpid(Some(child), WaitOptions::empty())).ok().flatten();
    delivery.shortage = match received {
        Err(error) if error.kind() == ErrorKind::TimedOut => Some(Shortage::Time),
        Err(error) => return Err(error),
        Ok(()) => match status.and_then(|(_, status)| status.terminating_signal()) {
            Some(libc::SIGABRT) => Some(Shortage::Memory),
            Some(libc::SIGKILL) => Some(Shortage::Killed),
            Some(libc::SIGXCPU) => Some(Shortage::CpuTime),
            _ => None,
        },
    };
    Ok(delivery)
}

/// Runs the check in the fork, and ends it.
fn run(pipe: PipeWriter, check: Work<'_>) -> ! {
    #[cfg(target_os = "linux")]
    let _ = process::set_parent_process_death_signal(Some(Signal::KILL));
    // A lack of memory is an expected end, which needs no core dump.
    _ = process::setrlimit(Resource::Core, process::Rlimit { current: Some(0), maximum: Some(0) });
    // Rust's handlers turn a stack overflow into an abort, which would look like a failed allocation.
    for signal in [libc::SIGSEGV, libc::SIGBUS] {
        // SAFETY: the default action runs no code in this process.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
    SUPERVISOR.get_or_init(|| pipe);
    let has_panicked = catch_unwind(AssertUnwindSafe(|| check(&mut |message| tell(&message)))).is_err();
    // SAFETY: `_exit` has no preconditions. It skips the exit handlers, which belong to the supervisor.
    unsafe { libc::_exit(has_panicked.into()) }
}

/// Adds messages to `delivery` until the fork ends. The deadline applies until there is a result.
fn receive(pipe: PipeReader, deadline: Option<Deadline>, delivery: &mut Delivery) -> io::Result<()> {
    let mut pipe = BufReader::new(pipe);
    loop {
        if let Some(deadline) = deadline.filter(|_| delivery.result.is_none() && pipe.buffer().is_empty()) {
            deadline.wait_for(pipe.get_ref(), PollFlags::IN)?;
        }
        let mut line = Vec::new();
        pipe.read_until(b'\n', &mut line)?;
        // The fork may have been killed in the middle of a message.
        if !line.ends_with(b"\n") {
            return Ok(());
        }
        delivery.add(serde_json::from_str(&String::from_utf8_lossy(&line))?);
    }
}

/// Returns whether `ulimit` leaves too little room for the stacks and heaps of many threads.
pub(crate) fn has_little_address_space() -> bool {
    const ENOUGH: u64 = 16 << 30;
    let is_low = |resource| process::getrlimit(resource).current.is_some_and(|bytes| bytes < ENOUGH);
    is_low(Resource::As) || is_low(Resource::Data)
}
