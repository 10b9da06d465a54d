//! Decides which executions a seed needs. A *pass* is one execution with its faults, and a *rehearsal* one without.
//! Each of three doubts can repeat a seed, and [`merge`] then keeps the evidence of all executions.
//!
//! | doubt | control | repetition |
//! | --- | --- | --- |
//! | something does not work after the faults | it works in a rehearsal | waits for it |
//! | a live server is stuck after a disk error | the repetitions | two, which restart it at different times |
//! | the run fails after faults during its setup | a rehearsal cannot repeat the setup | has no such faults |
//!
//! Each repetition may have the doubts above it again, so a seed has at most twelve passes, and six more for each class
//! of requests whose errors only a waiting pass has seen. All choices here follow from the request and the results so
//! far, so caching rehearsals changes no result.

use std::collections::BTreeMap;

use super::RunRequest;
use crate::faults::state::LiveRestarts;
use crate::outcome::merge::{Excuse, evidence_of, may_be_refusal, merge};
use crate::outcome::{
    Baseline, BaselineSource, Confidence, Examination, Experiment, Failure, FailureSignature, Health,
    LoadSample, RehearsalReport, RehearsalStep, Repetitions, RunPass, RunResult, Verdict, excerpt,
};
use crate::story::Story;
use crate::weather::conditions::{Condition, Dimension};

/// The seed of the rehearsal that all seeds with the same settings share.
pub(crate) const REHEARSAL_SEED: u64 = 1;

const NO_BASELINE: &str = "some requests fail after the faults, and the rehearsal did not show whether they should work; `rehearse` says why";

const MAX_CACHED: usize = 1000;

/// Makes one run.
type PerformRun<'a> = &'a mut dyn FnMut(&RunRequest) -> RunResult;

struct FinishedPass {
    request: RunRequest,
    failures: Vec<Failure>,
}

/// The baselines of the rehearsals that a worker has made, by the JSON of their requests.
#[derive(Default)]
pub(crate) struct RehearsalCache {
    baselines: BTreeMap<String, Option<Baseline>>,
}

impl RehearsalCache {
    /// Tells a request how many servers and clients work in the shared rehearsal, if it needs and lacks these counts.
    /// Its first pass then need not wait for servers that never answer.
    pub(crate) fn add_role_counts(
        &mut self,
        story: &Story,
        request: &mut RunRequest,
        perform: PerformRun<'_>,
    ) {
        if story.needs_role_counts && request.role_counts.is_none() && !request.is_rehearsal() {
            let mut shared = rehearsal_request(request, &BTreeMap::new(), REHEARSAL_SEED, RunPass::Rehearsal);
            shared.rules.settings.pinned.clone_from(&request.rules.settings.pinned);
            request.role_counts = Some(self.rehearse(&shared, perform).unwrap_or_default().roles());
        }
    }

    /// Makes all executions that a request needs. One that names a pass gets just that one.
    pub(crate) fn run(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
        if request.pass != RunPass::Only {
            let mut run = perform(request);
            if request.pass == RunPass::Rehearsal {
                self.remember(request, &run);
                add_experiments(request, &mut run.examination.rehearsal, perform);
            }
            return run;
        }
        let mut passes = Vec::new();
        let mut result = self.settle_setup(request, &mut |request| {
            let run = perform(request);
            if !request.is_rehearsal() {
                passes.push(FinishedPass { request: request.clone(), failures: run.failures.clone() });
            }
            run
        });
        // Reports explain the first failure with the trace of the last pass. If only an earlier pass has that failure,
        // it is repeated.
        let has_first =
            |pass: &&FinishedPass| result.failures.first().is_none_or(|first| pass.failures.contains(first));
        if passes.last().filter(has_first).is_none()
            && let Some(pass) = passes.iter().rfind(has_first)
        {
            result = merge(result, perform(&pass.request), &[]);
        }
        RunResult { examination: Examination::default(), ..result }
    }

