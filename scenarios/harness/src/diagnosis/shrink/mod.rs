//! Reduces a failing run to as few faults, operations and choices of the schedule as its failure needs.
//!
//! A run is a seed with overrides. A smaller run has more of its random decisions set to their fault-free (*calm*)
//! values. An override names a decision by its random stream and its position in that stream, so it stays valid when
//! other streams change. A smaller run, or *candidate*, is accepted only if it fails with the same verdict and
//! signature. [`storm`] first shortens the run, for which it may change the seed. [`passes`] lists all steps in order.

mod cancellations;
mod candidates;
mod ddmin;
mod goal;
mod part;
mod passes;
mod preemptions;
mod search;
mod shorter_run;
mod stalls;
mod storm;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::campaign::{Recipe, Reproduction, SavedRun, TimeBudget, Workers};
use crate::support::CommandError;
use candidates::WorkerCandidates;
pub(crate) use candidates::event_limit;
pub(crate) use goal::ShrinkGoal;
pub(crate) use part::{RunSize, without_faults};
use passes::{CandidateCost, search};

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
    pub(crate) finding: SavedRun,
    pub(crate) before: RunSize,
    pub(crate) after: RunSize,
    pub(crate) runs: u64,
    pub(crate) minimal: Minimality,
    /// Whether no fault can be removed, and no disk error replaced by a crash.
    pub(crate) needs_its_faults: bool,
    /// The longest stall of a linked process without which the failure does not occur.
    needed_stall: Option<Duration>,
    /// The limit that has ended the search, if one has.
    pub(crate) ended_by: Option<ExhaustedBudget>,
    /// How often runs similar to the shrunk one reproduce its failure, measured with the rest of the budget.
    pub(crate) baseline: Reproduction,
    pub(crate) other: Option<OtherFailure>,
}

/// A much smaller run that fails in another way. It may show the same bug, or another one.
pub(crate) struct OtherFailure {
    pub(crate) finding: SavedRun,
    pub(crate) size: RunSize,
}

impl ShrinkResult {
    /// Says that the failure needs a thread to stall, if it does, and how a story rules that out.
    pub(crate) fn stall_line(&self) -> Option<String> {
        self.needed_stall.map(|stall| {
            format!(
                "The failure needs a thread to stall for {}, as on a busy machine. If the test may assume that this \
                 never happens, begin it with `stage.use_fair_schedule();`, or without a stage with \
                 `stormglass::use_fair_schedule();`.",
                stormglass_sim::text::span(stall)
            )
        })
    }

    /// Describes the faults and operations that the failure needs. Returns `None` if the faults may not be minimal.
    pub(crate) fn summary(&self) -> Option<String> {
        (self.minimal >= Minimality::Faults).then(|| self.after.to_string())
    }
}

/// Receives each smaller run that has the failure, as soon as it is found.
type SaveSmaller<'a> = &'a mut dyn FnMut(SavedRun) -> Result<(), CommandError>;

/// Reduces the failing run `recipe`, reports each new size, and passes each improvement to `save`. The failures to keep
/// are those of the recipe's focus, or else the run's first.
///
/// # Errors
/// If the run does not have or repeat these failures, or a worker cannot be started.
pub(crate) fn shrink(
    recipe: Recipe,
    limits: &ShrinkBudget,
    progress: &mut dyn FnMut(&RunSize),
    save: SaveSmaller<'_>,
) -> Result<ShrinkResult, CommandError> {
    // Reserve a sixth of the time for measuring the reproduction rate of the result.
    let for_search = ShrinkBudget { time: limits.time.map(|time| time / 6 * 5), ..*limits };
    let mut candidates = WorkerCandidates::new(recipe, &for_search, save)?;
    let cost = if limits.is_costly {
        CandidateCost::High
    } else if candidates.is_costly {
        CandidateCost::HighAtFirst
    } else {
        CandidateCost::Low
    };
    let is_file = candidates.profile.is_loaded_from_file();
    let mut show = |size: &RunSize| progress(&size.relabelled(is_file));
    let mut shrunk = search(&mut candidates, cost, &mut show)?;
    // Only cluster tests count their operations by kind.
    let is_cluster =
        shrunk.finding.expected.as_ref().is_some_and(|run| !run.tested.exercised.operations.is_empty());
    let has_fixed_clients = is_file || is_cluster;
    shrunk.before = shrunk.before.relabelled(has_fixed_clients);
    shrunk.after = shrunk.after.relabelled(has_fixed_clients);
    shrunk.ended_by = if shrunk.minimal < Minimality::Everything { candidates.reached_limit() } else { None };
    if let Some(OtherFailure { finding, size }) = &mut shrunk.other {
        *size = size.relabelled(has_fixed_clients);
        finding.summary = Some(size.to_string());
    }
    candidates.keep_only_goal(&mut shrunk.finding);
    shrunk.baseline = candidates.measure(&shrunk.finding, limits.time)?;
    Ok(shrunk)
}
