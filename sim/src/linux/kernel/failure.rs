//! The ways in which a system call does not succeed.

use std::ffi::c_int;
use std::io;

/// The result of a system call, or of a part of one.
pub(crate) type Result<T = i64> = std::result::Result<T, Failure>;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// An error, as Linux would return it.
    Errno(c_int),
    /// A signal has interrupted the call before it had an effect. It starts again if the handler asks for that.
    Restart,
    /// The call needs a feature that is not simulated, and Linux can lack. See [`absent`].
    Absent { feature: Box<str>, errno: c_int },
    /// The call is not simulated, and no error would be true. The text names it, and what to do instead.
    Refused(Box<str>),
    /// The call is on the short list of those that Linux makes itself, such as those for memory.
    Native,
}

/// Fails with an error number.
pub(crate) fn errno<T>(number: c_int) -> Result<T> {
    Err(Failure::Errno(number))
}

/// Fails as a Linux without a feature does, such as "fcntl with F_SETLEASE". The program gets the error, and the run lists
/// the feature. For a strict executable the run ends.
pub(crate) fn absent<T>(feature: impl Into<Box<str>>, errno: c_int) -> Result<T> {
    Err(Failure::Absent { feature: feature.into(), errno })
}

/// Refuses a call. The run ends with a finding that has this text.
pub(crate) fn refuse<T>(what: impl Into<Box<str>>) -> Result<T> {
    Err(Failure::Refused(what.into()))
}

/// Fails with an error number unless a condition holds.
pub(crate) fn ensure(holds: bool, number: c_int) -> Result<()> {
    if holds { Ok(()) } else { errno(number) }
}

/// Reports flags outside `known` as unsupported. The error is `EINVAL`, as on a Linux version that
/// predates those flags.
pub(crate) fn known_flags(call: &str, flags: c_int, known: c_int) -> Result<()> {
    match flags & !known {
        0 => Ok(()),
        unknown => absent(format!("{call} with the flags {unknown:#x}"), libc::EINVAL),
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Errno(number_of(&error))
    }
}

/// Returns the number of an error. Errors of the simulated network have only a kind.
pub(crate) fn number_of(error: &io::Error) -> c_int {
    use io::ErrorKind as Kind;
    error.raw_os_error().unwrap_or(match error.kind() {
        Kind::WouldBlock => libc::EAGAIN,
        Kind::ConnectionRefused => libc::ECONNREFUSED,
        Kind::ConnectionReset => libc::ECONNRESET,
        Kind::TimedOut => libc::ETIMEDOUT,
        Kind::HostUnreachable => libc::EHOSTUNREACH,
        Kind::AddrInUse => libc::EADDRINUSE,
        Kind::AddrNotAvailable => libc::EADDRNOTAVAIL,
        Kind::NotConnected => libc::ENOTCONN,
        Kind::BrokenPipe => libc::EPIPE,
        Kind::InvalidInput => libc::EINVAL,
        Kind::PermissionDenied => libc::EACCES,
        _ => libc::EIO,
    })
}
