//! Runs the trials of `stormglass exec --faults`, and counts the sites that they have tried.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use super::programs::{ExecCampaign, millis};
use super::progress::Progress;
use crate::campaign::{RunRequest, Workers};
use crate::outcome::{EXEC, Failure, RunOrigin, RunResult, StoryKind};
use crate::report;
use crate::story::Story;
use crate::support::{CommandResult, counted};
use crate::sweep::{SWEPT_KINDS, SiteTrial, SiteTrials};
use crate::weather::Kind;

const CLAIM: &str = "after each fault, the check passes and the program runs again";

/// How far a sweep has come.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SweepExtent {
    /// The number of sites at which all trials have run, and their faults have struck.
    pub tried: usize,
    /// The number of all sites.
    pub total: usize,
    /// The names of the other sites.
    pub untried: Vec<String>,
    /// The trials that have each failure, by its key and by their positions.
    #[serde(skip)]
    failed: BTreeMap<String, BTreeMap<usize, SiteTrial>>,
}

impl SweepExtent {
    pub(super) fn summary(&self) -> String {
        format!("{} of {} tried", self.tried, counted(self.total as u64, "site"))
    }

    /// Returns a line for each kind of fault that has caused a failure, with its first place.
    pub(super) fn causes(&self, failure: &Failure) -> Vec<String> {
        let trials = || self.failed.get(&failure.identity.key()).into_iter().flat_map(BTreeMap::values);
        let line = |kind: Kind| {
            let of_kind = || trials().filter(|trial| trial.kind == kind);
            let (first, count) = (of_kind().next()?, of_kind().count() as u64);
            let lead = if count > 1 { ", such as one" } else { "" };
            Some(format!("by {}{lead} {}", counted(count, kind.name().noun), first.place()))
        };
        SWEPT_KINDS.into_iter().filter_map(line).collect()
    }

    /// Returns why the sweep cannot pass, whatever its trials have shown.
    pub(super) fn obstacle(&self) -> Option<String> {
        let (first, count) = (self.untried.first()?, self.untried.len() as u64);
        Some(format!("{} not tried in full, such as `{first}`", counted(count, "site")))
    }
}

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

    /// Runs the trials in their order, as variations of `request`, as far as the budgets allow. Each worker takes whole
    /// sites, whose trials continue from the same snapshot. `done` also gets the position of each trial in that order.
    pub fn sweep(
        &mut self,
        request: &RunRequest,
        sites: &[SiteTrials],
        workers: Workers,
        done: TrialDone<'_>,
    ) -> CommandResult<()> {
        let trials = Vec::from_iter(
            sites.iter().enumerate().flat_map(|(at, site)| site.trials.iter().map(move |it| (at, it))),
        );
        self.story = Story::new(EXEC, CLAIM, |_| async {}).with_profile(StoryKind::Command);
        let most = self.plan.seeds.map_or(trials.len(), |most| trials.len().min(most as usize));
        let mut open = Vec::from_iter(sites.iter().map(|site| site.trials.len()));
        let (mut waiting, mut reserved) = ((0..most).peekable(), BTreeMap::<u64, VecDeque<usize>>::new());
        let (timer, budget, error) = (self.timer, self.cpu_left, RefCell::new(None));
        let mut next = |worker| {
            let own = reserved.entry(worker).or_default();
            if own.is_empty() {
                let (site, _) = trials[*waiting.peek()?];
                own.extend(std::iter::from_fn(|| waiting.next_if(|index| trials[*index].0 == site)));
            }
            let tag = own.pop_front().filter(|_| budget.is_none_or(|budget| timer.read().cpu < budget))?;
            Some(RunRequest {
                overrides: trials[tag].1.overrides(),
                may_branch: true,
                tag,
                ..request.clone()
            })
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
                failed.entry(failure.identity.key()).or_default().insert(request.tag, trial.clone());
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
