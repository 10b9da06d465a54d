//! Runs the trials of `stormglass exec --faults`, and counts the sites that they have tried.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use super::programs::{ExecCampaign, millis};
use super::progress::Progress;
use crate::campaign::{Recipe, RunRequest, Workers};
use crate::outcome::{RunOrigin, RunResult};
use crate::report;
use crate::support::CommandResult;
use crate::sweep::{SiteTrial, SiteTrials, SweepExtent};

const CLAIM: &str = "after each fault, the program runs again and the check passes";

/// Gets each trial with its result, and with its text if it has a failure that is new and not known.
type TrialDone<'a> = &'a mut dyn FnMut(usize, &SiteTrial, RunResult, Option<String>) -> std::io::Result<()>;

impl ExecCampaign {
    /// Counts a run of the only program. Returns its text if it has a failure that is new and not known.
    pub fn count(&mut self, outcome: &RunResult) -> Option<String> {
        let is_new = self.tallies[0].count(outcome).is_new;
        let named =
            RunResult { story: self.plan.stories[0].clone(), lineage: RunOrigin::Seed, ..outcome.clone() };
        (is_new && !outcome.failures.iter().all(|failure| self.knows(failure)))
            .then(|| report::verdict(&named, false))
    }

    /// Runs the trials in their order, as variations of `recipe`, as far as the budgets allow. Each worker takes whole
    /// sites, whose trials continue from the same snapshot. `done` also gets the position of each trial in that order.
    pub fn sweep(
        &mut self,
        recipe: &Recipe,
        sites: &[SiteTrials],
        workers: Workers,
        done: TrialDone<'_>,
    ) -> CommandResult<()> {
        let trials = Vec::from_iter(
            sites.iter().enumerate().flat_map(|(at, site)| site.trials.iter().map(move |it| (at, it))),
        );
        self.story.claim = CLAIM;
        let most = self.plan.seeds.map_or(trials.len(), |most| trials.len().min(most as usize));
        let mut open = Vec::from_iter(sites.iter().map(|site| site.trials.len()));
        let (mut waiting, mut reserved) = ((0..most).peekable(), BTreeMap::<u64, VecDeque<usize>>::new());
        let (timer, budget, error) = (self.timer, self.cpu_left, RefCell::new(None));
        let mut next = |worker| {
            let mut own = reserved.remove(&worker).unwrap_or_default();
            if own.is_empty() {
                own = match waiting.peek() {
                    Some(&first) => {
                        std::iter::from_fn(|| waiting.next_if(|at| trials[*at].0 == trials[first].0))
                            .collect()
                    }
                    // The pool ends when a worker gets nothing, so this one helps another, or takes over from a dead one.
                    None => reserved
                        .values_mut()
                        .max_by_key(|rest| rest.len())
                        .map(|rest| rest.split_off(rest.len() / 2))?,
                };
            }
            let own = reserved.entry(worker).or_insert(own);
            let tag = own.pop_front().filter(|_| budget.is_none_or(|budget| timer.read().cpu < budget))?;
            let trial = Recipe { overrides: trials[tag].1.overrides(), ..recipe.clone() };
            Some(trial.request().branching(true).tagged(tag))
        };
        let (progress, mut pool) =
            (Progress::of_campaign(Some(most as u64), self.reports.verbose), workers.pool());
        let mut failed = BTreeMap::<_, BTreeMap<_, _>>::new();
        let mut count = |request: &RunRequest, outcome: RunResult| {
            let (site, trial) = trials[request.tag];
            if outcome.tested.exercised.sites.values().any(|struck| *struck > 0)
                || outcome.verdict.is_failure()
            {
                open[site] -= 1;
            }
            for failure in &outcome.failures {
                failed.entry(failure.key()).or_default().insert(request.tag, trial.clone());
            }
            let text = self.count(&outcome);
            progress.step_and(|| format!("{} failed", report::VerdictCounts::of(&self.tallies).failed));
            if let Err(why) = progress.aside(|| done(request.tag, trial, outcome, text)) {
                error.replace(Some(why));
            }
        };
        let ran = pool.drive_by_worker(&mut next, &mut count, &|| error.borrow().is_some());
        self.cpu_ms[0] = millis(timer.read().cpu);
        // The sweep has its own count, which tells stacks apart.
        self.tallies[0].tested.exercised.sites.clear();
        let untried = sites.iter().zip(open).filter(|(_, open)| *open > 0);
        let untried = Vec::from_iter(untried.map(|(site, _)| site.name.clone()));
        self.extent =
            Some(SweepExtent { tried: sites.len() - untried.len(), total: sites.len(), untried, failed });
        Ok(error.into_inner().map_or(ran, Err)?)
    }
}
