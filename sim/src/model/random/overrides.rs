//! Overrides: decisions that replace those of the seed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{DecisionKind, StreamName};

/// One decision of a run, as recorded with `Config::record_decisions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The name of the random stream, such as `"world/schedule"`, `"a>b/link"` or `"a/disk"`: see
    /// [`StreamName`].
    pub stream: String,
    /// The index of the decision in its stream, from 0.
    pub index: u64,
    /// The name of the kind of decision, such as `"loss"`, `"latency"` or `"task"`: see [`DecisionKind`].
    pub kind: String,
    /// The result: nanoseconds, 0 or 1, a position.
    pub value: u64,
    /// The result without faults: no loss, the least delay, the first position.
    pub calm: u64,
    /// The number of the event that caused the decision, as `cause` in a trace; 0 if there is none.
    #[serde(default)]
    pub cause: u64,
}

impl Decision {
    /// Returns the typed form of [`stream`](Decision::stream).
    pub fn stream_name(&self) -> StreamName<'_> {
        StreamName::from(self.stream.as_str())
    }

    /// Returns the typed form of [`kind`](Decision::kind); `None` for a kind that this version does not know.
    pub fn decision_kind(&self) -> Option<DecisionKind> {
        DecisionKind::from_name(&self.kind)
    }
}

/// Decisions that are fixed instead of drawn from the seed. A run is determined by its seed and its
/// overrides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overrides {
    /// Streams in which every decision takes its calm value. `switches` stands for all streams of preemptions.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub calm_streams: BTreeSet<String>,
    /// Single decisions, by stream and index. They take precedence over `calm_streams`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub points: BTreeMap<String, BTreeMap<u64, u64>>,
    /// The points after which all decisions are drawn again, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redraws: Vec<Redraw>,
}

/// A redraw: the first `after` decisions of the run stay the same, and all later ones are drawn again.
///
/// Overrides of single decisions after that point are dropped, and their streams draw normally. Other calm
/// streams stay calm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redraw {
    /// The number of decisions, over all streams, that stay the same.
    pub after: u64,
    /// The number that determines the new decisions.
    pub salt: u64,
}

impl Overrides {
    /// The name for all streams of preemptions.
    #[doc(hidden)]
    pub const SWITCHES: &str = "switches";

    /// The value of a preemption that only lets the other threads run until they wait. A larger one is a longer stall.
    #[doc(hidden)]
    pub const SHORTEST_STALL: u64 = 1000;

    /// The stream from which a seed draws the number of tokio's workers.
    #[doc(hidden)]
    pub const WORKERS: &str = "world/workers";

    /// Returns whether the decisions of a stream are calm unless they are set.
    #[doc(hidden)]
    pub fn calms(&self, stream: &str) -> bool {
        let group = stream.split('/').next().filter(|group| *group == Overrides::SWITCHES);
        group.into_iter().chain([stream]).any(|name| self.calm_streams.contains(name))
    }

    /// Returns whether nothing is overridden.
    pub fn is_empty(&self) -> bool {
        self.calm_streams.is_empty() && self.points.is_empty() && self.redraws.is_empty()
    }

    /// Sets the decision `index` of `stream` to `value`.
    pub fn set(&mut self, stream: impl Into<String>, index: u64, value: u64) {
        self.points.entry(stream.into()).or_default().insert(index, value);
    }

    /// Sets every decision of `stream` to its calm value.
    pub fn calm(&mut self, stream: impl Into<String>) {
        self.calm_streams.insert(stream.into());
    }
}
