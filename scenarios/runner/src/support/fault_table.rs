//! Defines the fault kinds and their properties. To add a kind, add a `Kind` variant and a `TABLE` row here, and
//! implement its effect in `faults/inject/effects.rs` and `faults/active.rs`. Fault planning, shrinking and reports
//! read everything else from the row. Used throughout the harness.

use serde::{Deserialize, Serialize};
use stormglass_sim::CrashPoint;

/// A kind of fault. Story files write the names in kebab case, such as `power-losses`.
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
    /// Shorthand for `SyncErrors`, `ReadErrors`, `WriteErrors` and `Stalls` together.
    Disks,
    /// Failed fsyncs.
    SyncErrors,
    /// Failed reads of a disk.
    ReadErrors,
    /// Failed writes to a disk.
    WriteErrors,
    /// A disk does not answer, for a moment or for seconds.
    Stalls,
    /// A server crashes right after an fsync or right before a reply. An executable may also crash
    /// before any change to its disk.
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
    /// The test's [actions](crate::cluster::Cluster::action) and [commands](crate::Stage::add_command), such as a
    /// compaction.
    Commands,
    /// Messages from one server to another are held back and then delivered all at once. The
    /// opposite direction is unaffected.
    Delays,
    /// One thread of a linked process or an executable is paused just before it changes the disk or
    /// just after it prints a line, while the other threads keep running.
    Holds,
    /// A host name moves to another server, as in a managed database. Only story files have such names.
    Failovers,
    /// Servers [leave and join](crate::cluster::Cluster::membership) their cluster.
    Membership,
}

/// How a fault affects the server that it hits, from the least to the most severe.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Impact {
    /// The fault has no duration.
    Instant,
    /// The server keeps working.
    Mild,
    /// The server counts as down, as it does for the more severe impacts below.
    Outage,
    /// The server stops, and starts again with the same program and its synced data.
    Restart,
    /// The server starts again without some of its synced data.
    DataLoss,
}

/// How a fault kind is scheduled in a plan without *episodes*, which are groups of related faults.
#[derive(Clone, Copy, PartialEq)]
pub enum Occurs {
    /// The fault occurs with some probability, and is never scheduled as a single fault with a time and a target.
    Rate,
    /// Each disk operation has some probability of getting the fault.
    DiskRate,
    /// The fault recurs periodically, independently of other kinds.
    Periodic,
    /// The fault occurs only as part of an episode, so enabling it forces the plan to use episodes.
    Episode,
}

/// The stream name and the display name of a fault kind whose occurrences `shrink` can remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultName {
    /// The name of the fault's random streams. Saved findings contain it, so it must not change.
    pub(crate) stream: &'static str,
    /// The name in messages and reports.
    pub noun: &'static str,
}

struct FaultRow {
    kind: Kind,
    name: FaultName,
    impact: Impact,
    occurs: Occurs,
}

const fn row(
    kind: Kind,
    stream: &'static str,
    noun: &'static str,
    impact: Impact,
    occurs: Occurs,
) -> FaultRow {
    FaultRow { kind, name: FaultName { stream, noun }, impact, occurs }
}

const fn rate(kind: Kind) -> FaultRow {
    row(kind, "", "fault", Impact::Mild, Occurs::Rate)
}

/// The properties of each fault kind. The rows must be in the same order as the variants of `Kind`.
const TABLE: &[FaultRow] = {
    use {Impact::*, Kind::*, Occurs::*};
    &[
        rate(Links),
        row(Partitions, "partitions", "partition", Mild, Periodic),
        row(Crashes, "crashes", "crash", Restart, Periodic),
        row(PowerLosses, "power", "power loss", Restart, Periodic),
        row(Pauses, "pauses", "pause", Outage, Periodic),
        row(Clocks, "clocks", "wrong clock", Mild, Periodic),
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
        row(Failovers, "failovers", "failover", Instant, Episode),
        row(Membership, "membership", "membership change", Instant, Episode),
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
    fn row(self) -> &'static FaultRow {
        &TABLE[self as usize]
    }

    /// Returns all kinds.
    pub fn all() -> impl Iterator<Item = Kind> {
        TABLE.iter().map(|row| row.kind)
    }

    pub(crate) fn that(occurs: Occurs) -> impl Iterator<Item = Kind> {
        TABLE.iter().filter(move |row| row.occurs == occurs).map(|row| row.kind)
    }

    /// Returns whether this kind can be injected as a single fault, a [`Strike`](crate::weather::Strike). The other
    /// kinds set a probability or stand for a group of faults.
    pub fn can_strike(self) -> bool {
        self.row().occurs != Occurs::Rate
    }

    /// Returns whether a fault of this kind is instantaneous, so that it has no duration.
    pub fn is_instant(self) -> bool {
        self.row().impact == Impact::Instant
    }

    /// Returns whether this fault makes a server unavailable, and so counts towards `max_down`.
    pub(crate) fn is_outage(self) -> bool {
        self.row().impact >= Impact::Outage
    }

    /// Returns whether this fault stops a server, which later restarts with its synced data.
    #[doc(hidden)]
    pub fn restarts(self) -> bool {
        self.row().impact == Impact::Restart
    }

    /// Returns whether this fault makes operations of a disk return errors.
    #[doc(hidden)]
    pub fn fails_disk(self) -> bool {
        matches!(self, Kind::SyncErrors | Kind::ReadErrors | Kind::WriteErrors | Kind::FullDisks)
    }

    /// Returns the kind as story files write it.
    #[doc(hidden)]
    pub fn written(self) -> String {
        serde_json::json!(self).as_str().unwrap_or_default().to_owned()
    }

    pub(crate) fn destroys_data(self) -> bool {
        self.row().impact == Impact::DataLoss
    }

    /// Returns whether faults of this kind differ in more than their nodes and times.
    #[doc(hidden)]
    pub fn has_variants(self) -> bool {
        use Kind::*;
        matches!(self, Clocks | BitRot | Truncations | FullDisks | SlowNodes | Holds | Membership)
            || matches!(self, SyncErrors | ReadErrors | WriteErrors)
    }

    /// Returns this kind's stream name and display name. They are placeholders unless it `can_strike`.
    #[doc(hidden)]
    pub fn name(self) -> FaultName {
        self.row().name
    }
}

impl FaultName {
    /// The restart of all servers between two rounds of final reads.
    pub const FINAL_RESTART: FaultName = FaultName { stream: "final-restart", noun: "final restart" };
    /// The crash of the minority that stays down after the storm.
    pub(crate) const FINAL_OUTAGE: FaultName = FaultName { stream: "final-outage", noun: "crash" };

    pub fn all() -> impl Iterator<Item = FaultName> {
        let points = [CrashPoint::Synced, CrashPoint::Replying].map(FaultName::from);
        let kinds = Kind::all().filter(|kind| kind.can_strike()).map(Kind::name);
        kinds.chain(points).chain([FaultName::FINAL_RESTART, FaultName::FINAL_OUTAGE])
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
