//! Decides from a story's rehearsal, its run without faults, whether it can be tested, and what to warn about.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::campaign::{KnownFailures, Recipe, StoryTally};
use crate::outcome::{Remark, RunResult, StoryKind, Verdict};
use crate::runner::REHEARSAL_SEED;
use crate::story::StoryDefinition;

/// If the rehearsal gets stuck, the campaign still tries this many seeds, and gives up if none passes. The test may
/// only need a fault, or other values of its settings, to make progress.
const FIRST_RUNS: u64 = 3;
const FIRST_RUNS_WITH_SETTINGS: u64 = 12;

/// The result of a rehearsal. It has only `events` if all went well.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RehearsalSummary {
    /// The reason why the test cannot work, so that a passing seed would prove nothing.
    obstacle: Option<String>,
    /// The titles of the rehearsal's failures.
    failure: Option<String>,
    /// Whether the rehearsal's failures keep the story from passing even if no seed has them.
    prevents_pass: bool,
    /// The number of runs after which to give up. It is set only if the rehearsal got stuck.
    max_runs: Option<u64>,
    warnings: Vec<String>,
    /// The events that it has reached, such as the success of an action.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) events: BTreeSet<String>,
}

/// Returns whether a story may be a cluster test. For a Rust story, only a run can tell.
pub(crate) fn is_possible(story: &StoryDefinition) -> bool {
    matches!(story.profile(), StoryKind::StoryFile | StoryKind::Linked)
}

/// Returns the recipe for a story's rehearsal, without a planted bug and with the story's known failures.
pub(crate) fn recipe(story: &StoryDefinition) -> Recipe {
    let rules = KnownFailures::default().with_those_of(story).rules(story.name());
    Recipe { rules, ..Recipe::of_seed(story.name(), REHEARSAL_SEED, None) }.into_rehearsal()
}

impl RehearsalSummary {
    /// Summarizes the rehearsal `run`. `titles` describes the failures of a run.
    pub(crate) fn of(run: &RunResult, titles: fn(&RunResult) -> String) -> Self {
        // `has_begun` is false if the story is no cluster test, or scripts its own faults.
        let report = &run.examination.rehearsal;
        let has_failed = report.has_begun && run.failures.iter().any(|failure| !run.rules.knows(failure));
        let is_stuck = match run.verdict {
            Verdict::Undecided | Verdict::Broken => true,
            // An empty transcript means that the test failed to start. After a later failure, all seeds still run.
            _ => report.transcript.is_empty(),
        };
        let max_runs = if run.settings.is_empty() { FIRST_RUNS } else { FIRST_RUNS_WITH_SETTINGS };
        Self {
            obstacle: report.obstacle.clone(),
            failure: has_failed.then(|| titles(run)),
            prevents_pass: has_failed && report.is_strict && run.verdict == Verdict::Safety,
            max_runs: (has_failed && is_stuck).then_some(max_runs),
            warnings: report.warnings.clone(),
            events: run
                .seen
                .iter()
                .filter(|(_, times)| **times > 0)
                .map(|(event, _)| event.clone())
                .collect(),
        }
    }
}

impl StoryTally {
    /// Returns whether further seeds would be wasted: the rehearsal has shown that the test cannot work, or it got
    /// stuck and the first seeds have neither passed nor found a safety violation with faults.
    pub(crate) fn cannot_work(&self) -> bool {
        let has_tried_enough = self.rehearsal.max_runs.is_some_and(|max| self.runs >= max);
        let has_found_bug = self.safety_violated > 0 && !self.tested.faults.is_empty();
        self.rehearsal.obstacle.is_some() || has_tried_enough && self.holds == 0 && !has_found_bug
    }

    /// Returns why the rehearsal keeps the story from passing.
    pub(crate) fn rehearsal_obstacle(&self) -> Option<String> {
        let RehearsalSummary { obstacle, failure, prevents_pass, .. } = &self.rehearsal;
        let why = obstacle.as_ref().or(failure.as_ref())?;
        if self.cannot_work() {
            return Some(format!("the test cannot work, even without faults: {why}"));
        }
        if *prevents_pass { self.rehearsal_failure() } else { None }
    }

    /// Describes the rehearsal's failure, unless it only got stuck and seeds with faults pass: the clients or checks of
    /// a correct test may wait for a fault.
    pub(crate) fn rehearsal_failure(&self) -> Option<String> {
        let needs_fault = self.rehearsal.max_runs.is_some() && self.holds > 0;
        if needs_fault {
            return None;
        }
        let titles = self.rehearsal.failure.as_ref()?;
        Some(Remark::FailsInRehearsal { titles }.to_string())
    }

    /// Returns the rehearsal's warnings, and its failure if that does not keep the story from passing.
    pub(crate) fn rehearsal_warnings(&self) -> impl Iterator<Item = String> {
        let failure = if self.rehearsal_obstacle().is_none() { self.rehearsal_failure() } else { None };
        failure.into_iter().chain(self.rehearsal.warnings.iter().cloned())
    }

    /// Returns whether the user should look at the rehearsal first to see why the story does not pass.
    pub(crate) fn needs_rehearsal(&self) -> bool {
        self.cannot_work() || self.rehearsal.prevents_pass && self.failures.is_empty()
    }
}
