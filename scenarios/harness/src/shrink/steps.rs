//! Deletes whole steps from a run whose plan follows the progress of the workload.
//!
//! Such a plan draws other faults after each one that is left out. So the search fixes the steps that the run
//! had, and gives parts of them to the injector. The failure then recurs only by chance, so each part is tried with
//! several seeds.

use std::ops::Range;

use stormglass_sim::chance::Decision;

use super::candidates::{Candidates, WorkerCandidates};
use super::costly::{forbid_other_kinds, keep_only};
use super::part::Size;
use crate::campaign::{Recipe, Unit};
use crate::support::error::CommandError;
use crate::support::fault_table::FaultName;
use crate::support::streams::RandomStream;
use crate::weather::Step;

/// The search ends when this many seeds in a row have shown the failure with none of the parts.
const SEEDS_PER_PART: usize = 12;

/// Makes the failing run with the fewest steps the subject of `candidates`. Returns the size of the original run,
/// or `None` if its plan does not follow the workload.
pub(super) fn delete(
    candidates: &mut WorkerCandidates,
    progress: &mut dyn FnMut(&Size),
) -> Result<Option<Size>, CommandError> {
    let mut steps = candidates.latest.outcome.steps.clone();
    if !steps.iter().any(Step::follows_progress) || !candidates.subject().overrides.redraws.is_empty() {
        return Ok(None);
    }
    let decisions = candidates.latest.decisions.clone();
    let before = Size::of(&decisions);
    progress(&before);
    candidates.reserve(candidates.left().div_ceil(4));
    let recipe = Recipe::new(candidates.subject().clone(), &decisions, Vec::new());
    cut_tail(candidates, &mut steps, &decisions)?;
    let (mut attempt, mut seeds) = (0, 0);
    while attempt < SEEDS_PER_PART && steps.len() > 1 && !candidates.is_exhausted() {
        let (parts, subject) = (parts(steps.len(), attempt), candidates.subject().clone());
        let candidate = |nth: usize| {
            let Range { start, end } = parts[nth];
            // With the same seed, the run stays the same up to the first deleted step.
            let unit = if attempt == 0 { subject.clone() } else { recipe.with_other_seed(seeds + nth) };
            unit.with_steps([&steps[..start], &steps[end..]].concat())
        };
        match candidates.switch_to_first(parts.len(), &candidate)? {
            Some(outcome) => (steps, attempt) = (outcome.steps, 0),
            None => attempt += 1,
        }
        seeds += parts.len();
    }
    candidates.reserve(0);
    Ok(Some(before))
}

/// Leaves out the faults that come after the damage is done. Until then the run stays exactly the same.
fn cut_tail(
    candidates: &mut WorkerCandidates,
    steps: &mut Vec<Step>,
    decisions: &[Decision],
) -> Result<(), CommandError> {
    let is_step = |it: &&Decision| {
        it.value != it.calm
            && matches!(it.stream.as_str().into(), RandomStream::Happens(fault) if fault != FaultName::FINAL_RESTART)
    };
    let faults = Vec::from_iter(decisions.iter().filter(is_step).cloned());
    let mut unit = candidates.subject().clone();
    forbid_other_kinds(&mut unit.overrides, decisions);
    let mut needed = 0..faults.len();
    while !needed.is_empty() {
        let count = needed.start.midpoint(needed.end);
        let overrides = keep_only(&unit.overrides, &faults, &faults[..count]);
        match candidates.switch_to_first(1, &|_| Unit { overrides: overrides.clone(), ..unit.clone() })? {
            Some(outcome) => (*steps, needed.end) = (outcome.steps, count),
            None => needed.start = count + 1,
        }
    }
    Ok(())
}

/// Returns the ranges to delete from `count` steps, the most promising first.
fn parts(count: usize, attempt: usize) -> Vec<Range<usize>> {
    // The last step does the damage, and those right before it usually prepare it.
    let kept = [1 + attempt % 2, 3, 4, 5, 7, 10, 15].into_iter().filter(|kept| *kept < count);
    let mut parts = Vec::from_iter(kept.map(|kept| 0..count - kept));
    let size = if count <= 8 { 1 + attempt % 3 / 2 } else { count / (3 + attempt % 4) };
    for part in (0..count).step_by(size).map(|start| start..count.min(start + size)) {
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    parts
}
