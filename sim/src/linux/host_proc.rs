//! Finds real processes in the host's `/proc`.
//!
//! In some sandboxes `/proc` belongs to an outer PID namespace. A PID of our own namespace then
//! names an unrelated process there, whose memory we must neither read nor write.
#![expect(unsafe_code, reason = "the standard library cannot open a pidfd")]

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::path::PathBuf;
use std::{fs, io};

use libc::pid_t;

thread_local! {
    /// Whether `/proc` belongs to an outer PID namespace. `NSpid` lists one PID for each namespace,
    /// from that of `/proc` down to ours.
    static IS_OUTER: bool = fs::read("/proc/self/status").is_ok_and(|status| {
        field(&String::from_utf8_lossy(&status), "NSpid:").is_some_and(|pids| pids.contains('\t'))
    });
}

/// Returns the folder in `/proc` of the process that has `pid` in our PID namespace.
pub(crate) fn folder_of(pid: pid_t) -> io::Result<PathBuf> {
    let pid = if IS_OUTER.with(|is_outer| *is_outer) { translate(pid)? } else { pid };
    Ok(format!("/proc/{pid}").into())
}

/// Returns the folder in `/proc` of the calling thread, as a path that other threads can use.
pub(crate) fn folder_of_this_thread() -> io::Result<PathBuf> {
    fs::read_link("/proc/thread-self").map(|folder| PathBuf::from("/proc").join(folder))
}

/// Returns the PID under which `/proc` lists a process, which Linux shows in the `fdinfo` of a pidfd.
fn translate(pid: pid_t) -> io::Result<pid_t> {
    // SAFETY: the call takes only integers, and nothing else owns the descriptor that it returns.
    let pidfd = unsafe {
        match libc::syscall(libc::SYS_pidfd_open, pid, 0) {
            -1 => return Err(io::Error::last_os_error()),
            number => OwnedFd::from_raw_fd(number as RawFd),
        }
    };
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", pidfd.as_raw_fd()))?;
    field(&info, "Pid:").and_then(|pid| pid.parse().ok()).ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(label)).map(str::trim)
}
