//! The kinds of faults.

use serde::{Deserialize, Serialize};

use crate::support::streams::WeatherFault;

/// A kind of fault. Story files write them as `power-losses`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Kind {
    /// Loss, duplication, reordering and delay of messages.
    Links,
    /// Partitions of the network.
    Partitions,
    /// Crashes of servers.
    Crashes,
    /// Power losses of servers.
    PowerLosses,
    /// Pauses of servers.
    Pauses,
    /// Wrong clocks.
    Clocks,
    /// The next four kinds together.
    Disks,
    /// Failed fsyncs.
    SyncErrors,
    /// Failed reads of a disk.
    ReadErrors,
    /// Failed writes to a disk.
    WriteErrors,
    /// A disk does not answer, for a moment or for seconds.
    Stalls,
    /// Crashes right after an fsync and right before a reply.
    CrashPoints,
    /// A server crashes, and restarts with a flipped bit in one of its files.
    BitRot,
    /// A server crashes, and restarts without the end of one of its files.
    Truncations,
    /// A server loses its power, and restarts with an empty disk.
    Wipes,
    /// The disk of a server has no room for a while.
    FullDisks,
    /// The TCP connections of a server are reset.
    Resets,
    /// A server gets SIGTERM, and restarts after it has ended.
    Restarts,
    /// The links and the disk of a server are slow for a while.
    SlowNodes,
    /// Pauses of clients.
    ClientPauses,
    /// One server after the other restarts gracefully, with [another program](crate::Stage::on_upgrade).
    Upgrades,
    /// The story's [own commands](crate::Stage::add_command), such as a change of membership.
    Commands,
}

impl Kind {
    /// The faults of [`Kind::Disks`].
    pub(super) const OF_DISKS: [Kind; 4] =
        [Kind::SyncErrors, Kind::ReadErrors, Kind::WriteErrors, Kind::Stalls];

    /// The kinds that recur in a rhythm of their own, in the seeds without episodes.
    pub(super) const RHYTHMIC: [Kind; 5] =
        [Kind::Partitions, Kind::Crashes, Kind::PowerLosses, Kind::Pauses, Kind::Clocks];

    /// The kinds that only episodes have.
    pub(super) const EPISODIC: [Kind; 10] = [
        Kind::BitRot,
        Kind::Truncations,
        Kind::Wipes,
        Kind::FullDisks,
        Kind::Resets,
        Kind::Restarts,
        Kind::SlowNodes,
        Kind::ClientPauses,
        Kind::Upgrades,
        Kind::Commands,
    ];

    /// Returns whether a [`Strike`](super::Strike) can be of this kind. The others are rates, or stand for several kinds.
    pub fn can_strike(self) -> bool {
        self.fault().is_some()
    }

    /// Returns whether it takes a server out, and so counts towards [`max_down`](super::Weather::max_down).
    pub(super) fn is_outage(self) -> bool {
        use Kind::*;
        self.destroys_data()
            || matches!(self, SyncErrors | ReadErrors | WriteErrors)
            || matches!(self, Crashes | PowerLosses | Pauses | FullDisks | Restarts | Upgrades)
    }

    /// Returns whether it destroys data that was synced.
    pub(super) fn destroys_data(self) -> bool {
        matches!(self, Kind::BitRot | Kind::Truncations | Kind::Wipes)
    }

    /// Returns the fault that `shrink` counts for a strike.
    pub(super) fn fault(self) -> Option<WeatherFault> {
        Some(match self {
            Kind::Links | Kind::Disks | Kind::CrashPoints => return None,
            Kind::Partitions => WeatherFault::Partition,
            Kind::Crashes => WeatherFault::Crash,
            Kind::PowerLosses => WeatherFault::PowerLoss,
            Kind::Pauses => WeatherFault::Pause,
            Kind::Clocks => WeatherFault::WrongClock,
            Kind::SyncErrors | Kind::ReadErrors | Kind::WriteErrors => WeatherFault::FailingDisk,
            Kind::Stalls => WeatherFault::Stall,
            Kind::BitRot => WeatherFault::BitRot,
            Kind::Truncations => WeatherFault::Truncation,
            Kind::Wipes => WeatherFault::Wipe,
            Kind::FullDisks => WeatherFault::FullDisk,
            Kind::Resets => WeatherFault::Reset,
            Kind::Restarts => WeatherFault::Restart,
            Kind::SlowNodes => WeatherFault::SlowNode,
            Kind::ClientPauses => WeatherFault::ClientPause,
            Kind::Upgrades => WeatherFault::Upgrade,
            Kind::Commands => WeatherFault::Command,
        })
    }
}
