//! Decides whether a campaign can expect to finish another run within `--cpu` and `--time`. It expects a run to
//! cost as much as the mean of its story's earlier runs.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{CampaignPlan, TimeSpent};

/// A run is queued at a busy worker only while this many average runs would fit into the budget, since the run ahead of
/// it may take far longer than the mean.
const QUEUE_MARGIN: u32 = 10;

/// The number and the total time of a story's completed runs.
#[derive(Clone, Copy, Default)]
pub(crate) struct StoryCost {
    pub(crate) runs: u64,
    pub(crate) total: TimeSpent,
    /// Whether one of its seeds runs again in the end, to check its determinism.
    pub(crate) has_second_run: bool,
}

impl StoryCost {
    fn mean(&self) -> TimeSpent {
        let runs = self.runs.max(1) as f64;
        TimeSpent { real: self.total.real.div_f64(runs), cpu: self.total.cpu.div_f64(runs) }
    }
}

/// A run that a worker is to make.
#[derive(Clone, Copy)]
pub(crate) struct AssignedRun {
    /// The tag of its request.
    pub(crate) tag: usize,
    pub(crate) story: usize,
    pub(crate) worker: u64,
}

/// The time budgets of a campaign, and the time that is used or reserved. In all methods, `now` is the time that the
/// campaign has used so far.
pub(crate) struct BudgetGate {
    real_budget: Option<Duration>,
    cpu_budget: Option<Duration>,
    stories: Vec<StoryCost>,
    /// The time used before the first seed.
    preparation: TimeSpent,
    /// The time set aside for repeating seeds in the determinism check.
    reserved: TimeSpent,
    in_flight: Vec<AssignedRun>,
    /// The real time at which each worker began its current run.
    began: BTreeMap<u64, Duration>,
    /// The CPU time used until the latest run ended.
    charged: Duration,
}

impl BudgetGate {
    /// Creates the gate. If the campaign was resumed, `stories` has the costs of its earlier runs.
    pub(crate) fn new(plan: &CampaignPlan, stories: Vec<StoryCost>, now: TimeSpent) -> Self {
        let repeated = stories.iter().filter(|story| story.has_second_run);
        Self {
            real_budget: plan.time_ms.map(Duration::from_millis),
            cpu_budget: plan.cpu_budget_ms.map(Duration::from_millis),
            reserved: repeated.fold(TimeSpent::default(), |sum, story| sum + story.mean()),
            stories,
            preparation: now,
            in_flight: Vec::new(),
            began: BTreeMap::new(),
            charged: now.cpu,
        }
    }

    /// Returns whether the run may start, and if so counts it as in flight. A refused run may fit after another has ended.
    pub(crate) fn admit(&mut self, run: AssignedRun, now: TimeSpent) -> bool {
        let is_queued = self.in_flight.iter().any(|other| other.worker == run.worker);
        if self.real_budget.or(self.cpu_budget).is_some() && !self.has_room(run.story, is_queued, now) {
            return false;
        }
        if !is_queued {
            self.began.insert(run.worker, now.real);
        }
        self.in_flight.push(run);
        true
    }

    /// Learns the cost of a run that has just ended.
    pub(crate) fn finish(&mut self, tag: usize, now: TimeSpent) {
        let Some(index) = self.in_flight.iter().position(|run| run.tag == tag) else { return };
        let run = self.in_flight.swap_remove(index);
        // The worker's next run begins now.
        let began = self.began.insert(run.worker, now.real).unwrap_or_default();
        let cost = now.saturating_sub(TimeSpent { real: began, cpu: self.charged });
        self.charged = now.cpu;
        let story = &mut self.stories[run.story];
        // The determinism check costs as much as the first run, since neither starts from a boot snapshot.
        if story.runs == 0 && story.has_second_run {
            self.reserved = self.reserved + cost;
        }
        story.runs += 1;
        story.total = story.total + cost;
    }

    /// Returns whether the budgets cover the time so far, the reserve, the runs in flight, and a new run of `story`.
    fn has_room(&self, story: usize, is_queued: bool, now: TimeSpent) -> bool {
        if self.stories[story].runs == 0 {
            return !is_queued && self.has_room_for_unmeasured(story, now);
        }
        let mean = self.stories[story].mean();
        let margin = if is_queued { QUEUE_MARGIN } else { 1 };
        // The runs in flight are parallel to the new one, so they add only CPU time.
        let in_flight: Duration = self.in_flight.iter().map(|run| self.stories[run.story].mean().cpu).sum();
        let expected = TimeSpent { real: mean.real * margin, cpu: mean.cpu * margin + in_flight };
        self.fits(now + self.reserved + expected)
    }

    fn has_room_for_unmeasured(&self, story: usize, now: TimeSpent) -> bool {
        if self.in_flight.iter().any(|run| run.story == story) {
            // In parallel with the first seed, another takes no more real time, but an unknown amount of CPU time.
            return self.cpu_budget.is_none() && self.fits(now);
        }
        // A story without runs is undecided, so a slow rehearsal or corpus must not displace its first seed.
        let is_very_first_run = self.began.is_empty();
        is_very_first_run || self.fits(now.saturating_sub(self.preparation))
    }

    fn fits(&self, times: TimeSpent) -> bool {
        self.real_budget.is_none_or(|budget| times.real <= budget)
            && self.cpu_budget.is_none_or(|budget| times.cpu <= budget)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many runs of `seconds` each start, after a rehearsal of the same length.
    fn admitted(plan: &CampaignPlan, workers: u64, seconds: u64) -> usize {
        let cost = Duration::from_secs(seconds);
        let mut now = TimeSpent { real: cost, cpu: cost };
        let story = StoryCost { has_second_run: true, ..StoryCost::default() };
        let mut admission = BudgetGate::new(plan, vec![story], now);
        let mut tag = 0;
        loop {
            let first = tag;
            for worker in (0..workers).chain(0..workers) {
                tag += usize::from(admission.admit(AssignedRun { tag, story: 0, worker }, now));
            }
            if tag == first {
                return tag;
            }
            now.real += cost;
            for ended in first..tag {
                now.cpu += cost;
                admission.finish(ended, now);
            }
        }
    }

    #[test]
    fn the_cpu_budget_holds_with_any_number_of_workers() {
        let plan = CampaignPlan { cpu_budget_ms: Some(60_000), ..CampaignPlan::default() };
        for workers in [1, 2, 64] {
            assert_eq!([1, 11, 25, 100].map(|seconds| admitted(&plan, workers, seconds)), [58, 3, 1, 1]);
        }
    }

    #[test]
    fn all_workers_use_the_real_time() {
        let plan = CampaignPlan { time_ms: Some(60_000), ..CampaignPlan::default() };
        assert_eq!([11, 25, 100].map(|seconds| admitted(&plan, 4, seconds)), [12, 4, 1]);
    }
}
