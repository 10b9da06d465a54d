//! The errors of a disk. They have the host's error numbers, so that code under test can match on `kind()`
//! or, except on Windows, on `raw_os_error()`, as with a real disk.

use std::io;

use crate::model::os_error;

/// The `errno` values that a disk returns, as Linux numbers them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub(crate) enum Errno {
    /// EPERM
    NotPermitted = 1,
    /// ENOENT
    NoEntry = 2,
    /// EIO
    Io = 5,
    /// EBADF: the handle's process has ended, or the file was not opened for this operation.
    BadHandle = 9,
    /// EEXIST
    Exists = 17,
    /// ENOTDIR
    NotDir = 20,
    /// EISDIR
    IsDir = 21,
    /// EINVAL
    Invalid = 22,
    /// EFBIG: beyond the maximum length of a file.
    TooBig = 27,
    /// ENOSPC
    NoSpace = 28,
    /// EROFS
    ReadOnly = 30,
    /// ENOTEMPTY
    NotEmpty = 39,
}

impl From<Errno> for io::Error {
    fn from(errno: Errno) -> io::Error {
        os_error::from_linux(errno as i32)
    }
}
