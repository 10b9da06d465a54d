//! Translates between the error numbers of Linux, which models and digests use, and those of the host.
//!
//! An [`io::Error`] interprets its number as the host does, so only the host's number gives it the right
//! [`kind`](io::Error::kind).

use std::io;

/// The numbers of one error.
struct Numbers {
    linux: i32,
    /// The number on macOS and the BSDs.
    bsd: i32,
    windows: i32,
}

/// All errors that native nodes get by number.
const ERRORS: [Numbers; 14] = [
    Numbers { linux: 1, bsd: 1, windows: 5 }, // EPERM, ERROR_ACCESS_DENIED
    Numbers { linux: 2, bsd: 2, windows: 2 }, // ENOENT, ERROR_FILE_NOT_FOUND
    Numbers { linux: 5, bsd: 5, windows: 1117 }, // EIO, ERROR_IO_DEVICE
    Numbers { linux: 9, bsd: 9, windows: 6 }, // EBADF, ERROR_INVALID_HANDLE
    Numbers { linux: 17, bsd: 17, windows: 183 }, // EEXIST, ERROR_ALREADY_EXISTS
    Numbers { linux: 20, bsd: 20, windows: 267 }, // ENOTDIR, ERROR_DIRECTORY
    Numbers { linux: 21, bsd: 21, windows: 336 }, // EISDIR, ERROR_DIRECTORY_NOT_SUPPORTED
    Numbers { linux: 22, bsd: 22, windows: 87 }, // EINVAL, ERROR_INVALID_PARAMETER
    Numbers { linux: 27, bsd: 27, windows: 223 }, // EFBIG, ERROR_FILE_TOO_LARGE
    Numbers { linux: 28, bsd: 28, windows: 112 }, // ENOSPC, ERROR_DISK_FULL
    Numbers { linux: 30, bsd: 30, windows: 19 }, // EROFS, ERROR_WRITE_PROTECT
    Numbers { linux: 39, bsd: 66, windows: 145 }, // ENOTEMPTY, ERROR_DIR_NOT_EMPTY
    Numbers { linux: 89, bsd: 39, windows: 10039 }, // EDESTADDRREQ, WSAEDESTADDRREQ
    Numbers { linux: 90, bsd: 40, windows: 10040 }, // EMSGSIZE, WSAEMSGSIZE
];

const IS_LINUX: bool = cfg!(any(target_os = "linux", target_os = "android"));

impl Numbers {
    fn host(&self) -> i32 {
        if cfg!(windows) { self.windows } else { self.bsd }
    }
}

/// Returns the host's error for an error number of Linux.
#[cold]
pub(crate) fn from_linux(number: i32) -> io::Error {
    let translated = ERRORS.iter().find(|error| !IS_LINUX && error.linux == number);
    io::Error::from_raw_os_error(translated.map_or(number, Numbers::host))
}

/// Returns the number that an error of [`from_linux`] has on Linux.
pub(crate) fn to_linux(error: &io::Error) -> Option<i32> {
    let number = error.raw_os_error()?;
    let translated = ERRORS.iter().find(|error| !IS_LINUX && error.host() == number);
    Some(translated.map_or(number, |error| error.linux))
}
