//! The passes of the shrinker for the preemptions of linked processes: none at all, a single one, and none that lets time pass.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::chance::{Decision, Overrides};

use super::part::is_preemption;
use super::search::{PassResult, Shrinker};

/// Stalls are shortened only in runs with at most this many preemptions. With more, shortening one reorders the
/// others, so a pass would not show that the stall was needed.
const FEW_PREEMPTIONS: usize = 16;

/// The maximum number of runs in the search for one preemption that causes the failure by itself.
const SINGLE_PREEMPTIONS: usize = 200;

impl Shrinker<'_> {
    /// Returns whether the run has executables, since only they draw a speed.
    pub(super) fn has_executables(&self) -> bool {
        self.decisions.iter().any(|decision| decision.stream.starts_with("speed/"))
    }

    /// Tries the run with one worker and without preemptions. Most failures are not races and recur without them,
    /// which makes all later candidates cheaper.
    pub(super) fn try_one_worker(&mut self) -> PassResult {
        if self.has_executables() || self.active_decisions(is_preemption).is_empty() {
            return Ok(());
        }
        if self.adopt(with_one_worker(self.overrides.clone()))? {
            return Ok(());
        }
        self.try_similar_storms(with_one_worker)
    }

    /// Looks for a run with a single preemption, at any of the current run's decisions. Several may only seem necessary,
    /// because removing one hands a task to another thread, whose points are counted differently.
    pub(super) fn try_single_preemptions(&mut self) -> PassResult {
        if self.has_executables()
            || self.active_decisions(is_preemption).len() < 2
            || !self.overrides.redraws.is_empty()
        {
            return Ok(());
        }
        let base = without_preemptions(self.overrides.clone());
        let mut places =
            Vec::from_iter(self.decisions.iter().filter(|it| is_preemption(it)).take(SINGLE_PREEMPTIONS));
        // A race has its first chance early.
        places.order_by_key(|place| place.index);
        let with_one = |nth: usize| {
            let mut overrides = base.clone();
            overrides.set(places[nth].stream.clone(), places[nth].index, Overrides::SHORTEST_STALL);
            overrides
        };
        let Some(found) = self.candidates.first_failing(places.len(), &with_one)? else { return Ok(()) };
        self.overrides = with_one(found);
        self.refresh()
    }

    /// Replaces each stall by one that only lets the other threads run, and notes the longest that the failure needs.
    pub(super) fn shorten_stalls(&mut self) -> PassResult {
        let preemptions = self.active_decisions(is_preemption);
        if self.has_executables() || preemptions.len() > FEW_PREEMPTIONS || !self.overrides.redraws.is_empty()
        {
            return Ok(());
        }
        let is_long = |stall: &Decision| is_preemption(stall) && stall.value > Overrides::SHORTEST_STALL;
        for stall in self.active_decisions(is_long) {
            let mut overrides = self.overrides.clone();
            overrides.set(stall.stream, stall.index, Overrides::SHORTEST_STALL);
            self.adopt(overrides)?;
        }
        if !self.candidates.is_exhausted() {
            let longest = self.active_decisions(is_long).iter().map(|stall| stall.value).max();
            self.needed_stall = longest.map(Duration::from_nanos);
        }
        Ok(())
    }
}

pub(super) fn without_preemptions(mut overrides: Overrides) -> Overrides {
    overrides.points.retain(|stream, _| !stream.starts_with("switches/"));
    overrides.calm(Overrides::SWITCHES);
    overrides
}

/// The number of workers is no decision if the story fixes it, so the preemptions are turned off as well.
fn with_one_worker(mut overrides: Overrides) -> Overrides {
    overrides.points.remove(Overrides::WORKERS);
    overrides.calm(Overrides::WORKERS);
    without_preemptions(overrides)
}
