//! Makes the runs of a [`Campaign`], in three stages: the corpus, the rehearsals, and the
//! seeds. In each stage, `known` lists the failures that the user has accepted, past which a run continues.

use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;

use super::blocks::SeedBlocks;
use super::tally::rehearsal::{self, RehearsalSummary};
use super::{
    AssignedRun, BudgetGate, Campaign, KeptFinding, KnownFailures, Pool, Recipe, RunRequest, SavedRun,
    StoryTally, cannot_write,
};
use crate::outcome::{Failure, RunOptions, RunResult, StoryKind, Tolerance};
use crate::run::source_coverage;
use crate::story::StoryDefinition;
use crate::support::claims::resolve;
use crate::support::{CommandError, print_wrapped_note};

/// The CPU time of a batch of quick seeds, and their maximum number.
const BATCH_SECONDS: f64 = 0.05;
const MAX_BATCH: usize = 64;

/// What a campaign reports while it runs.
pub(crate) enum CampaignEvent<'a> {
    /// A run with a new failure that is not known, or a failed run of the corpus.
    Failure(&'a RunResult),
    /// This many runs of a batch have passed, and these are the tallies with them.
    Passed(u64, &'a [StoryTally]),
    /// Another run was counted, and these are the tallies with it.
    Counted(&'a RunRequest, &'a RunResult, &'a [StoryTally]),
}

type ReportEvent<'a> = &'a mut dyn FnMut(CampaignEvent<'_>) -> io::Result<()>;

impl Campaign {
    /// Replays the findings of the corpus, unless there is none or it has already run. Returns its folder and a summary.
    /// If `is_verbose`, a finding that is shown to be fixed gets a note too.
    pub(crate) fn run_corpus(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        is_verbose: bool,
        report: ReportEvent<'_>,
    ) -> Result<Option<(PathBuf, String)>, CommandError> {
        let (Some(folder), Some(mut corpus)) = (self.state.corpus.clone(), self.corpus.take()) else {
            return Ok(None);
        };
        let cpu_ms = self.cpu_clock(pool);
        corpus.has_open_bugs = resolve(&folder) == resolve(&self.folder);
        for (kept, replay) in corpus.replay(pool, known)? {
            self.count_corpus_run(kept.finding.renewed(replay), &corpus.fixed_bugs(&kept), known, report)?;
        }
        while let Some((kept, status)) = corpus.verify_next(&self.stories, pool, &drop)? {
            if is_verbose || !status.is_fixed() {
                print_wrapped_note(status.in_corpus(&kept.path, str::to_owned));
            }
            if let Some(failed) = status.finding() {
                self.count_corpus_run(failed.clone(), &corpus.fixed_bugs(&kept), known, report)?;
            }
        }
        for tally in &mut self.state.tallies {
            tally.has_unverified_finding = corpus.is_undecided(&tally.story);
        }
        self.state.corpus_skipped = corpus.unverified.clone();
        self.state.cpu_ms = cpu_ms();
        self.state.corpus = None;
        Ok(Some((folder, self.corpus.insert(corpus).summary())))
    }

    /// Saves and reports a failed run of the corpus, which is counted apart from the seeds. A failure that repeats one
    /// of `fixed` is a regression, even if it is listed as known.
    fn count_corpus_run(
        &mut self,
        run: SavedRun,
        fixed: &[&Failure],
        known: &KnownFailures,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let Some(outcome) = &run.expected else { return Ok(()) };
        let kept = self.keep_failures(&run, &outcome.failures)?;
        let tally = self.tally_of(&run.recipe.story)?;
        let regressions: Vec<_> =
            fixed.iter().flat_map(|old| outcome.recurrences(old, Tolerance::OtherBuild)).collect();
        tally.regressions.extend(regressions.iter().map(|failure| failure.key()));
        let has_unknown = outcome.failures.iter().any(|it| known.entry(it, &run.recipe.story).is_none());
        for (index, KeptFinding { path, finding }) in kept.iter().enumerate() {
            // Refer to the file, unless story, seed, bug and schedule are enough to replay the failure.
            let file = (kept.len() > 1 || !run.recipe.is_plain()).then(|| path.display().to_string());
            let named = RunResult { file, ..outcome.clone() };
            if index == 0 && (!regressions.is_empty() || has_unknown) {
                report(CampaignEvent::Failure(&named))?;
            }
            let failures = finding.failures().into_iter().cloned().collect();
            tally.corpus_failures.insert(named.reference(), RunResult { failures, ..named });
        }
        Ok(())
    }

    /// Runs each cluster test once without faults, unless seeds have already run. Returns these runs. `titles` describes a
    /// run's failures.
    pub(crate) fn rehearse(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        titles: fn(&RunResult) -> String,
    ) -> Result<Vec<RunResult>, CommandError> {
        let stories = self.chosen.iter().filter(|story| self.done() == 0 && rehearsal::is_possible(story));
        let recipes = stories.map(|story| Recipe {
            rules: RunOptions { settings: self.plan().setting_rules(), ..known.rules(story.name()) },
            ..rehearsal::recipe(story)
        });
        let outcomes = pool.run_all(recipes.collect())?;
        for outcome in &outcomes {
            if outcome.examination.rehearsal.has_begun {
                self.controls.insert(outcome.story.clone(), outcome.as_controls());
            }
            for tally in self.state.tallies.iter_mut().filter(|tally| tally.story == outcome.story) {
                tally.rehearsal = RehearsalSummary::of(outcome, titles);
            }
        }
        Ok(outcomes)
    }

    /// Runs the plan's remaining seeds, until no further run fits into the budget or `stop` is set.
    ///
    /// The pool calls `next` when a worker has room, and `done` with each result. They share state through `RefCell`s.
    pub(crate) fn run(
        &mut self,
        pool: &mut Pool,
        known: &KnownFailures,
        stop: &Cell<bool>,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let stories = self.chosen.clone();
        // Group the seeds by boot snapshot, following the story that shares snapshots over the widest range of seeds.
        let widest = stories.iter().filter_map(|story| story.starts).max_by_key(|starts| starts.block());
        let has_deadline = self.plan().time_ms.is_some() || self.plan().cpu_budget_ms.is_some();
        let mut blocks = SeedBlocks::new(self.remaining_requests(&stories, known), widest, has_deadline);
        let cpu_ms = self.cpu_clock(pool);
        let timer = self.timer();
        let budget = RefCell::new(BudgetGate::new(self.plan(), self.state.costs(&stories), timer.read()));
        // The callers need each result of an executable, and a budget needs the cost of each run.
        let has_batches =
            !has_deadline && matches!(&stories[..], [only] if only.profile() == StoryKind::Linked);
        let (passed, last_tag, cpu_seconds) =
            (pool.passed.clone(), pool.last_tag.clone(), pool.cpu_seconds());
        let (done_before, seconds_before) = (self.done(), cpu_seconds.get());
        let campaign = RefCell::new(self);
        let error = RefCell::new(None);
        let has_error = || error.borrow().is_some();
        let mut next = |worker| {
            if stop.get() || campaign.borrow().state.tallies.iter().all(StoryTally::cannot_work) {
                return None;
            }
            let mut request = blocks.next_if(worker, |request| {
                let run = AssignedRun { tag: request.tag, story: request.tag % stories.len(), worker };
                !has_deadline || budget.borrow_mut().admit(run, timer.read())
            })?;
            // A batch is small compared with the runs so far, so that an early failure ends the campaign early.
            let done = campaign.borrow().done() - done_before;
            let size = ((BATCH_SECONDS * done as f64 / (cpu_seconds.get() - seconds_before)) as u64)
                .min(done / 8) as usize;
            while has_batches && request.batch.len() + 1 < size.min(MAX_BATCH) {
                let tag = request.tag + request.batch.len() + 1;
                let Some(next) = blocks.next_if(worker, |next| next.tag == tag) else { break };
                request.batch.push((next.recipe.seed, next.recipe.schedule));
            }
            Some(request)
        };
        let mut done = |request: &RunRequest, outcome: RunResult| {
            // After an error nothing is counted: when the campaign is resumed, it repeats these runs.
            if has_error() {
                return;
            }
            let mut campaign = campaign.borrow_mut();
            if has_deadline {
                budget.borrow_mut().finish(request.tag, timer.read());
            }
            campaign.keep_if_first(request, &outcome);
            campaign.state.charge(request.tag as u64, cpu_ms());
            let counted = passed
                .take()
                .into_iter()
                .try_for_each(|(first, sum)| campaign.count_passes(first, &sum, report));
            *error.borrow_mut() = counted.and_then(|()| campaign.count_run(request, outcome, report)).err();
            // Earlier seeds still run, so that the first failure does not depend on the number of workers.
            if stop.get() && last_tag.get() == usize::MAX {
                last_tag.set(request.tag);
            }
        };
        let pool_result = pool.drive_by_worker(&mut next, &mut done, &has_error);
        last_tag.set(usize::MAX);
        if let Some(error) = error.into_inner() {
            // The tallies may have a run that is not marked as done, so the last saved state stays.
            return Err(error);
        }
        if pool_result.is_err() {
            campaign.into_inner().save_state()?;
        }
        Ok(pool_result?)
    }

    /// Returns the requests for the runs that are not done. The tag of each is the run's index in the plan.
    fn remaining_requests<'a>(
        &self,
        stories: &'a [StoryDefinition],
        known: &KnownFailures,
    ) -> impl Iterator<Item = RunRequest> + use<'a> {
        let plan = self.plan().clone();
        let coverage = plan.records_coverage.then(|| source_coverage::folder::of_state(&self.state_file));
        let options_of = |story: &String| RunOptions {
            strategy: plan.strategy,
            settings: plan.setting_rules(),
            ..known.rules(story)
        };
        let options: Vec<_> = plan.stories.iter().map(options_of).collect();
        let (controls, command) = (self.controls.clone(), self.command.clone());
        self.state.remaining_runs().map_while(move |index| {
            let (story, seed) = plan.run(index)?;
            let recipe = plan.schedule.recipe(&stories[story], seed, plan.bug.as_deref());
            let (rules, controls) = (options[story].clone(), controls.get(&recipe.story).cloned());
            let mut request = Recipe { rules, controls, command: command.clone(), ..recipe }.request();
            request.outputs.coverage.clone_from(&coverage);
            Some(request.branching(stories[story].starts.is_some()).tagged(usize::try_from(index).ok()?))
        })
    }

    /// Counts the passes of a batch, whose first run has this index.
    fn count_passes(
        &mut self,
        first: usize,
        sum: &StoryTally,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        self.state.tallies[0].merge(sum);
        (0..sum.runs).for_each(|n| self.state.mark_done(first as u64 + n));
        Ok(report(CampaignEvent::Passed(sum.runs, &self.state.tallies))?)
    }

    /// Counts a run and saves the state. Reports a new failure, and saves a finding if the tally asks for one.
    fn count_run(
        &mut self,
        request: &RunRequest,
        mut outcome: RunResult,
        report: ReportEvent<'_>,
    ) -> Result<(), CommandError> {
        let known = outcome.failures.iter().filter(|failure| outcome.rules.knows(failure)).count();
        let has_unknown = known < outcome.failures.len();
        self.corpus.iter().for_each(|corpus| corpus.withdraw_fixes(&outcome));
        let saves_findings = self.lock.is_some();
        // A replay by seed alone may stop at the known failure and miss the others, so refer to the finding.
        if saves_findings && known > 0 && outcome.failures.len() > 1 {
            let path = SavedRun::new(&request.recipe, outcome.clone()).path_in(&self.folder);
            outcome.file = Some(path.display().to_string());
        }
        let update = self.tally_of(&outcome.story)?.count(&outcome);
        let saved = if saves_findings && update.needs_file {
            self.keep_samples(&request.recipe, &outcome)
        } else {
            Ok(())
        };
        // Report the failure even if it could not be saved.
        if update.is_new && has_unknown {
            report(CampaignEvent::Failure(&outcome))?;
        }
        saved?;
        self.state.mark_done(request.tag as u64);
        if self.state.is_save_due() {
            self.save_state()?;
        }
        Ok(report(CampaignEvent::Counted(request, &outcome, &self.state.tallies))?)
    }

    fn tally_of(&mut self, story: &str) -> Result<&mut StoryTally, CommandError> {
        let tally = self.state.tallies.iter_mut().find(|tally| tally.story == story);
        tally
            .ok_or_else(|| CommandError::Internal(format!("a worker ran `{story}`, which was not asked for")))
    }

    /// Saves the findings that the tally wants of a run, and tells it their names. The run's first failure always gets
    /// one, since the text of the run may refer to it.
    fn keep_samples(&mut self, recipe: &Recipe, outcome: &RunResult) -> Result<(), CommandError> {
        let tally = self.tally_of(&outcome.story)?;
        let mut wanted = outcome.failures.clone();
        wanted.retain(|it| outcome.failures.first() == Some(it) || tally.file_of(it, outcome.seed).is_some());
        let kept = self.keep_failures(&SavedRun::new(recipe, outcome.clone()), &wanted)?;
        let tally = self.tally_of(&outcome.story)?;
        // If two findings stand for a failure, the earlier one gives the name.
        for KeptFinding { path, finding } in kept.iter().rev() {
            for failure in finding.failures() {
                if let (Some(file), Some(name)) = (tally.file_of(failure, outcome.seed), path.file_name()) {
                    *file = name.display().to_string();
                }
            }
        }
        Ok(())
    }

    /// Saves as many findings of a run as it takes for each of `failures` to have one.
    fn keep_failures(&self, run: &SavedRun, failures: &[Failure]) -> Result<Vec<KeptFinding>, CommandError> {
        let mut all = Vec::<KeptFinding>::new();
        for failure in failures {
            if all.iter().all(|kept| !kept.finding.failures().contains(&failure)) {
                let kept = run.clone().led_by(failure).keep_in(&self.folder, Some(&self.stories));
                all.push(kept.map_err(|error| cannot_write(&self.folder, &error))?);
            }
        }
        Ok(all)
    }

    /// Returns a function that reads the CPU milliseconds of the campaign's runs, including those before a resumption.
    fn cpu_clock(&self, pool: &Pool) -> impl Fn() -> u64 + use<> {
        let earlier_ms = self.state.cpu_ms;
        let seconds = pool.cpu_seconds();
        let at_start = seconds.get();
        move || earlier_ms + ((seconds.get() - at_start) * 1e3) as u64
    }
}
