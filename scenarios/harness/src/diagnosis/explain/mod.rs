//! Finds the decision that made a failure likely.
//!
//! The run is repeated many times up to a moment, with other random decisions after it. The share of these
//! *continuations* that fail is the probability of the failure at that moment. The search finds where it rises most.
//!
//! A moment is given as the number of decisions that stay the same before a [`Redraw`] draws the rest again, so a
//! binary search can find a single decision. The new decisions derive from a number, the *salt*. All moments use the
//! same salts, so the continuations of two moments differ mainly in the decisions between these moments.

mod plot;
mod sentence;

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_sim::chance::{Decision, Overrides, Redraw};

use super::shrink::{ShrinkGoal, event_limit};
use crate::campaign::{Pool, Recipe, Workers};
use crate::outcome::{RunResult, Verdict};
use crate::support::CommandError;
pub(crate) use plot::plot;
use sentence::NumberedEvents;

/// The resolution of the search.
pub(crate) struct ExplainBudget {
    pub(crate) workers: Workers,
    /// The number of moments between the start of the run and its end.
    pub(crate) moments: u64,
    /// The number of continuations per moment.
    pub(crate) futures: u64,
}

/// The probability of the failure at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct FailureEstimate {
    pub(crate) at_ns: u64,
    /// The number of decisions before this moment, which all continuations share.
    pub(crate) kept: u64,
    pub(crate) futures: u64,
    /// The number of continuations with the same failure.
    pub(crate) failed: u64,
}

impl FailureEstimate {
    pub(crate) fn probability(self) -> f64 {
        self.failed as f64 / self.futures.max(1) as f64
    }
}

/// The estimates for an earlier and a later moment.
type MomentPair = [FailureEstimate; 2];

/// The decision at which the probability of the failure rises most.
#[derive(Debug, Serialize)]
pub(crate) struct DecisiveStep {
    pub(crate) before: FailureEstimate,
    pub(crate) after: FailureEstimate,
    pub(crate) decision: Decision,
    pub(crate) sentence: String,
}

#[derive(Debug, Serialize)]
pub struct Explanation {
    /// The probability over the whole run.
    pub(crate) curve: Vec<FailureEstimate>,
    /// The two consecutive moments of the curve between which the probability rises most.
    pub(crate) steepest: MomentPair,
    /// `None` if the probability does not rise at a single decision: the failure was certain from the start,
    /// or became likely gradually.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) step: Option<DecisiveStep>,
    pub(crate) runs: u64,
    #[serde(skip)]
    pub(crate) outcome: RunResult,
    /// The overrides of a passing run that equals the failing one until the decisive step.
    #[serde(skip)]
    pub(crate) holding: Option<Overrides>,
}

/// Explains the failing run `recipe`. Calls `progress` with the number of runs so far.
///
/// It records the run, estimates the probability at evenly spaced moments, and bisects the steepest rise.
///
/// # Errors
/// If the run does not fail or makes no decisions, or a worker cannot be started.
pub(crate) fn explain(
    recipe: Recipe,
    budget: &ExplainBudget,
    progress: &mut dyn FnMut(u64),
) -> Result<Explanation, CommandError> {
    let mut pool = budget.workers.pool();
    let trace = tempfile::NamedTempFile::new()?.into_temp_path();
    let recipe = without_cut_off(&mut pool, recipe)?;
    let (outcome, decisions) = pool.record(recipe.clone().request().traced_to(trace.to_path_buf()))?;
    let lines = std::fs::read_to_string(&trace).unwrap_or_default();
    // The failure that a continuation must have to count as failed.
    let failure = ShrinkGoal::of(&outcome)?;
    // A run has no digest if it ended its process.
    if decisions.is_empty() || outcome.digest.is_none() {
        return Err(CommandError::usage(format!(
            "{}: cannot be explained: the run made no random decisions, or it ended its process",
            outcome.reference()
        )));
    }
    let trace = NumberedEvents::read(&lines);
    let max_events = event_limit(&outcome);
    let times = times(&decisions, &trace);
    let moments = grid(&times, outcome.at_ns, budget.moments);
    let mut estimator =
        Estimator { pool, recipe, max_events, failure, times, runs: 1, progress, passing: BTreeMap::new() };
    let estimates = moments.into_iter().map(|kept| estimator.estimate(kept, budget.futures));
    let curve = estimates.collect::<Result<Vec<_>, _>>()?;
    let neighbours = curve.windows(2).map(|pair| [pair[0], pair[1]]);
    let steepest =
        neighbours.max_by(|one, other| rise(*one).total_cmp(&rise(*other))).unwrap_or([curve[0]; 2]);
    let [low, high] = estimator.bisect(steepest, budget.futures)?;
    let decision = decisions[usize::try_from(low.kept).unwrap_or(0).min(decisions.len() - 1)].clone();
    let sentence = sentence::sentence(&decision, &decisions, &trace);
    let step =
        (high.failed > low.failed).then_some(DecisiveStep { before: low, after: high, decision, sentence });
    let holding = estimator.passing.remove(&low.kept);
    Ok(Explanation { curve, steepest, step, runs: estimator.runs, outcome, holding })
}

