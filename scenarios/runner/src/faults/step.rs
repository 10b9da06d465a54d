//! The steps that planners give to the injector. Findings store them, so their meaning must not change.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::{NodeId, World};

use crate::support::json::{bits, nanos};
use crate::support::{SmallRng, is_default};
use crate::weather::{FaultRates, Kind, PartitionShape, Setting};

/// All that the planners of one storm have decided. A finding stores it, and replays the storm from it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Script {
    /// The names of the fault strategies that planned the storm.
    pub(crate) strategies: Vec<String>,
    /// The lines that describe the storm's length, rates and periodic faults in reports.
    pub(crate) description: Vec<String>,
    #[serde(rename = "lasts_ns", with = "nanos")]
    pub lasts: Duration,
    /// Whether a replay uses `lasts` as it is, instead of clamping it to the lengths that the story allows.
    pub(crate) has_own_length: bool,
    /// The length before `shrink` changed it. The verification of a fix restores it to have room for longer faults.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) shortened_from: Option<StormLength>,
    pub(super) rates: FaultRates,
    /// Whether the workload should favour reads, to detect stale answers from an outdated server.
    pub(super) wants_reads: bool,
    /// Whether the clients should use one key without pauses, so that their requests race.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) wants_contention: bool,
    /// The servers that get no faults in this seed.
    pub(crate) spared: Vec<String>,
    /// The index of the first server of the restart after the final reads, if there is one.
    pub final_restart: Option<usize>,
    /// One list of steps, or *track*, for each planner. The injector follows all tracks concurrently.
    pub(super) tracks: Vec<Vec<PlanStep>>,
}

/// The fields `lasts` and `has_own_length` of a [`Script`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StormLength {
    #[serde(rename = "lasts_ns", with = "nanos")]
    pub(super) lasts: Duration,
    pub(super) is_own: bool,
}

/// One instruction for the injector. Durations are stored in nanoseconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PlanStep {
    /// Waits until this time of the storm.
    Until(#[serde(with = "nanos")] Duration),
    /// Waits for writes or for an event. The thread of the event is suspended until time passes again.
    Wait(Wait),
    /// Lets time pass. The next faults still count as responses to the latest event.
    Sleep(#[serde(with = "nanos")] Duration),
    /// Lets the awaited disk change take effect. Its thread stays suspended.
    Complete,
    /// Asks the story which server leads.
    FindLeader,
    /// Waits until another administrative action may begin.
    AwaitTurn,
    Begin(Fault),
    /// Ends the faults of this track that have this label.
    End(usize),
}

/// A wait, which ends with the first of its conditions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Wait {
    /// A number of acknowledged writes. The timeout starts again with each of them.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) writes: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) event: Option<EventPattern>,
    /// The nodes whose events count. Without targets, all do.
    #[serde(flatten)]
    pub(super) targets: FaultTargets,
    #[serde(rename = "timeout_ns", with = "nanos")]
    pub(super) timeout: Duration,
}

/// A pattern for the event that ends a wait.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EventPattern {
    /// A log line that contains this text.
    Text(String),
    /// A log line that differs from this one only in numbers and dates.
    Line(String),
    /// An event with this *shape*: the hash `Event::shape`, which similar events share.
    Like(#[serde(with = "bits")] u64),
    /// Matches the same events as `Like`, but is stored as a plain number, as the released format of results requires.
    Shape(u64),
    /// The beginning of any sync.
    Sync,
    /// A message to another server. One client is told to send a request, so that such a message comes soon.
    Send,
    /// A randomly chosen event. The script records it as `Like`, with the shape of the chosen event.
    Any(EventOdds),
    /// A disk change at one of some randomly chosen sites. The script records it as `Like` too.
    Site(SiteOdds),
}

/// A random choice of sites, by their shapes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SiteOdds {
    #[serde(with = "bits")]
    pub(super) salt: u64,
    /// The chance of each site.
    pub(super) percent: u64,
    /// The sites that have had their turn.
    pub(super) tried: Vec<u64>,
}

impl SiteOdds {
    pub(super) fn admits(&self, shape: u64) -> bool {
        SmallRng(self.salt ^ shape).percent(self.percent) && !self.tried.contains(&shape)
    }
}

/// The probabilities with which a wait chooses an event. It considers only each node's first event of each shape, so
/// that frequent events do not crowd out rare ones.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct EventOdds {
    pub(super) source: EventSource,
    #[serde(with = "bits")]
    pub(super) salt: u64,
    /// The percentage for a shape that is new in this storm. Its `n`th event has an `n`th of that.
    pub(super) if_new: u64,
    /// The percentage for any shape, however common it is.
    pub(super) if_common: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EventSource {
    All,
    Disk,
    /// The disk changes that a restarted server makes before it sends its first message.
    Recovery,
    Log,
    Network,
    /// The attempts to open a TCP connection.
    Connections,
    /// Unusually large messages between servers, such as those of a snapshot.
    LargeMessages,
}

