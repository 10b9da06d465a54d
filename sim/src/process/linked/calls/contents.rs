//! Calls for the content of open files on a disk.

use std::ffi::{c_int, c_void};
use std::io;

use libc::{mode_t, off_t, size_t, ssize_t};

use super::files::{bytes, bytes_mut};
use super::result;
use super::status::fill;
use crate::guard::interpose::{fail, interpose, refuse, world};
use crate::process::linked::disk::DiskFile;
use crate::process::linked::file;
use crate::process::linked::file::File;
use crate::process::linked::waiting::answer;

const MAP: &str = "mmap of a file: simulated disks cannot be mapped into memory; use read and write";

/// Calls `f` with a file on a disk. Other kinds of files do not support these operations.
fn on_disk<T: TryInto<isize>>(file: &File, f: impl FnOnce(&DiskFile) -> io::Result<T>) -> isize {
    answer(|| match file.on_disk() {
        Some(file) => result(f(file)),
        None => fail(libc::ESPIPE) as isize,
    })
}

interpose! {
    fn lseek(number: c_int, offset: off_t, whence: c_int) -> off_t, absent fail(libc::ENOSYS).into();
    if let Some(file) = file(number) => on_disk(&file, |file| file.seek(offset, whence)) as off_t;

    fn lseek64(number: c_int, offset: off_t, whence: c_int) -> off_t, absent fail(libc::ENOSYS).into();
    if let Some(file) = file(number) => on_disk(&file, |file| file.seek(offset, whence)) as off_t;

    fn pread(number: c_int, buffer: *mut c_void, length: size_t, offset: off_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    // SAFETY: the caller provides `length` writable bytes.
    if let Some(file) = file(number) => on_disk(&file, |file| file.read_at(unsafe { bytes_mut(buffer, length) }, offset as u64));

    fn pread64(number: c_int, buffer: *mut c_void, length: size_t, offset: off_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    // SAFETY: the caller provides `length` writable bytes.
    if let Some(file) = file(number) => on_disk(&file, |file| file.read_at(unsafe { bytes_mut(buffer, length) }, offset as u64));

    fn pwrite(number: c_int, buffer: *const c_void, length: size_t, offset: off_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    // SAFETY: the caller provides `length` bytes.
    if let Some(file) = file(number) => on_disk(&file, |file| file.write_at(unsafe { bytes(buffer, length) }, offset as u64));

    fn pwrite64(number: c_int, buffer: *const c_void, length: size_t, offset: off_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    // SAFETY: the caller provides `length` bytes.
    if let Some(file) = file(number) => on_disk(&file, |file| file.write_at(unsafe { bytes(buffer, length) }, offset as u64));

    fn ftruncate(number: c_int, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_disk(&file, |file| file.set_len(length as u64).map(|()| 0)) as c_int;

    fn ftruncate64(number: c_int, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_disk(&file, |file| file.set_len(length as u64).map(|()| 0)) as c_int;

    fn fsync(number: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_disk(&file, |file| file.sync().map(|()| 0)) as c_int;

    fn fdatasync(number: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => on_disk(&file, |file| file.sync().map(|()| 0)) as c_int;

    fn flock(number: c_int, operation: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => {
        let node = file.node;
        on_disk(&file, |file| file.lock(node, operation).map(|()| 0)) as c_int
    };

    fn fstat(number: c_int, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own status.
    if let Some(file) = file(number) => answer(|| unsafe { fill(file.status(), status) });

    fn fstat64(number: c_int, status: *mut libc::stat) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own status.
    if let Some(file) = file(number) => answer(|| unsafe { fill(file.status(), status) });

    // Files have no permissions.
    fn fchmod(number: c_int, mode: mode_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_file) = file(number) => 0;

    // Files have no times.
    fn futimens(number: c_int, times: *const c_void) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_file) = file(number) => 0;

    // Programs then fall back to `read` and `write`.
    fn copy_file_range(from: c_int, from_offset: *mut off_t, to: c_int, to_offset: *mut off_t, length: size_t, flags: u32) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(_file) = file(from).or_else(|| file(to)) => fail(libc::EXDEV) as ssize_t;

    fn sendfile64(to: c_int, from: c_int, offset: *mut off_t, length: size_t) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(_file) = file(from).or_else(|| file(to)) => fail(libc::EINVAL) as ssize_t;

    fn splice(from: c_int, from_offset: *mut off_t, to: c_int, to_offset: *mut off_t, length: size_t, flags: u32) -> ssize_t, absent fail(libc::ENOSYS) as ssize_t;
    if let Some(_file) = file(from).or_else(|| file(to)) => fail(libc::EINVAL) as ssize_t;

    fn mmap(address: *mut c_void, length: size_t, access: c_int, flags: c_int, number: c_int, offset: off_t) -> *mut c_void, absent libc::MAP_FAILED;
    if let Some(_file) = file(number) => refuse_map();

    fn mmap64(address: *mut c_void, length: size_t, access: c_int, flags: c_int, number: c_int, offset: off_t) -> *mut c_void, absent libc::MAP_FAILED;
    if let Some(_file) = file(number) => refuse_map();
}

fn refuse_map() -> *mut c_void {
    world().inspect(|hooks| refuse(hooks, MAP));
    fail(libc::ENODEV);
    libc::MAP_FAILED
}
