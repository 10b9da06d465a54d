//! The inputs of a run: its seed, its options and the rules of its story. `run/mod.rs` sets them before the story
//! starts, and the three owners of the run's state read them.

use std::cell::Cell;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

use crate::faults::state::LiveRestarts;
use crate::outcome::{Answer, Controls, RehearsalPlan, RoleCounts, RunOptions};
use crate::story::starts::SharedStarts;

/// The inputs that determine a run or its boot snapshot, apart from overridden decisions.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SeedAndSchedule {
    pub(crate) seed: u64,
    pub(crate) schedule: Schedule,
}

/// The inputs of a run. `random` and `shares_start` change once, when the run leaves its boot snapshot.
#[derive(Default)]
pub(crate) struct RunSetup {
    pub(crate) random: Cell<SeedAndSchedule>,
    /// Whether the run is still in the boot phase that it shares with other seeds.
    pub(crate) shares_start: Cell<bool>,
    pub(crate) starts: Option<SharedStarts>,
    /// The virtual time after which the run is a liveness violation.
    pub(crate) time_limit: Duration,
    pub(crate) options: RunOptions,
    pub(crate) story: crate::story::rules::StoryRules,
    /// Whether a front end, such as that of story files, has built the story and records the evidence itself.
    pub(crate) has_front_end: bool,
    /// The rehearsal that takes the place of the storm.
    pub(crate) rehearsal: Option<RehearsalPlan>,
    pub(crate) live_restarts: LiveRestarts,
    pub(crate) controls: Controls,
    /// Whether the request has no controls yet, so that a cluster test must end and ask for them.
    pub(crate) lacks_controls: bool,
    /// Whether `--history` asks for an export of the run's history.
    pub(crate) wants_history: bool,
}

impl RunSetup {
    /// Returns whether the run has faults, and no rehearsal tells what should work after them.
    pub(crate) fn lacks_baseline(&self) -> bool {
        self.rehearsal.is_none() && self.controls.baseline.is_none()
    }

    /// Returns whether a probe may go to another server than its client would choose.
    pub(crate) fn may_redirect(&self) -> bool {
        self.rehearsal.is_some() || self.controls.passes == Answer::Yes
    }

    /// Returns what only some servers or clients of a story file can do in its rehearsal.
    pub(crate) fn roles(&self) -> RoleCounts {
        let is_known = self.has_front_end && self.controls.passes == Answer::Yes;
        self.controls
            .baseline
            .as_ref()
            .filter(|_| is_known)
            .map(|baseline| baseline.roles())
            .unwrap_or_default()
    }
}