/// Removes the run's cut-off time if it fails the same way without one, since a continuation may take longer to fail.
fn without_cut_off(pool: &mut Pool, recipe: Recipe) -> Result<Recipe, CommandError> {
    if recipe.until_ns.is_none() {
        return Ok(recipe);
    }
    let whole = Recipe { until_ns: None, ..recipe.clone() };
    let outcomes = pool.run_all(vec![recipe.clone(), whole.clone()])?;
    Ok(if ShrinkGoal::of(&outcomes[0])?.matches(&outcomes[1]) { whole } else { recipe })
}

fn rise([before, after]: MomentPair) -> f64 {
    after.probability() - before.probability()
}

/// Returns the time of each decision: that of the event that caused it, but never earlier than the decision before.
fn times(decisions: &[Decision], trace: &NumberedEvents) -> Vec<u64> {
    let mut last = 0;
    let mut times = Vec::new();
    for decision in decisions {
        last = trace.at(decision.cause).unwrap_or(0).max(last);
        times.push(last);
    }
    times
}

/// Returns moments that are evenly spaced from the start of the run to its end, as numbers of kept decisions.
fn grid(times: &[u64], end: u64, moments: u64) -> Vec<u64> {
    let mut kept = vec![0];
    for moment in 0..moments {
        let at = (u128::from(end) * u128::from(moment) / u128::from(moments)) as u64;
        kept.push(times.partition_point(|time| *time <= at) as u64);
    }
    kept.push(times.len() as u64);
    kept.dedup();
    kept
}

struct Estimator<'a> {
    pool: Pool,
    recipe: Recipe,
    max_events: Option<u64>,
    failure: ShrinkGoal,
    times: Vec<u64>,
    runs: u64,
    progress: &'a mut dyn FnMut(u64),
    /// The overrides of a continuation that passed, for each moment that has one.
    passing: BTreeMap<u64, Overrides>,
}

impl Estimator<'_> {
    /// Narrows a rise of the probability down to two moments with a single decision between them.
    fn bisect(&mut self, [mut low, mut high]: MomentPair, futures: u64) -> Result<MomentPair, CommandError> {
        // More continuations than for the curve, so that a difference between two moments is not mere chance.
        let futures = 2 * futures;
        if high.kept > low.kept + 1 {
            low = self.estimate(low.kept, futures)?;
            high = self.estimate(high.kept, futures)?;
        }
        while high.kept > low.kept + 1 {
            let middle = self.estimate(low.kept.midpoint(high.kept), futures)?;
            // On a tie take the later half: the failure was not decided before it.
            if rise([low, middle]) > rise([middle, high]) { high = middle } else { low = middle }
        }
        Ok([low, high])
    }

    /// Estimates the probability of the failure after `kept` decisions, from `futures` continuations.
    fn estimate(&mut self, kept: u64, futures: u64) -> Result<FailureEstimate, CommandError> {
        let continuation = |salt| {
            let mut overrides = self.recipe.overrides.clone();
            overrides.redraws.retain(|redraw| redraw.after < kept);
            overrides.redraws.push(Redraw { after: kept, salt });
            // These similar runs may continue from a snapshot, which saves time.
            Recipe { overrides, ..self.recipe.clone() }
                .request()
                .branching(true)
                .within_events(self.max_events)
        };
        let requests: Vec<_> = (0..futures).map(continuation).collect();
        let outcomes = self.pool.run_all(requests.clone())?;
        if let Some(index) = outcomes.iter().position(|outcome| outcome.verdict == Verdict::Holds) {
            self.passing.insert(kept, requests[index].recipe.overrides.clone());
        }
        let failed = outcomes.iter().filter(|outcome| self.failure.matches(outcome)).count() as u64;
        let at_ns = kept.checked_sub(1).map_or(0, |last| self.times[last as usize]);
        self.runs += futures;
        (self.progress)(self.runs);
        Ok(FailureEstimate { at_ns, kept, futures, failed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_evenly_spaced_and_distinct() {
        let times = [0, 0, 10, 20, 20, 90];
        assert_eq!(grid(&times, 100, 10), [0, 2, 3, 5, 6]);
        assert_eq!(grid(&times, 100, 1), [0, 2, 6]);
        assert_eq!(grid(&[5], 5, 4), [0, 1]);
    }
}
