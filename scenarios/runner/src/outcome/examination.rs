//! Describes which operations work through which servers and clients. A *rehearsal*, a run without faults, measures
//! that as the *baseline*, and a seed is compared with it. Used throughout the harness.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Doubt, Experiment, LoadSample, Verdict};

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

/// The record of what works without faults, and so must work again after them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Baseline {
    pub(crate) measurements: Vec<Measurement>,
    /// Whether the system works as well after the administrative actions as before, so no action removes a server.
    pub(crate) survives_actions: bool,
    /// The errors of those classes of requests for which a seed has asked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) load: Vec<LoadSample>,
    #[serde(skip_serializing_if = "super::is_default")]
    pub(crate) disk_use: DiskUse,
}

/// How several servers use their disks. It suggests whether their data survives when all of them are down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DiskUse {
    /// They write nothing, or there is only one server.
    #[default]
    None,
    /// They write something, which may be their data or a log of events.
    Writes,
    /// They sync about as often as clients write.
    Syncs,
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

    /// Returns the capabilities that only some have.
    pub(crate) fn roles(&self) -> RoleCounts {
        // An operation other than a plain read or write must work for at least one.
        let is_role = |found: &&Measurement| match found.capability {
            Capability::Replies
            | Capability::Servers(RequestKind::Read | RequestKind::Write)
            | Capability::Clients(RequestKind::Read | RequestKind::Write) => found.share != WorkingShare::All,
            Capability::Servers(_) | Capability::Clients(_) => matches!(found.share, WorkingShare::Only(1..)),
            Capability::Action(_) => false,
        };
        RoleCounts(self.measurements.iter().filter(is_role).cloned().collect())
    }
}

/// The part of a [`Baseline`] that says what only some servers or clients can do, such as a leader's writes.
/// Once a run has found that number working, it probes the others only once, with a short timeout.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RoleCounts(Vec<Measurement>);

impl RoleCounts {
    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.0, capability)
    }
}

fn share_of(measurements: &[Measurement], capability: &Capability) -> Option<WorkingShare> {
    measurements.iter().find(|found| found.capability == *capability).map(|found| found.share)
}

/// What an execution tells the runner, besides its verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Examination {
    pub rehearsal: RehearsalReport,
    /// What an execution with faults could not decide by itself.
    pub(crate) doubts: Vec<Doubt>,
    /// The warnings about outages and excuses, which a later execution must not lose.
    pub(crate) warnings: BTreeSet<String>,
    /// How often each operation that now fails has succeeded earlier. Those calls may have used up a resource.
    pub(crate) successes: BTreeMap<String, u64>,
    /// The roles of the client programs that may have failed because a server refuses work.
    pub(crate) refused_clients: BTreeSet<String>,
    /// Whether the run ended after the storm of a Rust story that makes its final reads itself.
    pub(crate) has_own_ending: bool,
}

impl Examination {
    /// Returns whether a run with this verdict may need another execution.
    pub(crate) fn needs_inquiry(&self, verdict: Verdict) -> bool {
        verdict != Verdict::Holds
            || self.doubts.iter().any(|doubt| matches!(doubt, Doubt::Shortfall(_) | Doubt::Errors(_)))
    }

    /// Returns what is still of use when the runner has finished: the survey of a sweep.
    pub(crate) fn for_caller(&self) -> Examination {
        let rehearsal = RehearsalReport {
            surveys: self.rehearsal.surveys.clone(),
            usual_lines: self.rehearsal.usual_lines.clone(),
            ..Default::default()
        };
        Examination { rehearsal, ..Default::default() }
    }
}

/// What a rehearsal has found.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RehearsalReport {
    /// Whether the run is a rehearsal. A story that scripts its own faults ignores the request for one.
    pub has_begun: bool,
    /// Whether a safety violation in the rehearsal keeps the campaign from passing.
    pub is_strict: bool,
    /// What works, if the rehearsal got that far.
    pub(crate) baseline: Option<Baseline>,
    pub transcript: Vec<RehearsalStep>,
    /// Why the test would pass without testing what it should.
    pub obstacle: Option<String>,
    /// Warnings about weaknesses of the test.
    pub warnings: Vec<String>,
    /// The paths of the programs that were executed.
    pub executed: Vec<String>,
    /// The experiments that complete the rehearsal.
    pub(crate) experiments: Vec<Experiment>,
    /// The fault sites of each command that is swept, by the name of its node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) surveys: BTreeMap<String, super::survey::Survey>,
    /// The hashes of the lines that the scripts around a swept command print when they pass.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) usual_lines: BTreeSet<String>,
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
