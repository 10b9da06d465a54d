//! The operating system calls on Linux, macOS and other Unix systems.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use rustix::process::{self, Pid, Resource, Rlimit, getrlimit, setrlimit};

use super::{FileId, Signal, needs_linux};

/// One end of a connection that survives a fork.
pub(crate) type Socket = std::os::unix::net::UnixStream;

impl FileId {
    /// Returns the identity of the file at a path, following links.
    pub fn of_path(path: &Path) -> io::Result<FileId> {
        path.metadata().map(|found| FileId { device: found.dev(), inode: found.ino() })
    }

    pub(super) fn of_file(file: &File) -> io::Result<FileId> {
        file.metadata().map(|found| FileId { device: found.dev(), inode: found.ino() })
    }
}

/// Returns the permission bits of a file.
pub fn mode(metadata: &Metadata) -> u32 {
    metadata.mode() & 0o777
}

/// Sets the permission bits of a file.
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Creates a file that must not exist yet, with these permission bits less the umask.
pub fn create_new(path: &Path, mode: u32) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(mode).open(path)
}

/// Creates a symbolic link.
pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Returns a path through which other processes can open a file of this one, even if it has no name. It
/// resolves `/proc/self`, because our PID names another process if `/proc` belongs to an outer PID namespace.
pub fn shared_path(file: &File) -> io::Result<PathBuf> {
    if !cfg!(target_os = "linux") {
        return Err(needs_linux("running executables"));
    }
    Ok(fs::canonicalize("/proc/self/fd")?.join(file.as_raw_fd().to_string()))
}

/// Reverses [`OsStr::as_encoded_bytes`].
pub fn os_string(bytes: &[u8]) -> OsString {
    OsStr::from_bytes(bytes).to_owned()
}

pub(crate) fn socket_pair() -> io::Result<[Socket; 2]> {
    Socket::pair().map(Into::into)
}

/// Returns a second handle to what is now the standard output.
pub fn duplicate_stdout() -> io::Result<File> {
    io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

pub fn redirect_stdout(file: &File) -> io::Result<()> {
    Ok(rustix::stdio::dup2_stdout(file)?)
}

pub(crate) fn redirect_stderr(file: &File) -> io::Result<()> {
    Ok(rustix::stdio::dup2_stderr(file)?)
}

/// Returns the CPU time that this process has used.
pub fn cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// Has the kernel send SIGXCPU to this process after this much CPU time.
pub(crate) fn limit_cpu_time(seconds: u64) -> io::Result<()> {
    limit(Resource::Cpu, seconds)
}

/// Limits the address space of this process. macOS refuses a limit below the current size, which on Apple
/// silicon is hundreds of gigabytes from the start.
pub fn limit_memory(bytes: u64) -> io::Result<()> {
    limit(Resource::As, bytes)
}

fn limit(resource: Resource, value: u64) -> io::Result<()> {
    let maximum = getrlimit(resource).maximum;
    let current = Some(maximum.map_or(value, |maximum| value.min(maximum)));
    Ok(setrlimit(resource, Rlimit { current, maximum })?)
}

/// Has the kernel kill this process after this much CPU time.
pub(crate) fn kill_after_cpu_time(seconds: Option<u64>) -> io::Result<()> {
    Ok(setrlimit(Resource::Cpu, Rlimit { current: seconds, maximum: seconds })?)
}

/// Returns the number of the signal that has ended a process.
pub fn fatal_signal(status: ExitStatus) -> Option<i32> {
    status.signal()
}

/// Sends a signal to a child process.
pub fn send_signal(child: &Child, signal: Signal) -> io::Result<()> {
    let signal = match signal {
        Signal::Interrupt => process::Signal::TERM,
        Signal::Stop => process::Signal::STOP,
        Signal::Continue => process::Signal::CONT,
    };
    Ok(process::kill_process(Pid::from_child(child), signal)?)
}

/// Gives a child the name by which this program was called, which it uses in the commands that it suggests.
pub fn pass_program_name(command: &mut Command) {
    command.arg0(std::env::args_os().next().unwrap_or_else(|| "stormglass".into()));
}

/// Runs a command in place of this program. Returns only if it does not start.
pub fn exec(command: &mut Command) -> io::Error {
    command.exec()
}

/// Returns the arguments of the process, whose wildcards the shell has expanded.
pub fn arguments() -> impl Iterator<Item = OsString> {
    std::env::args_os()
}

/// Makes the entries of a directory durable.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