/// A fault of some nodes or their links.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(super) kind: Kind,
    #[serde(flatten)]
    pub(super) targets: FaultTargets,
    #[serde(rename = "lasts_ns", with = "nanos")]
    pub(super) lasts: Duration,
    /// If it is set, the fault lasts until [`PlanStep::End`] or the end of its track, and `lasts` is an estimate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) label: Option<usize>,
    /// The random number that decides the fault's details, such as the bit that flips.
    #[serde(with = "bits")]
    pub(super) random: u64,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) origin: FaultOrigin,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) shape: PartitionShape,
    /// Whether each client reaches only one side of a partition.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) divides_clients: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) command: Option<String>,
    /// Whether a command waits until its server is ready, if that has restarted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) awaits_ready: bool,
    /// The exact extent of a fault of clocks or links.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) setting: Option<Setting>,
    /// The blocks that a full disk has left when the fault begins.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) free_blocks: u64,
}

/// Who has asked for a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FaultOrigin {
    /// A planner. The injector skips the fault if the story would not tolerate it now.
    #[default]
    Drawn,
    /// A periodic fault. The same limits apply, but reports describe its rate and not each occurrence.
    Periodic,
    /// The story, or a crash point that has already stopped its server. No limits apply.
    Fixed,
}

/// The nodes of a step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct FaultTargets {
    #[serde(skip_serializing_if = "is_default", rename = "targets")]
    pub(super) nodes: Vec<NodeSelector>,
    /// The other end of the links; if it is empty, all other servers.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) others: Vec<NodeSelector>,
    /// The servers that come first in the *ranking*, which `NodeSelector::Rank` indexes. If empty, all servers.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) among: Vec<String>,
    /// How the servers of `among` are ordered. With `None` they keep their order.
    #[serde(skip_serializing_if = "is_default", rename = "roles")]
    pub(super) order: Option<ServerOrder>,
}

/// A node, by its name or by its role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum NodeSelector {
    Node(String),
    /// The server at this position in the order that `among` and `order` of `FaultTargets` give.
    Rank(usize),
    /// The most recent leader other than the current one.
    FormerLeader,
    /// The server that printed the latest awaited log line.
    Printer,
}

/// An order of the servers. The first step that has it fixes it, so that later ones can return to the same server.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct ServerOrder {
    /// The number that shuffles them.
    #[serde(with = "bits")]
    pub(super) random: u64,
    /// Whether the leader comes first.
    #[serde(rename = "is_aimed")]
    pub(super) is_targeted: bool,
    /// Whether servers that are cut off from the majority come last.
    pub(super) prefers_connected: bool,
}

impl ServerOrder {
    pub(super) fn new(random: u64, is_targeted: bool) -> Self {
        Self { random, is_targeted, prefers_connected: false }
    }

    pub(super) fn preferring_connected(self) -> Self {
        Self { prefers_connected: true, ..self }
    }
}

impl Wait {
    pub(super) fn for_time(timeout: Duration) -> Self {
        Self { timeout, ..Self::default() }
    }

    pub(super) fn for_event(event: EventPattern, targets: FaultTargets, timeout: Duration) -> Self {
        Self { writes: None, event: Some(event), targets, timeout }
    }
}

impl FaultTargets {
    pub(super) fn at(world: World, nodes: &[NodeId]) -> Self {
        let nodes = nodes.iter().map(|node| NodeSelector::Node(world.name(*node))).collect();
        Self { nodes, ..Self::default() }
    }

    pub(super) fn ranks(order: ServerOrder, ranks: impl IntoIterator<Item = usize>) -> Self {
        let nodes = ranks.into_iter().map(NodeSelector::Rank).collect();
        Self { nodes, order: Some(order), ..Self::default() }
    }
}

impl Fault {
    /// The value of `random` that selects the simplest variant of a fault: a disk fails every operation, a thread
    /// stalls at any disk change, and a one-way partition blocks what the targets send.
    pub(super) const PLAIN: u64 = 2;

    /// The value of `random` with which a disk fails one operation.
    pub(super) const ONCE: u64 = 0;

    /// The value of `random` for a fault that has no details to decide.
    pub(super) const NO_DETAILS: u64 = 0;

    pub(super) fn new(kind: Kind, targets: FaultTargets, lasts: Duration, random: u64) -> Fault {
        let (label, origin, shape, divides_clients, command, awaits_ready, setting) = Default::default();
        Fault {
            kind,
            targets,
            lasts,
            label,
            random,
            origin,
            shape,
            divides_clients,
            command,
            awaits_ready,
            setting,
            free_blocks: 0,
        }
    }
}
