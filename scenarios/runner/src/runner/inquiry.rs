//! Settles the [doubts](Doubt) of an execution, by further rehearsals and by repetitions of its seed.
//!
//! The controls that all seeds share may not fit one whose settings build another system, or whose work uses up a
//! resource, and they lack the errors of the requests that it has drawn. Such a seed is repeated with controls of its own.

use std::fs;

use super::merge::{Excuse, blame_silence, is_final, is_silent, is_stuck, merge};
use super::{Host, REHEARSAL_SEED, Runner, SeedRun};
use crate::faults::state::LiveRestarts;
use crate::outcome::{
    Controls, Doubt, Experiment, Health, LoadSample, MissingEvidence, RehearsalPlan, Remark, RunResult,
};
use crate::run::RunRequest;
use crate::weather::conditions::{Condition, Dimension};

/// The state of a seed whose first execution has left doubts.
struct Inquiry<'a, H> {
    runner: &'a mut Runner<H>,
    /// The request of the next repetition.
    request: RunRequest,
    /// The executions so far, each with the contents of its files once a later one has replaced them.
    executions: Vec<(SeedRun, Vec<Option<Vec<u8>>>)>,
    /// Whether some requests fail, and no control has shown whether they should work.
    has_unexamined_errors: bool,
}

/// Returns the result of a seed, with the evidence of all the executions that it needs after the `first`.
pub(super) fn settle_doubts<H: Host>(runner: &mut Runner<H>, first: SeedRun) -> SeedRun {
    let mut request = first.request.clone().branching(false);
    request.attempt.loops.clear();
    let result = first.result.clone();
    let mut inquiry =
        Inquiry { runner, request, executions: vec![(first, Vec::new())], has_unexamined_errors: false };
    let result = inquiry.repeat_if_unfit(result);
    let result = inquiry.try_restarts(result);
    inquiry.finish(result)
}

