//! Finds a shorter run with the same failure.
//!
//! In a run of thousands of messages, a change of one decision changes everything after it, and the new run has the
//! same failure only by chance. So decisions cannot be *calmed* (set to their fault-free values) one by one. Instead,
//! each attempt is a *redraw*: it keeps the fault plan and draws the later decisions again. It is stopped when it has
//! as many events as the shortest failing run so far. On average each success halves the length of the run.

use stormglass_sim::chance::{Decision, Overrides, Redraw};

use super::part::{RunPart, RunSize, is_independent, is_preemption};
use super::search::{BUDGET_DIVISOR, PassResult, Shrinker, calm_streams_of};
use crate::outcome::Verdict;
use crate::support::CommandError;

/// The most decisions that are worth calming one by one.
pub(super) const MAX_SINGLE_DECISIONS: usize = 200;

/// The fewest attempts at the next shorter run. A large budget allows more, since short runs are rare but cheap.
const MIN_ATTEMPTS: u64 = 200;

/// The point of a run after which all decisions are drawn again.
pub(super) struct RedrawPoint {
    /// The number of decisions before it.
    after: u64,
    /// The other overrides of the run.
    base: Overrides,
}

impl RedrawPoint {
    /// Returns the run with other decisions after this point, which depend on `salt`.
    fn redraw(&self, salt: u64) -> Overrides {
        let redraw = Redraw { after: self.after, salt };
        Overrides { redraws: vec![redraw], ..self.base.clone() }
    }
}

impl Shrinker<'_> {
    /// Calms whole streams, and looks for other runs with the same failure: one without preemptions, and a shorter one.
    pub(super) fn find_other_run(&mut self) -> PassResult {
        let original = self.redraw_point();
        if RunSize::of(&self.decisions).faults() == 0 {
            self.remove_stalls()?;
        }
        self.calm_all_streams()?;
        if self.overrides.redraws.is_empty() {
            self.find_without_preemptions()?;
            self.find_shorter(&original)?;
        }
        Ok(())
    }

    /// Looks for a shorter run by redrawing the current one. If too many decisions remain, also redraws from
    /// `original`, the run before its streams were calmed, in which the failure may be more likely.
    pub(super) fn find_shorter(&mut self, original: &RedrawPoint) -> PassResult {
        self.redraw_from(&self.redraw_point())?;
        let remaining = self.count_removable();
        let before = (self.overrides.clone(), self.all_overridden);
        if remaining <= MAX_SINGLE_DECISIONS || !self.redraw_from(original)? {
            return Ok(());
        }
        self.calm_all_streams()?;
        self.redraw_from(&self.redraw_point())?;
        // The new run has fewer events, but may have more decisions left to calm. If so, return to the old one.
        if self.count_removable() >= remaining {
            (self.overrides, self.all_overridden) = before;
            self.refresh()?;
        }
        Ok(())
    }

    /// Looks for a run with the same failure and without preemptions, if the current run has preemptions and faults.
    /// Removing a single preemption moves the later faults to other operations, so each one falsely seems necessary.
    fn find_without_preemptions(&mut self) -> PassResult {
        if RunSize::of(&self.decisions).faults() == 0 || self.active_decisions(is_preemption).is_empty() {
            return Ok(());
        }
        let preemptions: Vec<_> =
            self.decisions.iter().filter(|decision| is_preemption(decision)).cloned().collect();
        let mut point = self.redraw_point();
        point.base = calm_streams_of(&point.base, &preemptions);
        let attempts = (self.candidates.runs_left() / 4).min(MIN_ATTEMPTS);
        let redrawn = |salt: usize| point.redraw(salt as u64);
        let Some(found) = self.candidates.first_failing(attempts as usize, &redrawn)? else { return Ok(()) };
        let before = std::mem::replace(&mut self.overrides, redrawn(found));
        self.refresh()?;
        // The new run is of use only if it still fails with an override for each decision instead of the redraw.
        if self.replace_redraws()? {
            return self.calm_all_streams();
        }
        self.overrides = before;
        self.refresh()
    }

    /// Returns the point of the current run after the weather was drawn. Calm streams stay calm after it.
    pub(super) fn redraw_point(&self) -> RedrawPoint {
        RedrawPoint { after: fault_plan_end(&self.decisions), base: self.overrides.clone() }
    }

    /// Switches to ever shorter redraws from `point` while too many decisions remain. Returns whether it found any.
    fn redraw_from(&mut self, point: &RedrawPoint) -> Result<bool, CommandError> {
        let (mut is_shorter, mut salt) = (false, 0);
        // A liveness violation always takes its time, and a run that ended its process has no count of events.
        let can_be_shorter = self.outcome.verdict == Verdict::Safety && self.outcome.digest.is_some();
        while can_be_shorter && self.count_removable() > MAX_SINGLE_DECISIONS {
            let events = self.outcome.events;
            let attempts = (self.candidates.runs_left() / BUDGET_DIVISOR).max(MIN_ATTEMPTS);
            self.candidates.limit_events(Some(events - 1));
            let redrawn = |nth: usize| point.redraw(salt + nth as u64);
            let Some(found) = self.candidates.first_failing(attempts as usize, &redrawn)? else { break };
            let before = std::mem::replace(&mut self.overrides, redrawn(found));
            self.refresh()?;
            if !self.replace_redraws()? {
                self.candidates.limit_events(Some(events));
                self.overrides = before;
                self.refresh()?;
                break;
            }
            (is_shorter, salt) = (true, salt + found as u64 + 1);
        }
        self.candidates.limit_events(None);
        Ok(is_shorter)
    }

    /// Returns the number of single decisions that can still be calmed.
    pub(super) fn count_removable(&self) -> usize {
        let is_single = |decision: &Decision| {
            RunPart::of(&decision.stream).has_single_decisions() && is_independent(decision)
        };
        self.active_decisions(is_single).len()
    }
}

/// Returns the number of decisions until the fault plan is drawn. They are kept, since the failure needs its faults.
fn fault_plan_end(decisions: &[Decision]) -> u64 {
    let is_weather = |decision: &&Decision| RunPart::of(&decision.stream) == RunPart::Weather;
    let Some(first) = decisions.iter().find(is_weather) else { return 0 };
    let is_of_plan = |decision: &Decision| is_weather(&decision) && decision.cause == first.cause;
    decisions.iter().rposition(is_of_plan).map_or(0, |last| last as u64 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fault_plan_ends_with_the_first_decisions_of_the_weather() {
        let decision = |stream: &str, cause| Decision {
            stream: stream.into(),
            index: 0,
            kind: "below".into(),
            value: 1,
            calm: 0,
            cause,
        };
        let run = [
            ("story/servers", 1),
            ("weather/loss", 2),
            ("workload", 2),
            ("weather/crashes", 2),
            ("weather/loss", 7),
        ];
        let run = run.map(|(stream, cause)| decision(stream, cause));
        assert_eq!([0, 1, 2, 4, 5].map(|length| fault_plan_end(&run[..length])), [0, 0, 2, 4, 4]);
    }
}
