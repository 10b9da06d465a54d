//! The *doubts* of an execution with faults: what it has seen, and cannot decide by itself. Most are settled by a
//! rehearsal that tries the same without faults, and `runner/inquiry.rs` makes these runs.

use serde::{Deserialize, Serialize};

use super::{Answer, Confidence, Controls, Experiment, Health, LoadSample, Measurement, RehearsalPlan};

/// Something that looks wrong after the faults, and that a correct system may show too.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Doubt {
    /// The execution has ended at its start, because it is a cluster test that has not been rehearsed.
    NoControls,
    /// Only this share of the servers or clients has a capability.
    Shortfall(Measurement),
    /// This sample of ordinary requests has errors.
    Errors(LoadSample),
    /// A probe went to another server than its client would have chosen, which may have caused a failure.
    Redirection,
    /// The ending has repeated this action, which may have caused a failure.
    RepeatedAction(String),
    /// The setup has failed during faults, and again after them. A repetition with a calm setup settles this.
    FailedSetup,
    /// Servers still run after a disk error. Repetitions that restart them settle this.
    Unrestarted(Unrestarted),
}

/// The servers that have had a disk error, and still run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Unrestarted {
    pub(crate) servers: Vec<String>,
    /// Those of them that leave requests unanswered instead of refusing them.
    pub(crate) silent: Vec<String>,
    /// Whether the story says that a server may do so.
    pub(crate) allows_silence: bool,
    pub(crate) is_storm_over: bool,
}

impl Doubt {
    /// Returns the rehearsal that tries the same without faults.
    pub(crate) fn rehearsal(&self) -> RehearsalPlan {
        let Self::Errors(sample) = self else { return RehearsalPlan::default() };
        let experiment = Experiment::Load { classes: vec![sample.class.clone()], warm_up: 0 };
        RehearsalPlan { experiment: Some(experiment), ..RehearsalPlan::default() }
    }

    /// Returns `Broken` if a rehearsal has done better, and `Healthy` if it has not, which dispels the doubt.
    pub(crate) fn check(&self, rehearsed: &Controls) -> Health {
        let does_better = match (self, &rehearsed.baseline) {
            (Self::Errors(after), Some(baseline)) => {
                let before = baseline.load.iter().find(|before| before.class == after.class);
                return before
                    .map_or(Health::NoEvidence, |before| after.compared_with(before, Confidence::Hint));
            }
            (Self::Shortfall(found), Some(baseline)) => baseline.exceeds(std::slice::from_ref(found)),
            (Self::RepeatedAction(name), Some(baseline)) => baseline.is_repeatable(name),
            (Self::Redirection, _) if rehearsed.passes != Answer::Unknown => rehearsed.passes == Answer::Yes,
            _ => return Health::NoEvidence,
        };
        if does_better { Health::Broken } else { Health::Healthy }
    }

    /// Returns whether this is about something that the test has done, and that no client would do.
    pub(crate) fn is_intrusion(&self) -> bool {
        matches!(self, Self::Redirection | Self::RepeatedAction(_))
    }
}
