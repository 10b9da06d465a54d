//! The table of faults. A new kind needs a variant and a row here, and its effect in
//! `weather/inject/effects.rs`. Episodes, sequences, `shrink` and reports take the rest from its row.

use serde::{Deserialize, Serialize};
use stormglass_sim::CrashPoint;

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
    /// Crashes right after an fsync and right before a reply; for executables also before any change of the disk.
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
    /// The messages from one server to another arrive late, all at once. The other direction works.
    Delays,
    /// One thread of a process or an executable waits before it changes the disk or after it prints a
    /// line, while the others run.
    Holds,
}

/// What a strike does to its server.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Impact {
    /// The fault has no duration.
    Instant,
    /// The server keeps working.
    Mild,
    /// The server counts as down. This also applies to `Restart` and `DataLoss`.
    Outage,
    /// The server stops, and starts again with the same program and its synced data.
    Restart,
    /// The server starts again without some of its synced data.
    DataLoss,
}

/// How a fault kind is scheduled in a run without episodes.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Occurs {
    /// The fault occurs with some probability, and is never scheduled as a `Strike`.
    Rate,
    /// Each disk operation has some probability of getting the fault.
    DiskRate,
    /// The fault recurs periodically, independently of other kinds.
    Rhythm,
    /// The fault occurs only in episodes, so enabling it forces the plan to use episodes.
    Episode,
}

/// The names of a fault that `shrink` can remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FaultName {
    /// The name of the fault's random streams. Saved findings contain this name, so it must not
    /// change.
    pub(crate) stream: &'static str,
    /// The name in messages and reports.
    pub(crate) noun: &'static str,
}

struct Row {
    kind: Kind,
    name: FaultName,
    impact: Impact,
    occurs: Occurs,
}

const fn row(kind: Kind, stream: &'static str, noun: &'static str, impact: Impact, occurs: Occurs) -> Row {
    Row { kind, name: FaultName { stream, noun }, impact, occurs }
}

const fn rate(kind: Kind) -> Row {
    row(kind, "", "fault", Impact::Mild, Occurs::Rate)
}

/// The rows are in the order of the variants.
const TABLE: &[Row] = {
    use {Impact::*, Kind::*, Occurs::*};
    &[
        rate(Links),
        row(Partitions, "partitions", "partition", Mild, Rhythm),
        row(Crashes, "crashes", "crash", Restart, Rhythm),
        row(PowerLosses, "power", "power loss", Restart, Rhythm),
        row(Pauses, "pauses", "pause", Outage, Rhythm),
        row(Clocks, "clocks", "wrong clock", Mild, Rhythm),
        rate(Disks),
        row(SyncErrors, "failing-disks", "failing disk", Outage, DiskRate),
        row(ReadErrors, "failing-disks", "failing disk", Outage, DiskRate),
        row(WriteErrors, "failing-disks", "failing disk", Outage, DiskRate),
        row(Stalls, "stalls", "stalled disk", Mild, DiskRate),
        rate(CrashPoints),
        row(BitRot, "bit-rot", "flipped bit", DataLoss, Episode),
        row(Truncations, "truncations", "truncated file", DataLoss, Episode),
        row(Wipes, "wipes", "wiped disk", DataLoss, Episode),
        row(FullDisks, "full-disks", "full disk", Outage, Episode),
        row(Resets, "resets", "connection reset", Instant, Episode),
        row(Restarts, "restarts", "graceful restart", Restart, Episode),
        row(SlowNodes, "slow-nodes", "slow node", Mild, Episode),
        row(ClientPauses, "client-pauses", "paused client", Mild, Episode),
        row(Upgrades, "upgrades", "upgrade", Outage, Episode),
        row(Commands, "commands", "command", Instant, Episode),
        row(Delays, "delays", "delayed link", Mild, Episode),
        row(Holds, "holds", "held thread", Mild, Episode),
    ]
};

const _: () = {
    let mut index = 0;
    while index < TABLE.len() {
        assert!(TABLE[index].kind as usize == index);
        index += 1;
    }
};

impl Kind {
    fn row(self) -> &'static Row {
        &TABLE[self as usize]
    }

    /// Returns all kinds.
    pub fn all() -> impl Iterator<Item = Kind> {
        TABLE.iter().map(|row| row.kind)
    }

    pub(crate) fn that(occurs: Occurs) -> impl Iterator<Item = Kind> {
        TABLE.iter().filter(move |row| row.occurs == occurs).map(|row| row.kind)
    }

    /// Returns whether a [`Strike`](crate::weather::Strike) can be of this kind. The others are rates, or stand for several kinds.
    pub fn can_strike(self) -> bool {
        self.row().occurs != Occurs::Rate
    }

    /// Returns whether a strike of this kind has no duration.
    pub fn is_instant(self) -> bool {
        self.row().impact == Impact::Instant
    }

    /// Returns whether this fault makes a server unavailable, and so counts towards `max_down`.
    pub(crate) fn is_outage(self) -> bool {
        self.row().impact >= Impact::Outage
    }

    /// Returns whether this fault stops a server, which later restarts with its synced data.
    pub(crate) fn restarts(self) -> bool {
        self.row().impact == Impact::Restart
    }

    /// Returns whether this fault destroys synced data.
    pub(crate) fn destroys_data(self) -> bool {
        self.row().impact == Impact::DataLoss
    }

    /// Returns the names of a kind that can strike.
    pub(crate) fn name(self) -> FaultName {
        self.row().name
    }
}

impl FaultName {
    pub(crate) fn all() -> impl Iterator<Item = FaultName> {
        let points = [CrashPoint::Synced, CrashPoint::Replying].map(FaultName::from);
        Kind::all().filter(|kind| kind.can_strike()).map(Kind::name).chain(points)
    }
}

impl From<CrashPoint> for FaultName {
    fn from(point: CrashPoint) -> FaultName {
        match point {
            CrashPoint::Synced => FaultName { stream: "ambush/synced", noun: "crash right after an fsync" },
            CrashPoint::Replying => {
                FaultName { stream: "ambush/replying", noun: "crash right before a reply" }
            }
        }
    }
}
