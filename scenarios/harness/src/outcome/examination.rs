//! Describes which operations work through which servers and clients. A rehearsal measures that without faults, and
//! `run/passes.rs` compares a seed with it. Used throughout the harness.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Failure;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum RequestKind {
    /// A plain read.
    Read,
    /// A plain write.
    Write,
    /// The further kind of operation with this name.
    Operation(String),
}

/// Something that a system can do. The loss of one may explain the loss of those after it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Capability {
    /// Servers reply, if only with an error.
    Replies,
    /// Servers perform a request that is directed to them.
    Servers(RequestKind),
    /// Clients get a request performed.
    Clients(RequestKind),
    /// Servers perform this action, however often they are asked.
    Action(String),
}

/// How many servers or clients have a capability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum WorkingShare {
    /// Only this many, as if they had a role. Roles move, so their names do not matter.
    Only(usize),
    /// Each of them.
    All,
}

/// A capability, and how much of the system has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) capability: Capability,
    pub(crate) share: WorkingShare,
}

/// What works without faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    pub(crate) measurements: Vec<Measurement>,
    /// Whether as much works after the actions as before, so that none of them removes a server.
    pub(crate) survives_actions: bool,
    /// Whether the rehearsal has ended in a failure, which a redirected request may have caused.
    pub(crate) has_failed: bool,
}

impl Baseline {
    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.measurements, capability)
    }

    /// Adds the capabilities that it lacks.
    pub(crate) fn extend(&mut self, measurements: &[Measurement]) {
        for new in measurements {
            if self.share_of(&new.capability).is_none() {
                self.measurements.push(new.clone());
            }
        }
    }

    /// Returns whether more works without faults than one of these measurements has found.
    pub(crate) fn exceeds(&self, found: &[Measurement]) -> bool {
        found.iter().any(|it| self.share_of(&it.capability) > Some(it.share))
    }

    pub(crate) fn is_repeatable(&self, action: &str) -> bool {
        self.share_of(&Capability::Action(action.into())).is_some()
    }
}

/// How many servers or clients reply, read and write in the rehearsal, where not all do: for example, only a leader.
///
/// Once as many work, a run asks the others only once and briefly. What it has found is still compared with
/// the [`Baseline`] of its own settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RoleCounts(Vec<Measurement>);

fn share_of(measurements: &[Measurement], capability: &Capability) -> Option<WorkingShare> {
    measurements.iter().find(|found| found.capability == *capability).map(|found| found.share)
}

/// How a run relates to the rehearsal of its test. Two passes of a seed differ only after the storm.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum RunPass {
    /// No rehearsal is available, as under a debugger. Only what the run sees before its first fault must work again.
    #[default]
    Only,
    /// The run lists what does not work after the faults, without waiting for it.
    First,
    /// Some of that works in the rehearsal, so the run waits for it, and reports it.
    Second(Baseline),
    /// The run is the rehearsal.
    Rehearsal {
        /// How often an action must succeed at least, to count as repeatable.
        repeats: u64,
        /// How often these operations are performed first, because they may use something up.
        operations: BTreeMap<String, u64>,
    },
}

impl RunPass {
    pub(crate) const REHEARSAL: Self = Self::Rehearsal { repeats: 0, operations: BTreeMap::new() };
}

/// What a run hands to its worker besides its result.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Examination {
    /// What a first pass has found not to work everywhere.
    pub(crate) shortfalls: Vec<Measurement>,
    /// How often the operations among these have succeeded before.
    pub(crate) successes: BTreeMap<String, u64>,
    /// Whether it has sent a request to another server than its adapter would choose.
    pub(crate) has_redirected: bool,
    /// The actions that it has repeated without knowing whether they can be.
    pub(crate) repeated: Vec<String>,
    /// Whether the run is a rehearsal. A story that scripts its own faults ignores the request for one.
    pub(crate) has_begun: bool,
    pub(crate) is_strict: bool,
    /// What a rehearsal has found to work, if it got that far.
    pub(crate) baseline: Option<Baseline>,
    pub(crate) transcript: Vec<RehearsalStep>,
    /// Why the test would pass without testing what it should.
    pub(crate) obstacle: Option<String>,
    /// The doubts about the test that only a rehearsal can have.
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
    /// Takes them from a rehearsal, unless that has failed.
    pub(crate) fn of(rehearsal: &Examination, failures: &[Failure]) -> RoleCounts {
        let (Some(baseline), []) = (&rehearsal.baseline, failures) else {
            return RoleCounts::default();
        };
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