impl<H: Host> Inquiry<'_, H> {
    /// Repeats a run once, if the faults in its setup or the shared controls do not fit it.
    fn repeat_if_unfit(&mut self, mut run: RunResult) -> RunResult {
        let merged = if run.examination.doubts.contains(&Doubt::FailedSetup) && !is_final(&run, None) {
            self.request.recipe.keep(Condition::FormedCluster);
            run.warn_of_outage(Remark::SetupCannotResume);
            merge(run, self.repeat("has no faults during the setup"), None)
        } else if let Some((controls, excuse)) = self.fitting_controls(&run) {
            self.request.recipe.controls = Some(controls);
            merge(run, self.repeat("waits for what works in a rehearsal of this seed"), excuse.as_ref())
        } else {
            return run;
        };
        // No further repetition waits for errors that only this one has had.
        self.has_unexamined_errors |= !self.settle_errors(&merged).is_empty();
        merged
    }

    /// Makes the rehearsals that settle `doubts`, and returns the controls from the last. It first tries those that seeds
    /// with equal settings share, and removes the doubts that these settle.
    fn settle(&mut self, run: &RunResult, doubts: &mut Vec<&Doubt>) -> Controls {
        let mut rehearse = |seed, plan| {
            let mut rehearsal = self.request.rehearsed(seed, plan);
            rehearsal.recipe.rules.settings.recalled.clone_from(&run.settings);
            self.runner.rehearse(rehearsal).controls
        };
        let mut latest = run.controls.clone();
        doubts.retain(|doubt| {
            let plan = doubt.rehearsal();
            if plan != RehearsalPlan::default() || run.settings != run.controls.settings {
                latest = rehearse(REHEARSAL_SEED, plan);
            }
            !doubt.is_intrusion() && doubt.check(&latest) != Health::Healthy
        });
        // Before an outage counts, the seed itself is rehearsed, with at least as much work.
        if !doubts.is_empty() {
            latest = rehearse(self.request.recipe.seed, with_work_of(run, doubts));
        }
        let is_unexamined =
            |doubt: &&Doubt| [&latest, &run.controls].iter().all(|it| doubt.check(it) == Health::NoEvidence);
        self.has_unexamined_errors |= doubts.iter().any(is_unexamined);
        latest
    }

    /// Returns the controls for a repetition of `run`, and its excuse, unless the shared controls fit it.
    fn fitting_controls(&mut self, run: &RunResult) -> Option<(Controls, Option<Excuse>)> {
        let (shared, doubts) = (&run.controls, || run.examination.doubts.iter());
        let has_new_failure = run.failures.iter().any(|failure| !run.rules.knows(failure));
        let intrusions = || doubts().filter(|doubt| has_new_failure && doubt.is_intrusion());
        let shortfalls = || doubts().filter(|doubt| matches!(doubt, Doubt::Shortfall(_)));
        if is_final(run, Some(&Excuse::FailsWithoutFaultsToo { has_intruded: intrusions().count() > 0 })) {
            return None;
        }
        let own = self.settle(run, &mut intrusions().chain(shortfalls()).collect());
        let has_intruded = intrusions().any(|doubt| doubt.check(&own) == Health::Healthy);
        let demands_more = |one, other| {
            shortfalls()
                .any(|doubt| doubt.check(one) == Health::Broken && doubt.check(other) != Health::Broken)
        };
        let is_excused = has_intruded || own.baseline.is_some() && demands_more(shared, &own);
        let excuse = is_excused.then_some(Excuse::FailsWithoutFaultsToo { has_intruded });
        let differs = is_excused || demands_more(&own, shared);
        let load = self.settle_errors(run);
        if is_final(run, excuse.as_ref()) || !differs && load.is_empty() {
            return None;
        }
        let mut controls = if differs {
            Controls { repeats_setup: shared.repeats_setup, survives_outage: shared.survives_outage, ..own }
        } else {
            shared.clone()
        };
        // The repetition must have the same faults.
        controls.baseline.iter_mut().for_each(|baseline| baseline.disk_use = shared.disk_use());
        if !load.is_empty() {
            controls.baseline.get_or_insert_default().load = load;
        }
        Some((controls, excuse))
    }

    /// Returns a sample without faults for each class of requests that seems to have more errors in `run`, and for
    /// which that has not waited.
    fn settle_errors(&mut self, run: &RunResult) -> Vec<LoadSample> {
        let awaited = run.controls.baseline.as_ref().map_or(&[][..], |baseline| &baseline.load);
        let is_about = |doubt: &Doubt, before: &LoadSample| matches!(doubt, Doubt::Errors(after) if after.class == before.class);
        let mut doubts = Vec::from_iter(&run.examination.doubts);
        doubts.retain(|doubt| matches!(doubt, Doubt::Errors(_)) && !is_final(run, None));
        doubts.retain(|doubt| !awaited.iter().any(|before| is_about(doubt, before)));
        let own = self.settle(run, &mut doubts);
        doubts.retain(|doubt| doubt.check(&own) == Health::Broken);
        let mut load = own.baseline.unwrap_or_default().load;
        load.retain(|before| doubts.iter().any(|doubt| is_about(doubt, before)));
        load
    }

    /// If a run is stuck while servers run that have had a disk error, repeats it and restarts them.
    fn try_restarts(&mut self, run: RunResult) -> RunResult {
        let found = run.examination.doubts.iter().find_map(|doubt| match doubt {
            Doubt::Unrestarted(unrestarted) => Some(unrestarted.clone()),
            _ => None,
        });
        let Some(unrestarted) = found else { return run };
        let mut excuse = Some(Excuse::OnlyRestartCures(unrestarted.servers.clone()));
        if !is_stuck(&run) || is_final(&run, excuse.as_ref()) {
            return run;
        }
        if is_silent(&run, &unrestarted) {
            return blame_silence(run, &unrestarted);
        }
        // Only a repetition that watches too can show that the server no longer flaps.
        if run.conditions.get(Dimension::Watch.name()).is_some_and(|it| it == Condition::LongWatch.name()) {
            self.request.recipe.keep(Condition::LongWatch);
        }
        // A replay follows the scripts of the result in every execution, so the repetitions must not plan their own. The
        // scripts of a storm that was cut short would lack its later faults.
        let follows_first = unrestarted.is_storm_over && !run.scripts.is_empty();
        if follows_first {
            self.request.recipe = self.request.recipe.clone().with_scripts(&run.scripts);
        }
        // A restart after each disk fault changes the rest of the storm, and so may avoid a rare bug by chance. One after
        // the storm also cures a hang that some later fault has caused. So the disk is blamed only if both work.
        let after_storm = unrestarted.is_storm_over.then_some(LiveRestarts::AfterStorm);
        let mut repetitions = Vec::new();
        for live_restarts in std::iter::once(LiveRestarts::AfterEachFault).chain(after_storm) {
            self.request.attempt.live_restarts = live_restarts;
            let later = self.repeat("restarts the servers that have had a disk error");
            if follows_first && let Some((SeedRun { result, .. }, _)) = self.executions.last_mut() {
                result.scripts.clone_from(&run.scripts);
                result.rules.scripts.clone_from(&run.rules.scripts);
                result.rules.steps.clone_from(&run.rules.steps);
            }
            // A cure needs evidence of health, which a run that has ended early lacks.
            let is_cured = later.is_complete() && !is_stuck(&later) && self.settle_errors(&later).is_empty();
            repetitions.push(later);
            if !is_cured {
                excuse = None;
                break;
            }
        }
        repetitions.into_iter().fold(run, |earlier, later| merge(earlier, later, excuse.as_ref()))
    }

    /// Executes a seed again. `change` says what is different now.
    fn repeat(&mut self, change: &str) -> RunResult {
        self.request.announce(&format!("the run starts again, and now {change}"));
        if let Some((_, files)) = self.executions.last_mut() {
            *files = self.request.files().map(|path| fs::read(path).ok()).collect();
        }
        let later = self.runner.execute(self.request.clone());
        self.executions.push((SeedRun { result: later.result.clone(), ..later }, Vec::new()));
        later.result
    }

    /// Returns the evidence in `merged`, with the request, the files and the details of the execution that has its first
    /// failure.
    fn finish(self, mut merged: RunResult) -> SeedRun {
        if self.has_unexamined_errors {
            merged.lacks(MissingEvidence::UnexaminedErrors);
        }
        merged.put_first(&self.request.recipe.focus);
        let RunResult { failures, gaps, tested, costs, .. } = merged;
        let mut all = self.executions;
        let controls = all[0].0.result.controls.clone();
        let has_first = |run: &RunResult| {
            failures.first().is_none_or(|first| run.failures.iter().any(|it| it.identity == first.identity))
        };
        let last = all.len() - 1;
        let (shown, files) =
            all.swap_remove(all.iter().rposition(|(it, _)| has_first(&it.result)).unwrap_or(last));
        for (path, content) in shown.request.files().zip(files) {
            // A missing file is reported by the command that reads it.
            _ = content.map_or_else(|| fs::remove_file(path), |content| fs::write(path, content));
        }
        let examination = shown.result.examination.for_caller();
        let result = RunResult { gaps, tested, costs, controls, examination, ..shown.result };
        SeedRun { result: result.with_failures(failures), ..shown }
    }
}

/// Returns a rehearsal that first does at least as much work as `run`, and then tries what `doubts` are about.
fn with_work_of(run: &RunResult, doubts: &[&Doubt]) -> RehearsalPlan {
    let (mut plan, mut classes, mut warm_up) = (RehearsalPlan::default(), Vec::new(), 0);
    for doubt in doubts {
        if let Doubt::Errors(sample) = doubt {
            warm_up = warm_up.max(2 * sample.earlier);
            if !classes.contains(&sample.class) {
                classes.push(sample.class.clone());
            }
        } else {
            plan.actions = run.tested.actions.values().map(|it| it.ok + it.unknown + 1).max().unwrap_or(0);
            plan.operations.clone_from(&run.examination.successes);
        }
    }
    RehearsalPlan {
        experiment: (!classes.is_empty()).then_some(Experiment::Load { classes, warm_up }),
        ..plan
    }
}
