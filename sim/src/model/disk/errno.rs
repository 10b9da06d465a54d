//! The errors of a disk. They are real `errno` values, so that code under test can match on `kind()` or on
//! `raw_os_error()`, as with a real disk.

use std::io;

/// The `errno` values that a disk returns.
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
    /// ENOTEMPTY, the one value on which Linux and the BSD family differ.
    #[cfg(not(any(target_os = "macos", target_os = "ios", target_os = "freebsd")))]
    NotEmpty = 39,
    /// ENOTEMPTY
    #[cfg(any(target_os = "macos", target_os = "ios", target_os = "freebsd"))]
    NotEmpty = 66,
}

impl From<Errno> for io::Error {
    fn from(errno: Errno) -> io::Error {
        io::Error::from_raw_os_error(errno as i32)
    }
}
