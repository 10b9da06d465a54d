//! The resolved steps of a run: what each fault waited for, and which role it struck.
//!
//! Every strategy yields such a list, and a finding stores it. Shrinking, the verification of a fix and
//! `confirm` all give it back to the injector, in place of the faults that the seed would draw.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Kind;
use super::partition::Shape;

/// One fault. Servers are indices in the storm's list of servers, and times count from its beginning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The number of earlier storms in the run.
    #[serde(default, skip_serializing_if = "crate::outcome::is_default")]
    pub(super) storm: usize,
    pub(crate) kind: Kind,
    /// What the fault waited for, other than its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) after: Option<Wait>,
    #[serde(rename = "at_ns", with = "nanos")]
    pub(super) at: Duration,
    /// What its end waited for, other than its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<Wait>,
    #[serde(rename = "end_ns", with = "nanos")]
    pub(super) end: Duration,
    pub(super) targets: Vec<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) others: Vec<usize>,
    pub(super) ranking: Vec<usize>,
    /// The leader at that time, which gives the other indices their roles.
    pub(super) leader: Option<usize>,
    /// Whether the story reported the leader. If not, it is the server that sent clearly the most data.
    pub(super) is_leader_named: bool,
    /// Steps with the same number chose their targets together.
    pub(super) episode: u64,
    /// The source of its details, such as the bit that flips.
    pub(super) random: u64,
    pub(super) shape: Shape,
    pub(super) divides_clients: bool,
}

/// A wait that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Wait {
    /// The position that the storm had to reach first.
    pub(super) from: Position,
    /// The event that was awaited from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) event: Option<Awaited>,
    /// The position at which the wait ended.
    pub(super) to: Position,
}

/// How far a storm has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    #[serde(rename = "at_ns", with = "nanos")]
    pub(super) at: Duration,
    /// The number of acknowledged writes, if the plan followed them instead of the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) writes: Option<u64>,
}

/// An event of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Awaited {
    pub(super) server: usize,
    pub(super) like: Pattern,
}

/// What recognises an event in another run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Pattern {
    /// A log line that differs from this one only in numbers and dates.
    Line(String),
    /// A disk change or a message with this `Event::shape`.
    Shape(u64),
    /// The beginning of any sync.
    Sync,
}

impl Step {
    /// Returns whether its plan followed the progress of the workload. Without one fault, such a plan
    /// would draw other later ones.
    pub(crate) fn follows_progress(&self) -> bool {
        self.after.as_ref().is_some_and(|wait| wait.to.writes.is_some())
    }

    /// Replaces its waits for disk changes and messages, which a real cluster does not show, by their times.
    /// Returns whether the fault began at such an event.
    pub(crate) fn forget_hidden_events(&mut self) -> bool {
        let forget = |wait: &mut Wait| wait.event.take_if(|it| !matches!(it.like, Pattern::Line(_)));
        self.until.as_mut().and_then(forget);
        self.after.as_mut().and_then(forget).is_some()
    }

    /// Changes each of its times.
    pub(super) fn retime(&mut self, change: impl Fn(Duration) -> Duration) {
        let waits = self.after.iter_mut().chain(&mut self.until);
        let times = waits.flat_map(|wait| [&mut wait.from.at, &mut wait.to.at]);
        times.chain([&mut self.at, &mut self.end]).for_each(|time| *time = change(*time));
    }
}

/// Stores a duration as a number of nanoseconds.
mod nanos {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(duration.as_nanos() as u64)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_nanos)
    }
}
