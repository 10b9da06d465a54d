//! The log of the faults that took effect, which reports, similar runs, `confirm` and `shrink` read.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::step::{EventPattern, Script};
use crate::support::json::nanos;
use crate::support::{is_default, span};
use crate::weather::{Kind, PartitionShape};

/// How much earlier or later than in the recorded run an event may come.
pub(super) const TOLERANCE: Duration = Duration::from_millis(300);

/// A sequence starts waiting for a log line this many nanoseconds before the line's recorded time.
const LINE_LEAD: u64 = 1_000_000;

#[derive(Default)]
pub(crate) struct FaultLog {
    /// The planners' steps, from which a finding replays, for each storm with a fault strategy.
    pub(crate) scripts: Vec<Script>,
    pub(crate) entries: Vec<FaultRecord>,
    pub(crate) missed: Vec<SkipReason>,
    /// The kinds of faults that the story has asked for.
    pub(crate) enabled: Vec<Kind>,
    /// The kind of each fault that was injected.
    pub(crate) struck: Vec<Kind>,
    /// The fault sites that the run has reached, by a hash of each.
    pub(crate) sites: BTreeMap<u64, ReachedSite>,
    /// The nodes that a sweep follows, which names their sites in its own way.
    pub(crate) swept: Vec<stormglass_sim::NodeId>,
}

/// A site that a run has reached.
pub(crate) struct ReachedSite {
    pub(crate) name: String,
    pub(crate) is_struck: bool,
}

/// The reason why a fault in a fixed sequence was skipped.
pub(crate) enum SkipReason {
    /// No node printed this text, which was to trigger the fault.
    Line(String),
    /// No server had this role.
    Role(&'static str),
}

/// The record of a fault that took effect. Its id is its place in the log, counted from 1.
pub(crate) struct FaultRecord {
    pub(super) kind: Kind,
    /// Its time in the world.
    pub(super) during: Range<Duration>,
    /// The number of events before it began, and before it ended if it has.
    pub(super) events: (u64, Option<u64>),
    pub(super) is_active: bool,
    pub(super) text: String,
    /// What it has struck. A partition has one entry for each of its cuts.
    pub(super) targets: Vec<FaultScope>,
    pub(super) storm_began: Duration,
    /// The random number that decides details such as the flipped bit.
    pub(super) random: u64,
    /// Its circumstances, if a strategy or a crash point has caused it.
    pub(crate) applied: Option<AppliedFault>,
}

/// A [`FaultRecord`] in a trace. Times are in nanoseconds.
#[derive(Serialize, Deserialize)]
pub struct TracedFault {
    id: u64,
    pub kind: Kind,
    pub start: u64,
    pub end: u64,
    /// The id of the last event before it began, and before it ended if it has.
    pub after_event: u64,
    pub until_event: Option<u64>,
    pub targets: Vec<FaultScope>,
    text: String,
}

/// The circumstances of a fault, with which another seed, program or kernel can get a similar one. Servers are
/// indices in the storm's list of servers, and times are those of the storm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AppliedFault {
    /// The number of earlier storms in the run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub storm: usize,
    pub kind: Kind,
    /// What the fault waited for, other than its time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) after: Option<FinishedWait>,
    #[serde(rename = "at_ns", with = "nanos")]
    pub at: Duration,
    /// What its end waited for, other than its time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) until: Option<FinishedWait>,
    #[serde(rename = "end_ns", with = "nanos")]
    pub end: Duration,
    pub targets: Vec<usize>,
    /// All servers, in the order from which the targets and the sides of a partition were chosen.
    pub(super) ranking: Vec<usize>,
    /// The leader at that time. A run that repeats the fault maps this index to its own leader.
    pub(super) leader: Option<usize>,
    /// Whether the story reported the leader. If not, it is the server that sent clearly the most data.
    pub(super) is_leader_named: bool,
    /// Faults with the same number chose their targets together.
    pub(super) episode: u64,
    /// The random number that decides details such as the flipped bit.
    pub(super) random: u64,
    pub(super) shape: PartitionShape,
    /// Whether each client reaches only one side of a partition.
    pub(super) divides_clients: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) command: Option<String>,
    /// Whether it waited until the disk change of `after` had taken effect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) follows_change: bool,
    /// The blocks that a full disk had left.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) free_blocks: u64,
    /// Whether a random crash point caused this fault. If so, only a storm without random crash points repeats it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_at_crash_point: bool,
}