    /// Runs a seed, and runs it again without faults during the setup if the setup may be to blame for its result.
    fn settle_setup(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
        let run = settle_restarts(request, &mut |request| self.settle_recovery(request, perform));
        if !run.examination.suspicions.has_disturbed_setup
            || run.verdict == Verdict::Holds
            || is_final(&run, &[Excuse::SetupIsNotRepeatable])
        {
            return run;
        }
        let control = rehearsal_request(request, &run.settings, REHEARSAL_SEED, RunPass::SetupRehearsal);
        let excuse = match self.rehearse(&control, perform).unwrap_or_default().source {
            BaselineSource::PassedRehearsal if run.verdict == Verdict::Excused => Excuse::SetupCannotResume,
            BaselineSource::PassedRehearsal => return run,
            _ => Excuse::SetupIsNotRepeatable,
        };
        let mut formed = request.clone();
        formed.rules.settings.kept.insert(Dimension::Start.setting(), Condition::FormedCluster.name().into());
        let later = settle_restarts(&formed, &mut |request| self.settle_recovery(request, perform));
        merge(run, later, &[excuse])
    }

    /// Runs the first pass, and a second if a rehearsal does better in the load, the probes or the actions.
    fn settle_recovery(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
        let mut first = perform(&RunRequest { pass: RunPass::First, ..request.clone() });
        // Without any baseline, the first pass has all the excuses that a rehearsal could give it.
        if is_final(&first, &excuses_of(&first, None)) {
            return first;
        }
        let load = self.load_in_doubt(request, &mut first, perform);
        let baseline = match self.doubted_baseline(request, &first, perform) {
            Some(baseline) => baseline,
            None if load.is_empty() => return first,
            // The probes of the first pass stand, so the second only compares the load.
            None => {
                let shared = self.rehearse(&shared_rehearsal(request, &first), perform).unwrap_or_default();
                Some(Baseline { measurements: Vec::new(), ..shared })
            }
        };
        let mut excuses = excuses_of(&first, baseline.as_ref());
        if is_final(&first, &excuses) {
            return first;
        }
        let repeat = |pass| {
            announce(request, "the run starts again, and now waits for all that works without faults");
            RunRequest { pass, may_branch: false, ..request.clone() }
        };
        let Some(mut baseline) = baseline else {
            first.warn_of_outage(NO_BASELINE);
            return merge(first, perform(&repeat(RunPass::Only)), &excuses);
        };
        baseline.load = load;
        loop {
            let mut second = perform(&repeat(RunPass::Second(baseline.clone())));
            // This pass has dealt with the classes that it was given, but may have found errors of others.
            let is_new = |after: &LoadSample| baseline.load.iter().all(|before| before.class != after.class);
            second.examination.suspicions.load.retain(is_new);
            let further = self.load_in_doubt(request, &mut second, perform);
            first = merge(first, second, &std::mem::take(&mut excuses));
            if further.is_empty() {
                return first;
            }
            baseline.load.extend(further);
        }
    }

    /// Returns a sample without faults for each class of requests that seems to have more errors in a pass.
    fn load_in_doubt(
        &mut self,
        request: &RunRequest,
        run: &mut RunResult,
        perform: PerformRun<'_>,
    ) -> Vec<LoadSample> {
        if is_final(run, &[]) {
            return Vec::new();
        }
        let mut measure = |seed, classes, warm_up| {
            let pass = RunPass::Experiment(Experiment::Load { classes, warm_up });
            self.rehearse(&rehearsal_request(request, &run.settings, seed, pass), perform)
                .unwrap_or_default()
                .load
        };
        let compare = |after: &LoadSample, rehearsed: &[LoadSample]| {
            let before = rehearsed.iter().find(|before| before.class == after.class);
            before.map_or(Health::NoEvidence, |before| after.compared_with(before, Confidence::Hint))
        };
        let mut samples = run.examination.suspicions.load.clone();
        samples.retain(|after| {
            compare(after, &measure(REHEARSAL_SEED, vec![after.class.clone()], 0)) != Health::Healthy
        });
        // A story may build another system for each seed, and its load may use something up even without faults.
        let Some(earlier) = samples.iter().map(|sample| sample.earlier).max() else { return Vec::new() };
        let mut classes = Vec::new();
        for sample in &samples {
            if !classes.contains(&sample.class) {
                classes.push(sample.class.clone());
            }
        }
        let mut own = measure(request.seed, classes, 2 * earlier);
        if samples.iter().any(|after| compare(after, &own) == Health::NoEvidence) {
            run.warn_of_outage(NO_BASELINE);
        }
        samples.retain(|after| compare(after, &own) == Health::Broken);
        own.retain(|before| samples.iter().any(|after| after.class == before.class));
        own
    }

