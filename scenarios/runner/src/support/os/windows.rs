//! The operating system calls on Windows.

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::io::{self, ErrorKind};
use std::os::windows::fs::OpenOptionsExt;
use std::os::windows::io::{AsHandle, IntoRawHandle};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use windows_sys::Win32::Foundation::{self as status, FILETIME};
use windows_sys::Win32::Storage::FileSystem::FILE_FLAG_BACKUP_SEMANTICS;
use windows_sys::Win32::System::Console::{STD_ERROR_HANDLE, STD_HANDLE, STD_OUTPUT_HANDLE, SetStdHandle};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, GetProcessTimes};

use super::{FileId, Signal, needs_linux, needs_unix};

/// A type with the methods of a Unix socket. [`socket_pair`] never returns one.
pub(crate) type Socket = std::net::TcpStream;

impl FileId {
    /// Returns the identity of the file at a path, following links.
    pub fn of_path(path: &Path) -> io::Result<FileId> {
        // The flag allows opening a folder. Asking for no access rights avoids conflicts with other processes' locks.
        FileId::of_file(&File::options().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?)
    }

    pub(super) fn of_file(file: &File) -> io::Result<FileId> {
        let found = winapi_util::file::information(file)?;
        Ok(FileId { device: found.volume_serial_number(), inode: found.file_index() })
    }
}

/// Returns the permission bits that correspond to the file's read-only attribute.
pub fn mode(metadata: &Metadata) -> u32 {
    if metadata.permissions().readonly() { 0o444 } else { 0o666 }
}

/// Does nothing: a file inherits the access rights of its folder.
pub fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// Creates a file that must not exist yet. It inherits the access rights of its folder.
pub fn create_new(path: &Path, _: u32) -> io::Result<File> {
    File::options().write(true).create_new(true).open(path)
}

/// Fails, because creating a link needs a privilege. Only runs of executables create links.
pub fn symlink(_: &Path, _: &Path) -> io::Result<()> {
    Err(needs_unix("creating a symbolic link"))
}

/// Fails, because a file without a name has no path. Only runs of executables share such files.
pub fn shared_path(_: &File) -> io::Result<PathBuf> {
    Err(needs_linux("running executables"))
}

/// Reverses [`std::ffi::OsStr::as_encoded_bytes`], except that it replaces unpaired surrogates.
pub fn os_string(bytes: &[u8]) -> OsString {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Fails, because there are no forks to connect.
pub(crate) fn socket_pair() -> io::Result<[Socket; 2]> {
    Err(needs_linux("running executables"))
}

/// Returns a second handle to what is now the standard output.
pub fn duplicate_stdout() -> io::Result<File> {
    io::stdout().as_handle().try_clone_to_owned().map(File::from)
}

pub fn redirect_stdout(file: &File) -> io::Result<()> {
    redirect(STD_OUTPUT_HANDLE, file)
}

pub(crate) fn redirect_stderr(file: &File) -> io::Result<()> {
    redirect(STD_ERROR_HANDLE, file)
}

/// Replaces a standard handle, which the standard library looks up for every write.
#[expect(unsafe_code, reason = "the standard library cannot replace a standard handle")]
fn redirect(stream: STD_HANDLE, file: &File) -> io::Result<()> {
    let handle = file.try_clone()?.into_raw_handle();
    // SAFETY: the handle is valid, and is never closed. Neither is the old one, which others may have borrowed.
    if unsafe { SetStdHandle(stream, handle) } == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Returns the CPU time that this process has used.
#[expect(unsafe_code, reason = "the standard library has no CPU clock")]
pub fn cpu_time() -> Duration {
    let [mut created, mut exited, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the handle of the current process is always valid, and the pointers are to distinct variables.
    unsafe { GetProcessTimes(GetCurrentProcess(), &mut created, &mut exited, &mut kernel, &mut user) };
    let ticks = |time: FILETIME| u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime);
    Duration::from_nanos(100 * (ticks(kernel) + ticks(user)))
}

/// Fails. Only forks limit their CPU time, and a worker watches its own.
pub(crate) fn limit_cpu_time(_: u64) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Fails, as [`limit_cpu_time`] does.
pub(crate) fn kill_after_cpu_time(_: Option<u64>) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Fails, because Windows has no limit on the address space of a process.
pub fn limit_memory(_: u64) -> io::Result<()> {
    Err(io::Error::new(ErrorKind::Unsupported, "Stormglass sets no such limit on Windows"))
}

/// Returns the number of the signal with which Unix ends a process for the same reason.
pub fn fatal_signal(status: ExitStatus) -> Option<i32> {
    match status.code()? {
        status::STATUS_CONTROL_C_EXIT => Some(2),
        status::STATUS_ILLEGAL_INSTRUCTION => Some(4),
        // Rust's `abort` ends a process with this status.
        status::STATUS_STACK_BUFFER_OVERRUN => Some(6),
        status::STATUS_ACCESS_VIOLATION | status::STATUS_STACK_OVERFLOW => Some(11),
        _ => None,
    }
}

/// Fails, because Windows has no signals.
pub fn send_signal(_: &Child, _: Signal) -> io::Result<()> {
    Err(needs_unix("sending a signal"))
}

/// Does nothing: a child is always called by the path of its program.
pub fn pass_program_name(_: &mut Command) {}

/// Runs a command, and exits with its exit code. Returns only if it does not start.
pub fn exec(command: &mut Command) -> io::Error {
    match command.status() {
        Ok(status) => std::process::exit(status.code().unwrap_or(1)),
        Err(error) => error,
    }
}

/// Returns the arguments of the process. It expands unquoted wildcards, which the shells of Windows leave to it.
pub fn arguments() -> impl Iterator<Item = OsString> {
    wild::args_os()
}

/// Makes the entries of a directory durable, which needs write access.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?.sync_all()
}