impl AppliedFault {
    /// Makes this a crash of the same servers, which lasts as long, or else is brief and begins where the fault ended.
    pub fn turn_into_crash(&mut self, is_at_end: bool) {
        self.kind = Kind::Crashes;
        if is_at_end {
            (self.at, self.after) = (self.end, self.until.take());
            self.end += Duration::from_millis(100);
        }
    }
}

/// A completed wait, recorded so that another run can repeat it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct FinishedWait {
    /// The position that the storm had to reach first.
    pub(super) from: StormPosition,
    /// The event that was awaited from then on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) event: Option<AwaitedEvent>,
    /// The position at which the wait ended.
    pub(super) to: StormPosition,
}

/// How far a storm has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct StormPosition {
    #[serde(rename = "at_ns", with = "nanos")]
    pub(super) at: Duration,
    /// The number of acknowledged writes, if the planner followed them instead of the time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) writes: Option<u64>,
}

/// An event of one server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct AwaitedEvent {
    pub(super) server: usize,
    pub(super) like: EventPattern,
}

/// A fault in the terms of a story file's `sequence`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InjectedFault {
    pub kind: Kind,
    #[serde(default)]
    pub(crate) storm_began_ns: u64,
    /// The time since the storm began.
    pub(crate) at_ns: u64,
    pub(crate) lasts_ns: u64,
    #[serde(flatten)]
    pub(crate) struck: FaultScope,
    /// The random number that decides details such as the flipped bit, in hexadecimal, if the kind has any.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) variant: Option<String>,
}

/// What a fault has struck.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FaultScope {
    /// The targets, by name. In a `sequence` they may be roles.
    pub nodes: Vec<String>,
    /// The role by which a `sequence` names them, in place of `nodes` and `from`.
    #[serde(skip)]
    pub(super) role: Option<&'static str>,
    /// The nodes at the other end of the affected links.
    #[serde(skip_serializing_if = "is_default")]
    pub from: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub one_way: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) command: Option<String>,
    /// The text of the log line at which the fault struck.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) on: Option<String>,
}

impl FaultLog {
    /// Ends the faults that are still active when the run ends, at `now` or at their planned end, whichever is later.
    pub(crate) fn close(&mut self, now: Duration) {
        for fault in self.entries.iter_mut().filter(|fault| fault.is_active) {
            fault.end_at(now.max(fault.during.end));
        }
    }

    /// Returns the latest actual or planned end of a fault.
    pub(crate) fn latest_end(&self) -> Option<Duration> {
        self.entries.iter().map(|fault| fault.during.end).max()
    }

    /// Returns the duration of the longest fault of each kind, in nanoseconds.
    pub(crate) fn longest_faults_ns(&self) -> BTreeMap<String, u64> {
        let mut all = BTreeMap::new();
        for entry in self.entries.iter().filter(|fault| !fault.during.is_empty()) {
            let longest = all.entry(entry.kind.name().noun.to_owned()).or_default();
            *longest = u64::max(entry.lasts().as_nanos() as u64, *longest);
        }
        all
    }
}

impl FaultRecord {
    pub(super) fn end_at(&mut self, time: Duration) {
        self.during.end = time;
        self.is_active = false;
    }

