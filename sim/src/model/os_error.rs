//! Translates the error numbers of Linux, which models and digests use, to errors of the host.
//!
//! An [`io::Error`] interprets its number as the host does, so only the host's number gives it the right
//! [`kind`](io::Error::kind). Windows also has other texts, and a node that sends one would change the run. There,
//! an error has the host's kind and the text of Linux, but no raw number.

use std::io;

/// One error on all platforms.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{text} (os error {linux})")]
struct OsError {
    linux: i32,
    /// The number on macOS and the BSDs.
    bsd: i32,
    windows: i32,
    text: &'static str,
}

/// All errors that native nodes get by number.
const ERRORS: [OsError; 14] = [
    OsError { linux: 1, bsd: 1, windows: 5, text: "Operation not permitted" },
    OsError { linux: 2, bsd: 2, windows: 2, text: "No such file or directory" },
    OsError { linux: 5, bsd: 5, windows: 1117, text: "Input/output error" },
    OsError { linux: 9, bsd: 9, windows: 6, text: "Bad file descriptor" },
    OsError { linux: 17, bsd: 17, windows: 183, text: "File exists" },
    OsError { linux: 20, bsd: 20, windows: 267, text: "Not a directory" },
    OsError { linux: 21, bsd: 21, windows: 336, text: "Is a directory" },
    OsError { linux: 22, bsd: 22, windows: 87, text: "Invalid argument" },
    OsError { linux: 27, bsd: 27, windows: 223, text: "File too large" },
    OsError { linux: 28, bsd: 28, windows: 112, text: "No space left on device" },
    OsError { linux: 30, bsd: 30, windows: 19, text: "Read-only file system" },
    OsError { linux: 39, bsd: 66, windows: 145, text: "Directory not empty" },
    OsError { linux: 89, bsd: 39, windows: 10039, text: "Destination address required" },
    OsError { linux: 90, bsd: 40, windows: 10040, text: "Message too long" },
];

const IS_BSD: bool = cfg!(all(unix, not(any(target_os = "linux", target_os = "android"))));

/// Returns the host's error for an error number of Linux.
#[cold]
pub(crate) fn from_linux(number: i32) -> io::Error {
    match ERRORS.iter().find(|error| error.linux == number) {
        Some(error) if cfg!(windows) => {
            io::Error::new(io::Error::from_raw_os_error(error.windows).kind(), *error)
        }
        Some(error) if IS_BSD => io::Error::from_raw_os_error(error.bsd),
        _ => io::Error::from_raw_os_error(number),
    }
}

/// Returns the number that an error of [`from_linux`] has on Linux.
pub(crate) fn to_linux(error: &io::Error) -> Option<i32> {
    if cfg!(windows) {
        return error.get_ref()?.downcast_ref::<OsError>().map(|error| error.linux);
    }
    let number = error.raw_os_error()?;
    Some(ERRORS.iter().find(|error| IS_BSD && error.bsd == number).map_or(number, |error| error.linux))
}
