//! Free space on a simulated disk: constant, and never reserved.

use std::ffi::{c_char, c_int};
use std::io;

use libc::{off_t, statvfs as Space};

use super::{number as error_number, paths};
use crate::guard::interpose::{fail, interpose};
use crate::process::linked::file;
use crate::process::linked::file::File;
use crate::process::linked::waiting::answer;

const BLOCK: u64 = 4096;
/// A terabyte.
const BLOCKS: u64 = (1 << 40) / BLOCK;

/// # Safety
/// `target` must be valid for writes.
unsafe fn fill(target: *mut Space) -> c_int {
    // SAFETY: zero is valid for all parts.
    let mut space: Space = unsafe { std::mem::zeroed() };
    (space.f_bsize, space.f_frsize, space.f_namemax) = (BLOCK, BLOCK, 255);
    (space.f_blocks, space.f_bfree, space.f_bavail) = (BLOCKS, BLOCKS, BLOCKS);
    (space.f_files, space.f_ffree, space.f_favail) = (BLOCKS, BLOCKS, BLOCKS);
    // SAFETY: by this function's contract.
    unsafe { target.write(space) };
    0
}

/// Extends a file to the length to be reserved. Returns an `errno`.
fn reserve(file: &File, offset: off_t, length: off_t) -> c_int {
    answer(|| {
        let lengthen = || {
            let file = file.on_disk().ok_or(io::Error::from_raw_os_error(libc::ENODEV))?;
            if offset < 0 || length <= 0 {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            let end = offset.checked_add(length).ok_or(io::Error::from_raw_os_error(libc::EFBIG))? as u64;
            if file.status()?.length < end { file.set_len(end) } else { Ok(()) }
        };
        lengthen().map_or_else(|error| error_number(&error), |()| 0)
    })
}

/// Answers `fallocate`, including the mode that reserves space without changing the length.
fn allocate(file: &File, mode: c_int, offset: off_t, length: off_t) -> c_int {
    match mode {
        0 => match reserve(file, offset, length) {
            0 => 0,
            error => fail(error),
        },
        libc::FALLOC_FL_KEEP_SIZE => 0,
        _ => fail(libc::EOPNOTSUPP),
    }
}

interpose! {
    fn statvfs(path: *const c_char, space: *mut Space) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and space.
    if let Some(_path) = unsafe { paths::on_disk(libc::AT_FDCWD, path) } => unsafe { fill(space) };

    fn statvfs64(path: *const c_char, space: *mut Space) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own path and space.
    if let Some(_path) = unsafe { paths::on_disk(libc::AT_FDCWD, path) } => unsafe { fill(space) };

    fn fstatvfs(number: c_int, space: *mut Space) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own space.
    if let Some(_file) = file(number) => unsafe { fill(space) };

    fn fstatvfs64(number: c_int, space: *mut Space) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller's own space.
    if let Some(_file) = file(number) => unsafe { fill(space) };

    fn fallocate(number: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => allocate(&file, mode, offset, length);

    fn fallocate64(number: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int, absent fail(libc::ENOSYS);
    if let Some(file) = file(number) => allocate(&file, mode, offset, length);

    fn posix_fallocate(number: c_int, offset: off_t, length: off_t) -> c_int, absent libc::ENOSYS;
    if let Some(file) = file(number) => reserve(&file, offset, length);

    fn posix_fallocate64(number: c_int, offset: off_t, length: off_t) -> c_int, absent libc::ENOSYS;
    if let Some(file) = file(number) => reserve(&file, offset, length);
}
