//! C's `FILE` streams. libc opens their files internally and holds a lock during I/O, when no thread may
//! block. So they are not supported for files on a node's disk.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr::{null_mut, without_provenance_mut};

use libc::{size_t, ssize_t};

use super::paths;
use crate::guard::interpose::process::process;
use crate::guard::interpose::{fail, interpose};
use crate::process::linked::file;
use crate::process::linked::file::Kind;

const STREAM: &str = "fopen or fdopen of a file on a simulated disk: use open, read and write, or std::fs";
const WATCH: &str = "inotify: simulated disks report no changes; look at the file again from time to time";

/// The callbacks of a stream, whose cookie is a file descriptor.
#[repr(C)]
struct Functions {
    read: unsafe extern "C" fn(*mut c_void, *mut c_void, size_t) -> ssize_t,
    write: Option<unsafe extern "C" fn()>,
    seek: Option<unsafe extern "C" fn()>,
    close: unsafe extern "C" fn(*mut c_void) -> c_int,
}

unsafe extern "C" {
    fn fopencookie(number: *mut c_void, mode: *const c_char, functions: Functions) -> *mut c_void;
}

unsafe extern "C" fn read(number: *mut c_void, buffer: *mut c_void, length: size_t) -> ssize_t {
    // SAFETY: libc provides `length` writable bytes.
    unsafe { libc::read(number.addr() as c_int, buffer, length) }
}

unsafe extern "C" fn close(number: *mut c_void) -> c_int {
    // SAFETY: the stream owns the file.
    unsafe { libc::close(number.addr() as c_int) }
}

/// Opens a stream on a random device. Returns `None` for a file of the host, and refuses files on a node's
/// disk.
///
/// # Safety
/// `path` and `mode` must end in a zero byte.
unsafe fn open(path: *const c_char, mode: *const c_char) -> Option<*mut c_void> {
    // SAFETY: by this function's contract.
    let letters = unsafe { CStr::from_ptr(mode) }.to_bytes();
    let changes = letters.iter().any(|letter| b"wa+".contains(letter));
    let appends = if letters.starts_with(b"a") { libc::O_APPEND } else { 0 };
    let flags = if changes { libc::O_RDWR | appends } else { libc::O_RDONLY };
    // SAFETY: by this function's contract. A file that is missing is not created.
    let number = unsafe { paths::open_any(libc::AT_FDCWD, path, flags) }?;
    if file(number).is_some_and(|file| matches!(file.kind(), Kind::Random)) {
        let functions = Functions { read, write: None, seek: None, close };
        // SAFETY: functions for the number of a file that is open until the stream is closed.
        return Some(unsafe { fopencookie(without_provenance_mut(number as usize), mode, functions) });
    }
    if number >= 0 {
        // SAFETY: opened above.
        unsafe { libc::close(number) };
    }
    // Programs may probe for a file that does not exist.
    if process().is_some() && (number >= 0 || changes) {
        paths::refuse_call(STREAM, libc::EACCES);
    }
    Some(null_mut())
}

interpose! {
    fn fopen(path: *const c_char, mode: *const c_char) -> *mut c_void, absent null_mut();
    // SAFETY: the caller's own path and mode.
    if let Some(stream) = unsafe { open(path, mode) } => stream;

    fn fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void, absent null_mut();
    // SAFETY: the caller's own path and mode.
    if let Some(stream) = unsafe { open(path, mode) } => stream;

    fn fdopen(number: c_int, mode: *const c_char) -> *mut c_void, absent null_mut();
    if let Some(_file) = file(number) => {
        paths::refuse_call(STREAM, libc::EACCES);
        null_mut()
    };

    fn inotify_init1(flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => paths::refuse_call(WATCH, libc::ENOSYS);
}
