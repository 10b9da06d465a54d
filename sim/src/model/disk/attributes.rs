//! What a disk stores about an inode for the kernel. It survives a power loss with the inode.

use std::time::Duration;

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// A time of the wall clock, which may be before 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct Timestamp {
    pub(crate) seconds: i64,
    pub(crate) nanos: u32,
}

impl Timestamp {
    pub(crate) fn from_nanos(nanos: i128) -> Timestamp {
        Timestamp {
            seconds: nanos.div_euclid(NANOS_PER_SECOND) as i64,
            nanos: nanos.rem_euclid(NANOS_PER_SECOND) as u32,
        }
    }

    pub(crate) fn as_nanos(self) -> i128 {
        i128::from(self.seconds) * NANOS_PER_SECOND + i128::from(self.nanos)
    }
}

impl From<Duration> for Timestamp {
    fn from(since_1970: Duration) -> Timestamp {
        Timestamp::from_nanos(since_1970.as_nanos().cast_signed())
    }
}

/// The file system on which programs see an inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Volume {
    #[default]
    Root,
    /// The working directory of an executable.
    Data,
    /// A tmpfs: a power loss empties its directories.
    Memory,
}

/// The attributes of an inode. One that was created without the kernel has the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Attributes {
    pub(crate) mode: Option<u32>,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    /// Whether a program has created it or set its owner. Otherwise every user has the rights of its owner.
    pub(crate) is_owned: bool,
    pub(crate) accessed: Option<Timestamp>,
    pub(crate) modified: Option<Timestamp>,
    pub(crate) changed: Option<Timestamp>,
    pub(crate) created: Option<Timestamp>,
    /// Whether no sync has followed its creation, through any fd.
    pub(crate) is_new: bool,
    pub(crate) volume: Volume,
    /// The inode number that it had in the lower layer, and keeps.
    pub(crate) lower_ino: Option<u64>,
    /// Whether its content is still in the lower layer only.
    pub(crate) is_metacopy: bool,
    /// Whether it was opened with `O_TMPFILE`, and may get its first name.
    pub(crate) is_linkable: bool,
    /// The seals of a memfd.
    pub(crate) seals: Option<i32>,
}
