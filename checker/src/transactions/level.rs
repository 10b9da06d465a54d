//! Isolation levels and the anomalies that each forbids.

use super::anomaly::{Beyond, Phenomenon};
use std::fmt::{Display, Formatter};
use std::str::FromStr;

/// An isolation level. Each forbids some anomalies; see [`Level::forbids`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// PL-2 of Adya 1999, §3.2.3.
    ReadCommitted,
    /// Snapshot isolation: PL-SI of Adya 1999, §4.3; the equivalent cycles are those of Cerone & Gotsman
    /// 2018.
    SnapshotIsolation,
    /// Snapshot isolation in which a snapshot has the earlier commits of the same client.
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation in which a snapshot has all commits that returned before its transaction was
    /// called.
    StrongSnapshotIsolation,
    /// PL-3 of Adya 1999, §3.2.4.
    Serializable,
    /// Serializability in an order that respects the order of each client's transactions.
    StrongSessionSerializable,
    /// Serializability in an order that respects real time (Papadimitriou 1979; Herlihy & Wing 1990).
    StrictSerializable,
}

/// The cycles that a level forbids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cycles {
    /// Cycles without an anti-dependency.
    OfDependencies,
    /// Also cycles in which no two anti-dependencies are adjacent.
    WithoutAdjacentAntiDependencies,
    /// All cycles.
    Any,
}

impl Level {
    /// All levels, the weakest first.
    pub const ALL: [Level; 7] = [
        Level::ReadCommitted,
        Level::SnapshotIsolation,
        Level::StrongSessionSnapshotIsolation,
        Level::StrongSnapshotIsolation,
        Level::Serializable,
        Level::StrongSessionSerializable,
        Level::StrictSerializable,
    ];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Level::ReadCommitted => "read-committed",
            Level::SnapshotIsolation => "snapshot-isolation",
            Level::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Level::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Level::Serializable => "serializable",
            Level::StrongSessionSerializable => "strong-session-serializable",
            Level::StrictSerializable => "strict-serializable",
        }
    }

    /// Returns the levels that imply this one, the one with the least additional order first.
    pub(super) fn stronger(self) -> &'static [Level] {
        match self {
            Level::ReadCommitted | Level::StrictSerializable => &[],
            Level::SnapshotIsolation => {
                &[Level::StrongSessionSnapshotIsolation, Level::StrongSnapshotIsolation, Level::Serializable]
            }
            Level::StrongSessionSnapshotIsolation => {
                &[Level::StrongSnapshotIsolation, Level::StrongSessionSerializable]
            }
            Level::StrongSnapshotIsolation => &[Level::StrictSerializable],
            Level::Serializable => &[Level::StrongSessionSerializable, Level::StrictSerializable],
            Level::StrongSessionSerializable => &[Level::StrictSerializable],
        }
    }

    /// Returns the levels that this one implies and that need a search, the strongest first.
    pub(super) fn weaker(self) -> impl Iterator<Item = Level> {
        let is_implied =
            move |level: &Level| level.cycles() <= self.cycles() && level.beyond() <= self.beyond();
        Level::ALL
            .into_iter()
            .rev()
            .filter(is_implied)
            .filter(move |it| ![self, Level::ReadCommitted].contains(it))
    }

    pub(super) fn cycles(self) -> Cycles {
        match self {
            Level::ReadCommitted => Cycles::OfDependencies,
            Level::SnapshotIsolation
            | Level::StrongSessionSnapshotIsolation
            | Level::StrongSnapshotIsolation => Cycles::WithoutAdjacentAntiDependencies,
            Level::Serializable | Level::StrongSessionSerializable | Level::StrictSerializable => Cycles::Any,
        }
    }

    /// Returns the extra ordering that the level respects: none, that of sessions, or real time.
    pub(super) fn beyond(self) -> Beyond {
        match self {
            Level::ReadCommitted | Level::SnapshotIsolation | Level::Serializable => Beyond::Nothing,
            Level::StrongSessionSnapshotIsolation | Level::StrongSessionSerializable => Beyond::Process,
            Level::StrongSnapshotIsolation | Level::StrictSerializable => Beyond::RealTime,
        }
    }

    /// Returns whether the level forbids an anomaly.
    ///
    /// | | read committed | snapshot isolation | serializable |
    /// |---|---|---|---|
    /// | garbage read, duplicate elements, incompatible order, internal, dirty update | forbids | forbids | forbids |
    /// | G0, G1a, G1b, G1c | forbids | forbids | forbids |
    /// | non-repeatable read, G-single, lost update, G-nonadjacent, long fork | | forbids | forbids |
    /// | G2-item, write skew | | | forbids |
    ///
    /// The variants with `-process` are forbidden by the strong-session levels and those of real time, the
    /// variants with `-realtime` by strong snapshot isolation and strict serializability.
    pub fn forbids(self, phenomenon: Phenomenon, beyond: Beyond) -> bool {
        let from = match phenomenon {
            Phenomenon::NonRepeatableRead
            | Phenomenon::GSingle
            | Phenomenon::LostUpdate
            | Phenomenon::GNonadjacent
            | Phenomenon::LongFork => Cycles::WithoutAdjacentAntiDependencies,
            Phenomenon::G2Item | Phenomenon::WriteSkew => Cycles::Any,
            _ => Cycles::OfDependencies,
        };
        self.cycles() >= from && self.beyond() >= beyond
    }
}

impl Display for Level {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Level::ALL.into_iter().find(|level| level.name() == name).ok_or_else(|| {
            let known = Level::ALL.map(Level::name).join(", ");
            format!("there is no isolation level {name:?}; the levels are {known}")
        })
    }
}
