//! The status of a file, as libc returns it.

use std::ffi::{c_int, c_void};
use std::io;

use super::result;
use crate::engine::with_world;
use crate::process::linked::disk::Status;

/// The unit of `st_blocks`.
const SECTOR: u64 = 512;

/// The preferred block size for I/O. Its type in libc depends on the processor, but a `u16` fits all.
const BLOCK: u16 = 4096;

/// The timestamp of all files: the start of the world. Simulated disks store no times.
fn time() -> u64 {
    with_world(|world| world.epoch.as_secs())
}

fn mode(status: Status) -> u32 {
    if status.is_dir { libc::S_IFDIR | 0o755 } else { libc::S_IFREG | 0o644 }
}

/// Writes a status for `stat`, or returns the error as libc does.
///
/// # Safety
/// `target` must be valid for writes.
pub(super) unsafe fn fill(status: io::Result<Status>, target: *mut libc::stat) -> c_int {
    result(status.map(|status| {
        // SAFETY: zero is valid for all parts.
        let mut filled: libc::stat = unsafe { std::mem::zeroed() };
        filled.st_dev = 1;
        filled.st_ino = status.number + 1;
        filled.st_nlink = 1;
        filled.st_mode = mode(status);
        filled.st_size = status.length as i64;
        filled.st_blksize = BLOCK.into();
        filled.st_blocks = status.length.div_ceil(SECTOR) as i64;
        (filled.st_atime, filled.st_mtime, filled.st_ctime) = (time() as i64, time() as i64, time() as i64);
        // SAFETY: by this function's contract.
        unsafe { target.write(filled) };
        0
    })) as c_int
}

/// Writes a status for `statx`, or returns the error as libc does.
///
/// # Safety
/// `target` must be null or valid for writes of a `statx`.
pub(super) unsafe fn fill_extended(status: io::Result<Status>, target: *mut c_void) -> c_int {
    if target.is_null() {
        // Programs probe for the call in this way.
        return crate::guard::interpose::fail(libc::EFAULT);
    }
    result(status.map(|status| {
        // SAFETY: zero is valid for all parts.
        let mut filled: libc::statx = unsafe { std::mem::zeroed() };
        filled.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
        filled.stx_blksize = BLOCK.into();
        filled.stx_nlink = 1;
        filled.stx_mode = mode(status) as u16;
        filled.stx_ino = status.number + 1;
        filled.stx_size = status.length;
        filled.stx_blocks = status.length.div_ceil(SECTOR);
        filled.stx_dev_minor = 1;
        for at in [&mut filled.stx_atime, &mut filled.stx_btime, &mut filled.stx_ctime, &mut filled.stx_mtime]
        {
            at.tv_sec = time() as i64;
        }
        // SAFETY: by this function's contract.
        unsafe { target.cast::<libc::statx>().write(filled) };
        0
    })) as c_int
}
