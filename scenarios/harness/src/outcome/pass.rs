//! Names each kind of execution that a seed may need. `run/passes/` chooses them, and the phases of a run see only
//! the [`PassPlan`] of theirs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Baseline, BaselineSource, Experiment};

/// A kind of execution. The first three have the seed's faults, and differ only after the storm.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum RunPass {
    /// No rehearsal is available, as under a debugger. Only what the run sees before its first fault must work again.
    #[default]
    Only,
    /// Lists what does not work after the faults, without waiting for it to recover.
    First,
    /// Waits for everything in this baseline to recover, and reports what does not.
    Second(Baseline),
    /// Has no faults, and finds out what works.
    Rehearsal,
    /// A rehearsal that runs the setup twice, to see whether it can be repeated.
    SetupRehearsal,
    /// A rehearsal that first does as much work as a seed, since that may use up a resource even without faults.
    ThoroughRehearsal(Repetitions),
    /// A rehearsal that ends with an experiment.
    Experiment(Experiment),
}

/// The work of a thorough rehearsal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Repetitions {
    /// How often an action must succeed at least, to count as repeatable.
    pub(crate) actions: u64,
    /// How often each operation has succeeded in the seed.
    pub(crate) operations: BTreeMap<String, u64>,
}

/// What the phases of one execution do.
#[derive(Clone, Debug, Default)]
pub(crate) struct PassPlan {
    /// The rehearsal that takes the place of the storm.
    pub(crate) rehearsal: Option<RehearsalPlan>,
    /// What the ending waits for, besides what the run itself has seen to work.
    pub(crate) awaited: Option<Baseline>,
    /// Whether the ending lists what does not work, for a later comparison with the rehearsal.
    pub(crate) lists_suspicions: bool,
}

/// What a rehearsal does besides its usual steps.
#[derive(Clone, Debug, Default)]
pub(crate) struct RehearsalPlan {
    pub(crate) repeats_setup: bool,
    pub(crate) repetitions: Repetitions,
    pub(crate) experiment: Option<Experiment>,
}

impl RunPass {
    pub(crate) fn plan(&self) -> PassPlan {
        let mut rehearsal = RehearsalPlan::default();
        match self.clone() {
            Self::Only => return PassPlan::default(),
            Self::First => return PassPlan { lists_suspicions: true, ..PassPlan::default() },
            Self::Second(baseline) => return PassPlan { awaited: Some(baseline), ..PassPlan::default() },
            Self::Rehearsal => {}
            Self::SetupRehearsal => rehearsal.repeats_setup = true,
            Self::ThoroughRehearsal(repetitions) => rehearsal.repetitions = repetitions,
            Self::Experiment(experiment) => rehearsal.experiment = Some(experiment),
        }
        PassPlan { rehearsal: Some(rehearsal), ..PassPlan::default() }
    }
}

impl PassPlan {
    /// Returns whether the run has faults, and no rehearsal tells what should work after them.
    pub(crate) fn lacks_rehearsal(&self) -> bool {
        self.rehearsal.is_none() && self.awaited.is_none() && !self.lists_suspicions
    }

    /// Returns whether a probe may go to another server than its client would choose. Only a rehearsal can show that
    /// servers tolerate requests that were meant for others.
    pub(crate) fn may_redirect(&self) -> bool {
        let has_failed = |baseline: &Baseline| baseline.source == BaselineSource::FailedRehearsal;
        !self.lacks_rehearsal() && !self.awaited.as_ref().is_some_and(has_failed)
    }
}
