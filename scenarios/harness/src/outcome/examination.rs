//! Describes which operations work through which servers and clients. A *rehearsal*, a run without faults, measures
//! that as the *baseline*, and `run/passes.rs` compares a seed with it. Used throughout the harness.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Failure, LoadSample, RequestClass};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum RequestKind {
    /// A plain read.
    Read,
    /// A plain write.
    Write,
    /// Any other kind of operation, by its name.
    Operation(String),
}

/// Something that a system can do. Losing a capability may explain the loss of those that are declared later.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Capability {
    /// Servers reply, if only with an error.
    Replies,
    /// Servers perform a request that is directed to them.
    Servers(RequestKind),
    /// The requests of clients succeed, through any server.
    Clients(RequestKind),
    /// This administrative action succeeds repeatedly.
    Action(String),
}

/// How many servers or clients have a capability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum WorkingShare {
    /// Only this number of them, such as one leader. Their names are not stored, because leadership can move.
    Only(usize),
    /// All servers or all clients.
    All,
}

/// A capability, and how much of the system has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) capability: Capability,
    pub(crate) share: WorkingShare,
}

/// The capabilities that the system has in a rehearsal, and so must regain after faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    pub(crate) measurements: Vec<Measurement>,
    /// Whether the system works as well after the administrative actions as before, so no action removes a server.
    pub(crate) survives_actions: bool,
    /// Whether the rehearsal failed. A request that the harness redirected to another server may have caused that.
    pub(crate) has_failed: bool,
    /// The errors without faults of the classes of requests that had more errors in the first pass.
    pub(crate) load: Vec<LoadSample>,
    /// Whether the pass only compares `load` for its warnings, and is not the run of the seed.
    pub(crate) only_warns: bool,
}

impl Baseline {
    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.measurements, capability)
    }

    /// Adds the measurements of those capabilities that the baseline does not have yet.
    pub(crate) fn extend(&mut self, measurements: &[Measurement]) {
        for new in measurements {
            if self.share_of(&new.capability).is_none() {
                self.measurements.push(new.clone());
            }
        }
    }

    /// Returns whether some capability in `found` works on more servers or clients in the baseline.
    pub(crate) fn exceeds(&self, found: &[Measurement]) -> bool {
        found.iter().any(|found| self.share_of(&found.capability) > Some(found.share))
    }

    pub(crate) fn is_repeatable(&self, action: &str) -> bool {
        self.share_of(&Capability::Action(action.into())).is_some()
    }
}

/// The capabilities that only some servers or clients have in the rehearsal, as when only a leader accepts writes.
///
/// Once a run has found that number working, it probes the others only once, with a short timeout. Its measurements are
/// still compared with the [`Baseline`] for its own settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RoleCounts(Vec<Measurement>);

fn share_of(measurements: &[Measurement], capability: &Capability) -> Option<WorkingShare> {
    measurements.iter().find(|found| found.capability == *capability).map(|found| found.share)
}

/// How a run relates to the rehearsal of its test. A seed may run twice; the two passes differ only after the storm.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum RunPass {
    /// No rehearsal is available, as under a debugger. Only what the run sees before its first fault must work again.
    #[default]
    Only,
    /// The first pass lists what does not work after the faults, without waiting for it to recover.
    First,
    /// The second pass waits for everything in this baseline to recover, and reports what does not.
    Second(Baseline),
    /// The run is the rehearsal.
    Rehearsal {
        /// How often an action must succeed at least, to count as repeatable.
        repeats: u64,
        /// How often to perform each operation before measuring, since it may exhaust a resource even without faults.
        operations: BTreeMap<String, u64>,
        /// What takes the place of the steps after the examination.
        experiment: Option<Experiment>,
    },
}

