//! Removes the faults of a strategy.

use std::ops::Range;

use super::search::{Done, Search, keep_only};
use crate::campaign::{Recipe, Unit};
use crate::faults::Applied;
use crate::support::error::CommandError;
use crate::support::fault_table::FaultName;
use crate::support::streams::RandomStream;

/// The search ends when this many seeds in a row have shown the failure with none of the parts.
const SEEDS_PER_PART: usize = 12;

impl Search<'_> {
    /// Replaces the planners with their scripts. The run stays the same.
    pub(super) fn pin_scripts(&mut self) -> Done {
        let pinned = self.unit().with_scripts(&self.outcome.scripts);
        if self.candidates.is_exhausted() {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.overrides, pinned.overrides.clone());
        *self.candidates.subject() = pinned;
        if self.overrides == before { Ok(()) } else { self.refresh() }
    }

    fn unit(&mut self) -> Unit {
        Unit { overrides: self.overrides.clone(), ..self.candidates.subject().clone() }
    }

    fn is_walk(&self) -> bool {
        self.outcome.steps.iter().any(Applied::follows_progress) && self.overrides.redraws.is_empty()
    }

    /// Leaves out the faults of a walk that come after the damage is done. Until then the run stays exactly the same.
    pub(super) fn cut_tail(&mut self) -> Done {
        let faults = self.select(|it| {
            matches!(it.stream.as_str().into(), RandomStream::Happens(fault) if fault != FaultName::FINAL_RESTART)
        });
        let mut needed = 0..faults.len();
        while !needed.is_empty() && self.is_walk() {
            let count = needed.start.midpoint(needed.end);
            match self.adopt(keep_only(&self.overrides, &faults, &faults[..count]))? {
                true => needed.end = count,
                false => needed.start = count + 1,
            }
        }
        Ok(())
    }

    /// Deletes faults of a walk together with their waits. The failure then recurs only by chance, so each part is
    /// tried with several seeds.
    pub(super) fn delete_steps(&mut self) -> Done {
        if !self.is_walk() {
            return Ok(());
        }
        self.candidates.reserve(self.candidates.left().div_ceil(4));
        let recipe = Recipe::new(self.unit(), &self.decisions, Vec::new());
        let (mut attempt, mut seeds) = (0, 0);
        while attempt < SEEDS_PER_PART && self.outcome.steps.len() > 1 && !self.candidates.is_exhausted() {
            let (subject, steps) = (self.unit(), self.outcome.steps.clone());
            let parts = parts(steps.len(), attempt);
            let candidate = |nth: usize| {
                let Range { start, end } = parts[nth];
                // With the same seed, the run stays similar up to the first deleted fault.
                let unit = if attempt == 0 { subject.clone() } else { recipe.with_other_seed(seeds + nth) };
                unit.with_steps([&steps[..start], &steps[end..]].concat())
            };
            attempt = if self.switch_to_first(parts.len(), &candidate)? { 0 } else { attempt + 1 };
            seeds += parts.len();
        }
        self.candidates.reserve(0);
        self.refresh()
    }

    /// Lets the faults of a walk wait for times instead of writes. Otherwise removing any write would move them.
    pub(super) fn detach_from_writes(&mut self) -> Done {
        if !self.is_walk() || self.candidates.is_exhausted() {
            return Ok(());
        }
        let (subject, mut steps) = (self.unit(), self.outcome.steps.clone());
        steps.iter_mut().for_each(Applied::forget_progress);
        let recipe = Recipe::new(subject.clone(), &self.decisions, Vec::new());
        let candidate = |nth| {
            if nth == 0 { subject.clone() } else { recipe.with_other_seed(nth) }.with_steps(steps.clone())
        };
        if self.switch_to_first(SEEDS_PER_PART, &candidate)? { self.refresh() } else { Ok(()) }
    }

    /// Continues with the first of these runs that has the failure. Returns whether there is one.
    fn switch_to_first(
        &mut self,
        count: usize,
        candidate: &dyn Fn(usize) -> Unit,
    ) -> Result<bool, CommandError> {
        let Some(outcome) = self.candidates.switch_to_first(count, candidate)? else { return Ok(false) };
        self.outcome = outcome;
        self.overrides.clone_from(&self.candidates.subject().overrides);
        Ok(true)
    }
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
