//! Executes a seed as often as it needs, which is once if it passes. [`Runner::run`] is the only entry.
//!
//! A seed of a cluster test gets its [controls](crate::outcome::Controls) first, and has at most four executions:
//!
//! 1. The first waits for all that works in the controls.
//! 2. One repetition, if the controls do not fit this seed: see `controls.rs`.
//! 3. Two that restart a server which is stuck after a disk error.
//!
//! `merge.rs` keeps the evidence of all. Each choice follows from the request and the results so far, so caching
//! rehearsals changes no result. An execution may itself take several [attempts](attempts).

mod attempts;
mod controls;
mod forks;
mod held_output;
mod merge;
mod statics;
#[cfg(test)]
mod tests;
mod visit;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

pub use self::attempts::{Host, TestHost, under_debugger};
pub use self::controls::REHEARSAL_SEED;
use self::controls::Rehearsed;
pub use self::forks::WorkerHost;
use self::merge::{Excuse, blame_silence, is_final, is_silent, is_stuck, merge};
pub use self::statics::CRATES_UNDER_TEST;
use crate::faults::state::LiveRestarts;
use crate::outcome::{MissingEvidence, Remark, RunResult, StoryKind, Verdict, Violation};
use crate::run::RunRequest;
use crate::weather::conditions::{Condition, Dimension};

/// Runs requests on a host, and remembers their rehearsals.
pub struct Runner<H> {
    pub host: H,
    /// The rehearsals so far, by the JSON of their requests.
    rehearsals: BTreeMap<String, Rehearsed>,
    /// The stories in Rust that have turned out to be cluster tests.
    cluster_tests: BTreeSet<String>,
}

/// A result, and the request with which one attempt gives its run.
pub struct SeedRun {
    pub(crate) request: RunRequest,
    pub result: RunResult,
}

/// The executions of one seed, each with the contents of its files once a later one has replaced them.
type SeedRuns = Vec<(SeedRun, Vec<Option<Vec<u8>>>)>;

impl<H: Host> Runner<H> {
    pub fn new(host: H) -> Self {
        Self { host, rehearsals: BTreeMap::new(), cluster_tests: BTreeSet::new() }
    }

    /// Returns the result of a request. Its files are those of the execution that has the first failure.
    pub fn run(&mut self, request: RunRequest) -> SeedRun {
        if request.recipe.rehearsal.is_some() {
            return self.rehearse_with_experiments(request);
        }
        let mut first = self.execute(request);
        if !first.result.examination.suspicions.raise_doubts(first.result.verdict) {
            first.result.examination = first.result.examination.for_caller();
            first.result.put_first(&first.request.recipe.focus);
            return first;
        }
        let mut request = first.request.clone().branching(false);
        request.attempt.loops.clear();
        let (mut result, controls) = (first.result.clone(), first.result.controls.clone());
        let mut all = vec![(first, Vec::new())];
        if result.examination.suspicions.has_failed_setup && !is_final(&result, None) {
            request.recipe.keep(Condition::FormedCluster);
            result.warn_of_outage(Remark::SetupCannotResume);
            result = merge(result, self.repeat(&mut all, &request, "has no faults during the setup"), None);
        } else if let Some((own, excuse)) = self.own_controls(&request, &mut result) {
            request.recipe.controls = Some(own);
            let later = self.repeat(&mut all, &request, "waits for what works in a rehearsal of this seed");
            result = merge(result, later, excuse.as_ref());
        }
        if all.len() > 1 && !self.load_in_doubt(&request, &mut result).is_empty() {
            result.examination.suspicions.has_unexamined_errors = true;
        }
        let mut result = self.try_restarts(&mut all, request, result);
        if result.examination.suspicions.has_unexamined_errors {
            result.lacks(MissingEvidence::UnexaminedErrors);
        }
        result.put_first(&all[0].0.request.recipe.focus);
        let RunResult { verdict, failures, gaps, tested, costs, .. } = result;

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
        let result =
            RunResult { verdict, failures, gaps, tested, costs, controls, examination, ..shown.result };
        SeedRun { result, ..shown }
    }