    pub(crate) fn traced(&self, id: u64) -> TracedFault {
        let [start, end] = [self.during.start, self.during.end].map(crate::support::nanos);
        let (after_event, until_event) = self.events;
        let (targets, text) = (self.targets.clone(), self.text.clone());
        TracedFault { id, kind: self.kind, start, end, after_event, until_event, targets, text }
    }

    /// Returns the fault as entries of a fixed sequence.
    pub(crate) fn as_sequence(&self) -> impl Iterator<Item = InjectedFault> {
        let times = [self.storm_began, self.during.start - self.storm_began, self.lasts()];
        let [storm_began_ns, at_ns, lasts_ns] = times.map(crate::support::nanos);
        self.targets.iter().cloned().map(move |mut struck| {
            if let Some(role) = struck.role.take() {
                (struck.nodes, struck.from) = (vec![role.into()], Vec::new());
            }
            let variant = self.kind.has_variants().then(|| format!("{:x}", self.random));
            InjectedFault { kind: self.kind, storm_began_ns, at_ns, lasts_ns, struck, variant }
        })
    }

    fn lasts(&self) -> Duration {
        self.during.end - self.during.start
    }
}

impl fmt::Display for FaultRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lasts =
            if self.during.is_empty() { String::new() } else { format!(" for {}", span(self.lasts())) };
        write!(f, "at {}{lasts}: {}: {}", span(self.during.start), self.kind.name().noun, self.text)
    }
}

impl AppliedFault {
    /// Returns whether its planner followed the progress of the workload.
    pub fn follows_progress(&self) -> bool {
        self.after.as_ref().is_some_and(|wait| wait.to.writes.is_some())
    }

    /// Returns whether it began at a log line, a disk change or a message.
    pub fn is_triggered(&self) -> bool {
        self.after.as_ref().is_some_and(|wait| wait.event.is_some())
    }

    /// Returns the times of its beginning, its end and its waits.
    pub(super) fn times_mut(&mut self) -> impl Iterator<Item = &mut Duration> {
        let waits = self.after.iter_mut().chain(&mut self.until);
        let of_waits = waits.flat_map(|wait| [&mut wait.from.at, &mut wait.to.at]);
        [&mut self.at, &mut self.end].into_iter().chain(of_waits)
    }

    /// Replaces its waits for acknowledged writes by their times.
    pub fn forget_progress(&mut self) {
        for wait in self.after.iter_mut().chain(&mut self.until) {
            wait.from.writes = None;
        }
    }

    /// Replaces its waits for disk changes and messages, which a real cluster does not show, by their times.
    /// Returns whether the fault began at such an event.
    pub fn forget_hidden_events(&mut self) -> bool {
        let forget = |wait: &mut Option<FinishedWait>| {
            wait.as_mut()?.event.take_if(|event| !matches!(event.like, EventPattern::Line(_)))
        };
        forget(&mut self.until);
        forget(&mut self.after).is_some()
    }
}

impl InjectedFault {
    /// Formats the fault as an entry of a `sequence`.
    pub fn to_toml(&self) -> String {
        let FaultScope { nodes, from, one_way, command, on, .. } = &self.struck;
        let time = |ns: u64| json!(format!("{}ms", (ns / 1000) as f64 / 1e3));
        let at = time(self.at_ns.saturating_sub(if on.is_some() { LINE_LEAD } else { 0 }));
        let fields = [
            ("at", Some(at)),
            ("kind", Some(json!(self.kind))),
            ("on", on.as_ref().map(|line| json!(line))),
            ("nodes", Some(json!(nodes))),
            ("from", (!from.is_empty()).then(|| json!(from))),
            ("one-way", one_way.then_some(json!(true))),
            ("command", command.as_ref().map(|name| json!(name))),
            ("variant", self.variant.as_ref().map(|variant| json!(variant))),
            ("for", (!self.kind.is_instant()).then(|| time(self.lasts_ns))),
        ];
        let present = fields.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}", value?)));
        format!("{{ {} }}", present.collect::<Vec<_>>().join(", "))
    }
}
