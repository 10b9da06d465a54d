//! The *controls* of a seed: what runs without faults, the *rehearsals*, have shown about its story.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Baseline, DiskUse, Experiment, is_default};

/// What a control has shown. A control that is missing or was cut off gives `Unknown`, which proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The control has reached its end, and has no failure that matters.
    Yes,
    /// It has such a failure.
    No,
    /// It shows neither.
    #[default]
    Unknown,
}

/// An input of a run with faults, which findings store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Controls {
    /// What works without faults, if the rehearsal got so far.
    pub(crate) baseline: Option<Baseline>,
    /// Whether the rehearsal passes, apart from known failures. Only then may a probe go to another server than its
    /// client would choose.
    pub(crate) passes: Answer,
    /// Whether the setup can run twice. It is `None` until a seed wants to disturb the setup.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) repeats_setup: Option<Answer>,
    /// Whether the rehearsal passes if all servers crash at once. It is `None` until a seed needs to know.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) survives_outage: Option<Answer>,
    /// The settings that the rehearsal has drawn. Others may build another system.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) settings: BTreeMap<String, String>,
    /// The fault sites of each job, by the name of its node.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) surveys: BTreeMap<String, super::survey::Survey>,
}

impl Controls {
    pub(crate) fn disk_use(&self) -> DiskUse {
        self.baseline.as_ref().map_or(DiskUse::None, |baseline| baseline.disk_use)
    }

    /// Returns whether the servers keep their data on their disks, so that all of them may be down at once.
    pub(crate) fn is_durable(&self) -> bool {
        self.disk_use() == DiskUse::Syncs || self.survives_outage == Some(Answer::Yes)
    }
}

/// What a rehearsal does besides its usual steps.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RehearsalPlan {
    pub(crate) repeats_setup: bool,
    pub(crate) crashes_all: bool,
    /// How often an action must succeed at least, to count as repeatable.
    pub(crate) actions: u64,
    /// How often each operation has succeeded in a seed. That may use up a resource even without faults.
    pub(crate) operations: BTreeMap<String, u64>,
    pub(crate) experiment: Option<Experiment>,
}