    /// Makes one execution, with the controls that it needs.
    fn execute(&mut self, mut request: RunRequest) -> SeedRun {
        let story = match self.host.story(&request) {
            Ok(story) => story,
            Err(why) => {
                let result = request
                    .lost(Verdict::Broken, Violation::new("harness", "the worker knows the story", why));
                return SeedRun { request, result };
            }
        };
        loop {
            let is_cluster_test = matches!(story.profile(), StoryKind::StoryFile | StoryKind::Maelstrom)
                || self.cluster_tests.contains(&request.recipe.story);
            if is_cluster_test && request.recipe.rehearsal.is_none() {
                self.add_controls(&story, &mut request);
            }
            match attempts::execute(&mut self.host, &story, &mut request) {
                Some(result) => return SeedRun { request, result },
                None => _ = self.cluster_tests.insert(request.recipe.story.clone()),
            }
        }
    }

    /// Executes a seed again. `change` says what is different now.
    fn repeat(&mut self, all: &mut SeedRuns, request: &RunRequest, change: &str) -> RunResult {
        request.announce(&format!("the run starts again, and now {change}"));
        if let Some((_, files)) = all.last_mut() {
            *files = request.files().map(|path| fs::read(path).ok()).collect();
        }
        let later = self.execute(request.clone());
        all.push((SeedRun { result: later.result.clone(), ..later }, Vec::new()));
        later.result
    }

    /// If a run is stuck while servers run that have had a disk error, repeats it and restarts them.
    fn try_restarts(&mut self, all: &mut SeedRuns, mut request: RunRequest, run: RunResult) -> RunResult {
        let suspicions = &run.examination.suspicions;
        let mut excuse = Some(Excuse::OnlyRestartCures(suspicions.unrestarted.clone()));
        if suspicions.unrestarted.is_empty() || !is_stuck(&run) || is_final(&run, excuse.as_ref()) {
            return run;
        }
        if is_silent(&run) {
            return blame_silence(run);
        }
        // Only a repetition that watches too can show that the server no longer flaps.
        if run.conditions.get(Dimension::Watch.name()).is_some_and(|it| it == Condition::LongWatch.name()) {
            request.recipe.keep(Condition::LongWatch);
        }
        // A replay follows the scripts of the result in every execution, so the repetitions must not plan their own. The
        // scripts of a storm that was cut short would lack its later faults.
        let follows_first = suspicions.is_storm_over && !run.scripts.is_empty();
        if follows_first {
            request.recipe = request.recipe.with_scripts(&run.scripts);
        }
        // A restart after each disk fault changes the rest of the storm, and so may avoid a rare bug by chance. One after
        // the storm also cures a hang that some later fault has caused. So the disk is blamed only if both work.
        let after_storm = suspicions.is_storm_over.then_some(LiveRestarts::AfterStorm);
        let mut repetitions = Vec::new();
        for live_restarts in std::iter::once(LiveRestarts::AfterEachFault).chain(after_storm) {
            request.attempt.live_restarts = live_restarts;
            let mut later = self.repeat(all, &request, "restarts the servers that have had a disk error");
            if follows_first && let Some((SeedRun { result, .. }, _)) = all.last_mut() {
                result.scripts.clone_from(&run.scripts);
                result.rules.scripts.clone_from(&run.rules.scripts);
                result.rules.steps.clone_from(&run.rules.steps);
            }
            // A cure needs evidence of health, which a run that has ended early lacks.
            let is_cured = later.is_complete()
                && !is_stuck(&later)
                && self.load_in_doubt(&request, &mut later).is_empty();
            repetitions.push(later);
            if !is_cured {
                excuse = None;
                break;
            }
        }
        repetitions.into_iter().fold(run, |earlier, later| merge(earlier, later, excuse.as_ref()))
    }
}