/// A step of the rehearsal that is executed in a separate run, because it may break even a correct system.
///
/// If a server crashes in that run, the user is told, but the test does not fail.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Experiment {
    /// Cuts a replica off, to see whether its state then differs.
    CutOff,
    /// Tries the requests with large values or several keys.
    LargeRequests,
    /// Counts the errors of ordinary requests.
    Load {
        /// The classes of which to take a sample.
        classes: Vec<RequestClass>,
        /// The number of requests before the samples.
        warm_up: u64,
    },
}

impl RunPass {
    pub(crate) const REHEARSAL: Self =
        Self::Rehearsal { repeats: 0, operations: BTreeMap::new(), experiment: None };

    pub(crate) fn experiment(experiment: Experiment) -> Self {
        Self::Rehearsal { repeats: 0, operations: BTreeMap::new(), experiment: Some(experiment) }
    }

    /// Returns whether the run only supplies facts for the result of another.
    pub(crate) fn is_auxiliary(&self) -> bool {
        matches!(self, Self::Rehearsal { .. } | Self::Second(Baseline { only_warns: true, .. }))
    }
}

/// The observations of a rehearsal or a first pass, from which the worker decides whether a second pass is needed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Examination {
    /// The capabilities that some servers or clients lacked after the faults of a first pass.
    pub(crate) shortfalls: Vec<Measurement>,
    /// How often each operation in `shortfalls` succeeded earlier in the run.
    pub(crate) successes: BTreeMap<String, u64>,
    /// The samples of an [`Experiment`], or those with errors of a first pass.
    pub(crate) load: Vec<LoadSample>,
    /// Whether the edition of the test allows only a warning about `load`.
    pub(crate) load_only_warns: bool,
    /// The experiments that complete a rehearsal.
    pub(crate) experiments: Vec<Experiment>,
    /// Whether the run sent a request to a different server than the adapter would have chosen.
    pub(crate) has_redirected: bool,
    /// Whether a fault struck while a setup client ran, so that the setup may be incomplete or done twice.
    pub(crate) has_disturbed_setup: bool,
    /// The actions that the run repeated without knowing whether they are repeatable.
    pub(crate) repeated: Vec<String>,
    /// Whether the run is a rehearsal. A story that scripts its own faults ignores the request for one.
    pub(crate) has_begun: bool,
    /// Whether a safety violation in the rehearsal keeps the campaign from passing.
    pub(crate) is_strict: bool,
    /// What a rehearsal has found to work, if it got that far.
    pub(crate) baseline: Option<Baseline>,
    pub(crate) transcript: Vec<RehearsalStep>,
    /// Why the test would pass without testing what it should.
    pub(crate) obstacle: Option<String>,
    /// Warnings about weaknesses of the test that the rehearsal has revealed.
    pub(crate) warnings: Vec<String>,
    /// The paths of the programs that the rehearsal has executed.
    pub(crate) executed: Vec<String>,
}

/// One step of a rehearsal, with the system's answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RehearsalStep {
    /// What was asked.
    pub request: String,
    /// The output or the error.
    pub answer: String,
    /// Whether it has succeeded.
    pub ok: bool,
}

impl RoleCounts {
    /// Extracts the counts from the baseline of a rehearsal. They are empty if the rehearsal has failed.
    pub(crate) fn of(rehearsal: &Examination, failures: &[Failure]) -> RoleCounts {
        let (Some(baseline), []) = (&rehearsal.baseline, failures) else {
            return RoleCounts::default();
        };
        // Keep what not all can do. An operation other than a plain read or write must work for at least one.
        let is_role = |found: &&Measurement| match found.capability {
            Capability::Replies
            | Capability::Servers(RequestKind::Read | RequestKind::Write)
            | Capability::Clients(RequestKind::Read | RequestKind::Write) => found.share != WorkingShare::All,
            Capability::Servers(_) | Capability::Clients(_) => matches!(found.share, WorkingShare::Only(1..)),
            Capability::Action(_) => false,
        };
        RoleCounts(baseline.measurements.iter().filter(is_role).cloned().collect())
    }

    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.0, capability)
    }
}
