//! What an execution or a rehearsal reports to the runner, besides its failures.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Baseline, Doubt, Experiment, Verdict};

/// What an execution tells the runner, besides its verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Examination {
    pub rehearsal: RehearsalReport,
    /// What an execution with faults could not decide by itself.
    pub(crate) doubts: Vec<Doubt>,
    /// The warnings about outages and tolerated failures. The result keeps them if the seed is executed again.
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
