//! Devices, and the standard streams.

use crate::engine::with_world;
use crate::guard::output::{self, Standard};
use crate::linux::kernel::failure::{Result, errno};
use crate::linux::kernel::identity::random_bytes;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Device {
    Null,
    /// The default standard input. It behaves like `/dev/null`, but the world records that a
    /// program has tried to read it.
    EmptyInput,
    Zero,
    Full,
    Random,
    Urandom,
    Output,
    Errors,
    /// A file of a process that has ended, whose descriptor the test may still have.
    Closed,
}

impl Device {
    /// Those that `/dev` has.
    pub(super) const NAMED: [(&str, Device); 6] = [
        ("null", Device::Null),
        ("zero", Device::Zero),
        ("full", Device::Full),
        ("random", Device::Random),
        ("urandom", Device::Urandom),
        ("hwrng", Device::Random),
    ];

    pub(in crate::linux::kernel) fn name(self) -> Option<&'static str> {
        let seen = if self == Device::EmptyInput { Device::Null } else { self };
        Device::NAMED.into_iter().find(|(_, device)| *device == seen).map(|(name, _)| name)
    }

    pub(super) fn number(self) -> libc::dev_t {
        let minor = match self {
            Device::Null | Device::EmptyInput => 3,
            Device::Zero => 5,
            Device::Full => 7,
            Device::Random => 8,
            _ => 9,
        };
        libc::makedev(1, minor)
    }

    pub(in crate::linux::kernel) fn read(self, limit: usize) -> Result<Vec<u8>> {
        match self {
            Device::Null | Device::Output | Device::Errors => Ok(Vec::new()),
            Device::EmptyInput => {
                with_world(|world| world.executables.has_read_empty_stdin = true);
                Ok(Vec::new())
            }
            Device::Zero | Device::Full => Ok(vec![0; limit]),
            Device::Random | Device::Urandom => Ok(random_bytes(limit)),
            Device::Closed => errno(libc::EBADF),
        }
    }

    pub(in crate::linux::kernel) fn write(self, bytes: &[u8]) -> Result<usize> {
        match self {
            Device::Null | Device::EmptyInput | Device::Zero | Device::Random | Device::Urandom => {
                Ok(bytes.len())
            }
            Device::Full => errno(libc::ENOSPC),
            Device::Output | Device::Errors => {
                output::write(
                    if self == Device::Output { Standard::Output } else { Standard::Errors },
                    bytes,
                );
                Ok(bytes.len())
            }
            Device::Closed => errno(libc::EBADF),
        }
    }
}
