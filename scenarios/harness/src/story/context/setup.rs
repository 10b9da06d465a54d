//! The inputs of a run: its seed, its options and the rules of its story. `run/mod.rs` sets them before the story
//! starts, and the three owners of the run's state read them.

use std::cell::Cell;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

use crate::faults::state::LiveRestarts;
use crate::outcome::{PassPlan, RoleCounts, RunOptions};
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
    /// Whether this is the run of a seed, or one without faults to compare it with.
    pub(crate) pass: PassPlan,
    pub(crate) live_restarts: LiveRestarts,
    /// How many servers have answered clients in the rehearsal.
    pub(crate) role_counts: RoleCounts,
    /// Whether `--history` asks for an export of the run's history.
    pub(crate) wants_history: bool,
}