    /// Returns `None` if the probes and actions of the first pass stand. Otherwise returns the baseline for a second
    /// pass, which is missing if the rehearsal did not get so far.
    fn doubted_baseline(
        &mut self,
        request: &RunRequest,
        first: &RunResult,
        perform: PerformRun<'_>,
    ) -> Option<Option<Baseline>> {
        let suspicions = &first.examination.suspicions;
        let stands = |baseline: Option<&Baseline>| {
            let is_short =
                baseline.map_or(!suspicions.shortfalls.is_empty(), |it| it.exceeds(&suspicions.shortfalls));
            !is_short && (first.failures.is_empty() || excuses_of(first, baseline).is_empty())
        };
        if stands(None) || stands(self.rehearse(&shared_rehearsal(request, first), perform).as_ref()) {
            return None;
        }
        // Rehearse again with this seed and at least as many actions: a story may build another system for each seed,
        // and an action may succeed only a limited number of times.
        let actions =
            first.tested.actions.values().map(|counts| counts.ok + counts.unknown + 1).max().unwrap_or(0);
        let pass =
            RunPass::ThoroughRehearsal(Repetitions { actions, operations: suspicions.successes.clone() });
        let own = self.rehearse(&rehearsal_request(request, &first.settings, request.seed, pass), perform);
        if stands(own.as_ref()) { None } else { Some(own) }
    }

