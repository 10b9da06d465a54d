//! All isolation levels: those of [`Level`], and two more.

use super::level::Level;
use std::fmt::{Display, Formatter};
use std::str::FromStr;

/// An isolation level that [`check_from`](super::check_from) decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// PL-1 of Adya 1999, §3.2.1: the writes of committed transactions have one order. A read may see any
    /// write, also one that aborts later; but no value that was not written, and no append twice.
    ReadUncommitted,
    /// PL-2.99 of Adya 1999, §3.2.4. It differs from serializability in reads by predicates only, which these
    /// histories do not have. Databases that give this name to snapshot isolation violate it.
    RepeatableRead,
    /// Any other level.
    Level(Level),
}

impl Isolation {
    /// Returns all levels.
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::ReadUncommitted, Self::RepeatableRead].into_iter().chain(Level::ALL.map(Self::Level))
    }

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::RepeatableRead => "repeatable-read",
            Self::Level(level) => level.name(),
        }
    }
}

impl From<Level> for Isolation {
    fn from(level: Level) -> Self {
        Self::Level(level)
    }
}

impl Display for Isolation {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Isolation {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Self::all().find(|level| level.name() == name).ok_or_else(|| {
            let known = Self::all().map(Self::name).collect::<Vec<_>>().join(", ");
            format!("there is no isolation level {name:?}; the levels are {known}")
        })
    }
}
