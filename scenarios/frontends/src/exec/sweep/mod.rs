//! `stormglass exec --faults`: the runs without faults, the trials, and a finding for each different failure.

pub(super) mod files;

use std::path::Path;

use serde::Serialize;
use stormglass_checker::Sort;
use stormglass_harness::Verdict;
use stormglass_harness::internal::sweep::{SWEPT_KINDS, SiteTrials, SweepExtent};
use stormglass_harness::internal::{
    Catalog, CommandResult, EarlyEnd, ExecCampaign, Recipe, RunResult, failure_title, print_json, repeats,
};

use super::Exec;
use super::findings::{FailedRun, SAVED, by_failure};
use super::steps::{Step, Steps, SweepRun};
use super::story::Command;

/// The output of `--json`.
#[derive(Serialize)]
struct Report<'a> {
    from: u64,
    verdict: Verdict,
    sites: Option<&'a SweepExtent>,
    kinds: Vec<FailureJson<'a>>,
}

/// A failure and the trials that have it, in the output of `--json`.
#[derive(Serialize)]
struct FailureJson<'a> {
    name: String,
    id: String,
    trials: usize,
    finding: Option<&'a Path>,
    /// The run of the first trial, preferably with a plain crash.
    failure: &'a RunResult,
}

impl Command {
    fn in_sweep(&self, run: SweepRun) -> Command {
        let steps = Steps { sweep: Some(run), ..self.steps.clone().unwrap_or_default() };
        Command { steps: Some(steps), ..self.clone() }
    }
}

impl Exec {
    /// Sweeps a command, and reports the result even if that ends early.
    pub(super) fn sweep(&self, stories: &Catalog, command: &Command, seed: u64) -> CommandResult {
        let mut campaign =
            ExecCampaign::begin(vec![command.title()], seed, self.seeds, self.cpu, &self.reports)?;
        self.say(&format!("sweep of {}, with seed {seed}", command.title()))?;
        let mut failed = Vec::new();
        let ran = self.run_sweep(stories, &mut campaign, command, seed, &mut failed);
        let again = self.command_with(command, &format!("--from {seed}"));
        let end = ran.err().map(|error| EarlyEnd { error, resume: again.clone() });
        if self.json {
            let (verdict, sites) = (campaign.verdict(end.as_ref()), campaign.extent.as_ref());
            let kinds = by_failure(&failed).into_iter().map(|trials| {
                let (FailedRun { outcome, .. }, failure) = trials[0];
                let (name, finding) = (failure_title(failure, outcome), campaign.finding(0, failure));
                FailureJson { name, id: failure.id(), trials: trials.len(), finding, failure: outcome }
            });
            print_json(&Report { from: seed, verdict, sites, kinds: kinds.collect() })?;
        }
        campaign.publish(end, &|_, _| again.clone())
    }

    /// Makes the runs without faults. Returns the command of the trials and their sites, unless no sweep is possible.
    fn survey(
        &self,
        campaign: &mut ExecCampaign,
        command: &Command,
        seed: u64,
    ) -> CommandResult<Option<(Command, Vec<SiteTrials>)>> {
        let mut controls = vec![SweepRun::Survey];
        if self.check.is_some() {
            controls.extend([false, true].map(|has_succeeded| SweepRun::CheckFirst { has_succeeded }));
        }
        let recipes = controls.into_iter().map(|run| command.in_sweep(run).recipe(seed));
        let runs = self.workers.pool().run_all(recipes.collect::<Result<_, _>>()?)?;
        let passes = |index: usize| runs.get(index).is_some_and(|run| run.verdict == Verdict::Holds);
        let (whole, checks_unfinished, ignores_success) = (&runs[0], passes(1), passes(2));
        let has_passed_once =
            whole.failures.iter().all(|it| Step::SecondRun.has(it) || Step::SecondCheck.has(it));
        let fails_second_check = whole.failures.iter().any(|it| Step::SecondCheck.has(it));
        let survey = whole.survey().filter(|survey| !survey.is_empty());
        campaign.obstacle = match survey {
            _ if !has_passed_once => Some("a sweep needs a run that passes without faults"),
            None => Some("the program changes no file, so no fault can strike it"),
            Some(_) if fails_second_check && !checks_unfinished => Some(
                "the check fails both before the program and after a second run, so it cannot judge an interrupted one",
            ),
            Some(_) => None,
        };
        let Some(survey) = survey.filter(|_| campaign.obstacle.is_none()) else {
            let text = if has_passed_once { None } else { campaign.count(whole) };
            text.iter().try_for_each(|text| self.say(text))?;
            return Ok(None);
        };
        let warnings = [
            (
                self.check.is_some() && !checks_unfinished,
                "the check fails before the program has run, so after an interrupted run it waits for the second one",
            ),
            (
                self.check.is_none(),
                "without --check, only signals, hangs and a second run that fails are found",
            ),
            (
                ignores_success,
                "the check passes before the program has run, even with STORMGLASS_SUCCEEDED=1, so it cannot notice that its work is lost",
            ),
            (
                fails_second_check,
                "the check fails if the program runs twice, so that failure is accepted after each second run",
            ),
        ];
        campaign
            .warnings
            .extend(warnings.into_iter().filter_map(|(applies, text)| applies.then_some(text.to_owned())));
        let of_second_run = whole.failures.iter().map(|failure| failure.id_without_fault()).collect();
        let mut command = command.in_sweep(SweepRun::Trial { checks_unfinished, of_second_run });
        command.steps.get_or_insert_default().usual_lines = whole.usual_lines();
        Ok(Some((command, survey.plan(&SWEPT_KINDS))))
    }

    /// Runs the trials and keeps their failures. `failed` gets the trials that fail, those with a plain crash first.
    fn run_sweep(
        &self,
        stories: &Catalog,
        campaign: &mut ExecCampaign,
        command: &Command,
        seed: u64,
        failed: &mut Vec<FailedRun>,
    ) -> CommandResult<()> {
        let Some((command, sites)) = self.survey(campaign, command, seed)? else { return Ok(()) };
        let recipe = command.recipe(seed)?;
        let (mut sample, mut ranked) = (None, Vec::new());
        let ran = campaign.sweep(&recipe, &sites, self.workers, &mut |index, trial, outcome, text| {
            if sample.is_none() && outcome.digest.is_some() {
                sample = Some((trial.overrides(), outcome.clone()));
            }
            if outcome.verdict.is_failure() {
                ranked
                    .push(((!trial.is_crash(), index), FailedRun { overrides: trial.overrides(), outcome }));
            }
            text.map_or(Ok(()), |text| self.say(&text))
        });
        ranked.order_by_key(|(rank, _)| *rank);
        failed.extend(ranked.into_iter().map(|(_, run)| run));
        ran?;
        // The same trial must give the same run from the start as from a snapshot.
        if let Some((overrides, outcome)) = sample {
            campaign.is_nondeterministic = !repeats(self.workers, &Recipe { overrides, ..recipe }, &outcome)?;
        }
        // The first trial of a failure becomes its finding.
        let mut unexpected = Vec::from_iter(by_failure(&*failed).into_iter().map(|trials| trials[0]));
        unexpected.retain(|(_, failure)| !campaign.knows(failure));
        for (rank, first) in unexpected.into_iter().take(SAVED).enumerate() {
            self.keep_failure(stories, (campaign, 0), &command, first, rank)?;
        }
        Ok(())
    }
}