    fn rehearse(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> Option<Baseline> {
        self.baselines
            .get(&key(request))
            .cloned()
            .unwrap_or_else(|| self.remember(request, &perform(request)))
    }

    fn remember(&mut self, request: &RunRequest, rehearsal: &RunResult) -> Option<Baseline> {
        if self.baselines.len() == MAX_CACHED {
            self.baselines.clear();
        }
        self.baselines.insert(key(request), rehearsal.baseline());
        rehearsal.baseline()
    }
}

/// Runs a seed. If it gets stuck while servers run that have had a disk error, runs it again and restarts them.
pub(crate) fn settle_restarts(request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
    let run = perform(request);
    let suspicions = &run.examination.suspicions;
    let excuse = [Excuse::OnlyRestartCures(suspicions.unrestarted.clone())];
    let is_stuck = |run: &RunResult| evidence_of(run).any(|failure| may_be_refusal(failure, run));
    if suspicions.unrestarted.is_empty() || !is_stuck(&run) || is_final(&run, &excuse) {
        return run;
    }
    // A restart after each disk fault changes the rest of the storm, and so may avoid a rare bug by chance. One after
    // the storm also cures a hang that some later fault has caused. So the disk is blamed only if both work.
    let mut timings = vec![LiveRestarts::AfterEachFault];
    if suspicions.is_storm_over {
        timings.push(LiveRestarts::AfterStorm);
    }
    let mut request = RunRequest { may_branch: false, ..request.clone() };
    // Only a repetition that watches too can show that the server no longer flaps.
    if run.conditions.get(Dimension::Watch.name()).is_some_and(|value| value == Condition::LongWatch.name()) {
        request.rules.settings.kept.insert(Dimension::Watch.setting(), Condition::LongWatch.name().into());
    }
    // A replay follows the scripts of the result in every execution, so the repetitions must not plan their own. The
    // scripts of a storm that was cut short would lack its later faults.
    let follows_first = suspicions.is_storm_over && !run.scripts.is_empty();
    if follows_first {
        request = request.with_scripts(&run.scripts);
    }
    let mut repetitions = Vec::new();
    for live_restarts in timings {
        announce(&request, "the run starts again, and now restarts the servers that have had a disk error");
        let mut later = perform(&RunRequest { live_restarts, ..request.clone() });
        if follows_first {
            later.scripts.clone_from(&run.scripts);
            later.rules.scripts.clone_from(&run.rules.scripts);
            later.rules.steps.clone_from(&run.rules.steps);
        }
        let is_cured = !is_stuck(&later) && !later.is_cut_short();
        repetitions.push(later);
        if !is_cured {
            return repetitions.into_iter().fold(run, |earlier, later| merge(earlier, later, &[]));
        }
    }
    repetitions.into_iter().fold(run, |earlier, later| merge(earlier, later, &excuse))
}

/// Returns why the ending of a first pass could itself have failed a correct system, given what the rehearsal shows.
fn excuses_of(first: &RunResult, baseline: Option<&Baseline>) -> Vec<Excuse> {
    let (suspicions, mut excuses) = (&first.examination.suspicions, Vec::new());
    if suspicions.has_redirected && baseline.is_none_or(|it| it.source == BaselineSource::FailedRehearsal) {
        excuses.push(Excuse::FailsWithoutFaultsToo);
    }
    let unrepeatable =
        suspicions.repeated.iter().filter(|name| baseline.is_none_or(|it| !it.is_repeatable(name)));
    excuses.extend(unrepeatable.cloned().map(Excuse::ActionIsNotRepeatable));
    let is_short =
        baseline.map_or(!suspicions.shortfalls.is_empty(), |it| it.exceeds(&suspicions.shortfalls));
    if suspicions.has_begun_final_checks && is_short {
        excuses.push(Excuse::ChecksRanTooEarly);
    }
    excuses
}

/// Returns whether a run has a new failure that none of the excuses covers, so that a repetition cannot let it pass.
fn is_final(run: &RunResult, excuses: &[Excuse]) -> bool {
    let is_covered = |failure: &Failure| excuses.iter().any(|excuse| excuse.covers(failure, run));
    evidence_of(run).any(|failure| !run.rules.knows(failure) && !is_covered(failure))
}

fn announce(request: &RunRequest, text: &str) {
    if request.shows_logs {
        eprintln!("stormglass: {text}");
    }
}

/// Adds to the report of a rehearsal the findings of the experiments that it has asked for.
fn add_experiments(request: &RunRequest, report: &mut RehearsalReport, perform: PerformRun<'_>) {
    use FailureSignature::{Assertion, Exit, Sanitizer, Signal};
    for experiment in std::mem::take(&mut report.experiments) {
        announce(request, "the rehearsal starts again, for a step that could harm the system");
        let step = match experiment {
            Experiment::CutOff => "a replica is cut off",
            Experiment::LargeRequests => "large requests",
            Experiment::Load { .. } => "ordinary requests",
        };
        let run = perform(&RunRequest { pass: RunPass::Experiment(experiment), ..request.clone() });
        let found = run.examination.rehearsal;
        report.obstacle = report.obstacle.take().or(found.obstacle);
        report.warnings.extend(found.warnings);
        let is_crash = |it: &&Failure| {
            matches!(it.identity, Exit { .. } | Signal { .. } | Sanitizer { .. } | Assertion { .. })
        };
        if let Some(crash) = run.failures.iter().find(is_crash) {
            let answer = excerpt(crash.violation.witness.lines().next().unwrap_or(&crash.violation.claim));
            // A plain exit gets no warning: a correct server may quit when it is cut off, or gets too large a request.
            if !matches!(crash.identity, Exit { .. }) {
                report.warnings.push(format!("in the rehearsal's step \"{step}\", {answer}"));
            }
            report.transcript.push(RehearsalStep { request: step.into(), answer, ok: false });
        }
        report.transcript.extend(found.transcript);
    }
}

fn key(rehearsal: &RunRequest) -> String {
    serde_json::to_string(rehearsal).expect("a rehearsal has no paths")
}

/// Returns the request for the rehearsal that all seeds with the settings of `run` share.
fn shared_rehearsal(request: &RunRequest, run: &RunResult) -> RunRequest {
    rehearsal_request(request, &run.settings, REHEARSAL_SEED, RunPass::Rehearsal)
}

/// Returns the request that rehearses the story of `request` with these settings.
fn rehearsal_request(
    request: &RunRequest,
    settings: &BTreeMap<String, String>,
    seed: u64,
    pass: RunPass,
) -> RunRequest {
    let mut rehearsal = RunRequest {
        pass,
        command: request.command.clone(),
        mutant: request.mutant,
        cpu_limit: request.cpu_limit,
        timeout: request.timeout,
        memory: request.memory,
        ..RunRequest::new(&request.story, seed, request.bug.as_deref())
    };
    rehearsal.rules.settings.recalled.clone_from(settings);
    rehearsal.rules.known.clone_from(&request.rules.known);
    rehearsal
}

#[cfg(test)]
mod tests;
