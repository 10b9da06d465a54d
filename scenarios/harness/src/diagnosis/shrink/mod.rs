//! Reduces a failing run: finds the same failure with as few faults, operations and choices of the schedule as
//! possible.
//!
//! A run is a seed with overrides. A smaller run has more of its random decisions set to their fault-free (*calm*)
//! values. An override names a decision by its random stream and its position in that stream, so it stays valid when
//! other streams change. A smaller run, or *candidate*, is accepted only if it fails with the same verdict and
//! signature. [`storm`] first shortens the run, for which it may change the seed. [`passes`] lists all steps in order.

mod candidates;
mod ddmin;
mod part;
mod passes;
mod search;
mod shorter_run;
mod stalls;
mod storm;
#[cfg(test)]
mod tests;

use crate::campaign::{Reproduction, RunRequest, SavedRun, TimeBudget, Workers};
use crate::support::CommandError;
use candidates::WorkerCandidates;
pub(crate) use candidates::{ShrinkGoal, event_limit};
pub(crate) use part::{RunSize, without_faults};
use passes::{CandidateCost, search};
use search::Shrinker;

/// The resources of a search.
pub(crate) struct ShrinkBudget {
    pub(crate) workers: Workers,
    /// The maximum number of runs.
    pub(crate) budget: u64,
    /// The time after which no further candidate begins.
    pub(crate) time: TimeBudget,
    /// Whether runs are known to take seconds. Even if not, a run with a large storm is at first treated as costly.
    pub(crate) is_costly: bool,
    /// Whether to keep the delays of messages and tasks if there are too many to remove one by one.
    pub(crate) keeps_many_delays: bool,
}

/// The limit of a [`ShrinkBudget`] that was reached.
#[derive(Clone, Copy, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExhaustedBudget {
    Runs,
    Time,
}

/// The parts of a run from which no single decision can be removed. Each variant includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Minimality {
    Nothing,
    Faults,
    Operations,
    Everything,
}

pub(crate) struct ShrinkResult {
    /// The smallest run that was found.
    pub(crate) finding: SavedRun,
    /// The size of the original run.
    pub(crate) before: RunSize,
    /// The size of the smallest run.
    pub(crate) after: RunSize,
    /// The number of runs that the search took.
    pub(crate) runs: u64,
    pub(crate) minimal: Minimality,
    /// The limit that has ended the search, if one has.
    pub(crate) ended_by: Option<ExhaustedBudget>,
    /// How often runs similar to the shrunk one reproduce its failure, measured with the budget
    /// left over after shrinking.
    pub(crate) baseline: Reproduction,
    pub(crate) other: Option<OtherFailure>,
}

/// A much smaller run that fails in another way. It may show the same bug, or another one.
pub(crate) struct OtherFailure {
    pub(crate) finding: SavedRun,
    pub(crate) size: RunSize,
}

impl ShrinkResult {
    /// Describes the faults and operations that the failure needs. Returns `None` if the faults may not be minimal.
    pub(crate) fn summary(&self) -> Option<String> {
        (self.minimal >= Minimality::Faults).then(|| self.after.to_string())
    }
}

/// Reduces the failing run `request`. Calls `progress` with the size after each step. If the run has
/// several failures, `ids` may name those to keep.
///
/// # Errors
/// If the run does not fail, does not repeat its failure, or a worker cannot be started.
pub(crate) fn shrink(
    request: RunRequest,
    ids: &[String],
    effort: &ShrinkBudget,
    progress: &mut dyn FnMut(&RunSize),
) -> Result<ShrinkResult, CommandError> {
    shrink_and_save(request, ids, effort, progress, &mut |_| Ok(()))
}

/// Receives each smaller run that has the failure, as soon as it is found.
type SaveSmaller<'a> = &'a mut dyn FnMut(SavedRun) -> Result<(), CommandError>;

/// Does the same as [`shrink`], and passes each improvement to `save`.
pub(crate) fn shrink_and_save(
    request: RunRequest,
    ids: &[String],
    effort: &ShrinkBudget,
    progress: &mut dyn FnMut(&RunSize),
    save: SaveSmaller<'_>,
) -> Result<ShrinkResult, CommandError> {
    // Reserve a sixth of the time for measuring the reproduction rate of the result.
    let mut candidates = WorkerCandidates::new(
        request,
        ids,
        &ShrinkBudget { time: effort.time.map(|time| time / 6 * 5), ..*effort },
        save,
    )?;
    let is_file = candidates.profile.is_loaded_from_file();
    // Story files and cluster tests have clients that cannot be removed, so sizes call the others "extra clients".
    let sized = |size: &RunSize, has_fixed_clients| {
        if has_fixed_clients { size.with_fixed_clients() } else { size.clone() }
    };
    let cost = match candidates.is_costly {
        true if effort.is_costly => CandidateCost::High,
        true => CandidateCost::HighAtFirst,
        false => CandidateCost::Low,
    };
    let mut shrunk = search(&mut candidates, cost, &mut |size| progress(&sized(size, is_file)))?;
    // Only cluster tests count their operations by kind.
    let is_cluster =
        shrunk.finding.expected.as_ref().is_some_and(|run| !run.tested.exercised.operations.is_empty());
    let named = |size: &RunSize| sized(size, is_file || is_cluster);
    shrunk.before = named(&shrunk.before);
    shrunk.after = named(&shrunk.after);
    shrunk.ended_by = if shrunk.minimal < Minimality::Everything { candidates.reached_limit() } else { None };
    if let Some(OtherFailure { finding, size }) = &mut shrunk.other {
        *size = named(size);
        finding.summary = Some(size.to_string());
    }
    // Keep only the failures that shrinking had to preserve.
    candidates.narrow(&mut shrunk.finding);
    shrunk.baseline = candidates.measure(&shrunk.finding, effort.time)?;
    Ok(shrunk)
}
