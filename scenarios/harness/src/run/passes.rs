//! Compares a run with the rehearsal of its test, if an operation does not work after the faults. A *pass* is one
//! execution of the seed, and the *baseline* is what works in the rehearsal, which has no faults.
//!
//! ```text
//! first pass ── all works ─────────────────────────────────────► result
//!      └─► rehearsal ── that does not work without faults either ► result of the first pass
//!               └─► second pass, which waits for it ────────────► result
//! ```
//! The errors of ordinary load are compared in the same way, but with rehearsals that only take samples of it. Before
//! edition 3 their second pass is a further run, which adds nothing but warnings to the result.
//!
//! A story file with several servers is rehearsed first, so that its first pass need not wait for servers that never
//! answer. All these runs depend only on the test and the seed, so caching rehearsals changes no result.

use std::collections::BTreeMap;

use super::RunRequest;
use crate::outcome::{
    Baseline, Confidence, Examination, Experiment, Failure, FailureSignature, LoadSample, RehearsalStep,
    RoleCounts, RunOrigin, RunPass, RunResult, Verdict, excerpt,
};
use crate::story::Story;
use crate::weather::conditions::{Condition, Dimension};

/// The seed of the rehearsal that all seeds with the same settings share.
pub(crate) const REHEARSAL_SEED: u64 = 1;

const NO_BASELINE: &str = "some requests fail after the faults, and the rehearsal did not show whether they should work; `rehearse` says why";

const UNREPEATABLE_SETUP: &str = "faults during the setup were not tested, because it cannot be repeated";

const MAX_CACHED: usize = 1000;

/// Makes one run.
type PerformRun<'a> = &'a mut dyn FnMut(&RunRequest) -> RunResult;

#[derive(Clone)]
struct RehearsalResult {
    holds: bool,
    baseline: Option<Baseline>,
    role_counts: RoleCounts,
    load: Vec<LoadSample>,
}

/// The rehearsals that a worker has made, by the JSON of their requests.
#[derive(Default)]
pub(crate) struct RehearsalCache {
    results: BTreeMap<String, RehearsalResult>,
}

impl RehearsalCache {
    /// Tells a request how many servers and clients work in the shared rehearsal, if it needs and lacks these counts.
    pub(crate) fn add_role_counts(
        &mut self,
        story: &Story,
        request: &mut RunRequest,
        perform: PerformRun<'_>,
    ) {
        let is_rehearsal = matches!(request.pass, RunPass::Rehearsal { .. });
        if story.needs_role_counts
            && request.role_counts.is_none()
            && request.rules.switches().uses_rehearsed_roles
            && !is_rehearsal
        {
            let mut shared = rehearsal_request(request, &BTreeMap::new(), REHEARSAL_SEED, RunPass::REHEARSAL);
            shared.rules.settings.pinned.clone_from(&request.rules.settings.pinned);
            request.role_counts = Some(self.rehearse(&shared, perform).role_counts);
        }
    }

    /// Runs a request. If faults have struck during the setup of a story file, and the setup may be to blame for the
    /// result, the seed runs again without them.
    pub(crate) fn run(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
        let with_start = |mut request: RunRequest, start: Condition| {
            request.rules.settings.kept.insert(Dimension::Start.setting(), start.name().into());
            request
        };
        let mut has_disturbed_setup = false;
        let run = self.run_passes(request, &mut |request| {
            let run = perform(request);
            has_disturbed_setup |= run.examination.has_disturbed_setup;
            run
        });
        if !has_disturbed_setup || run.verdict == Verdict::Holds || run.failures.iter().any(is_of_server) {
            return run;
        }
        // A rehearsal with a forming cluster repeats the setup. If that holds, the setup does not explain the failure.
        let repeated = with_start(shared_rehearsal(request, &run), Condition::FormingCluster);
        if run.verdict.is_failure() && self.rehearse(&repeated, perform).holds {
            return run;
        }
        let mut again = self.run_passes(&with_start(request.clone(), Condition::FormedCluster), perform);
        again.costs.add(&run.costs);
        again.tested.notes.insert(UNREPEATABLE_SETUP.to_owned(), 1);
        again
    }

    /// Runs the first pass, and a second if a rehearsal does better in the load (`load_in_doubt`) or in the probes and
    /// actions (`second_pass`). Returns the result of the last pass.
    fn run_passes(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RunResult {
        // `Only` is the default. A request that names another pass runs just that one.
        if request.pass != RunPass::Only {
            let mut run = perform(request);
            if request.pass == RunPass::REHEARSAL {
                self.remember(request, &run);
                add_experiments(request, &mut run, perform);
            }
            return run;
        }
        let mut first = perform(&RunRequest { pass: RunPass::First, ..request.clone() });
        let mut examination = std::mem::take(&mut first.examination);
        let mut samples = std::mem::take(&mut examination.load);
        // A second pass for the errors of the load could lose a failure of the first, and no warning is shrunk.
        let only_warns = examination.load_only_warns;
        if first.failures.iter().any(|failure| !first.rules.knows(failure))
            || only_warns && first.lineage != RunOrigin::Seed
        {
            samples.clear();
        }
        let mut load = self.load_in_doubt(request, &mut first, samples, perform);
        let mut warnings = Vec::new();
        if only_warns && !load.is_empty() {
            warnings = self.warnings_about_load(request, &mut first, std::mem::take(&mut load), perform);
        }
        let notes = warnings.into_iter().map(|warning| (warning, 1));
        let pass = match self.second_pass(request, &first, examination, perform) {
            Some(RunPass::Second(baseline)) => RunPass::Second(Baseline { load, ..baseline }),
            Some(pass) => pass,
            None if load.is_empty() => {
                first.tested.notes.extend(notes);
                return first;
            }
            None => RunPass::Second(self.baseline_for_load(request, &first, load, perform)),
        };
        if request.shows_logs {
            eprintln!("stormglass: the run starts again, and now waits for all that works without faults");
        }
        let has_baseline = pass != RunPass::Only;
        let mut second = perform(&RunRequest { pass, may_branch: false, ..request.clone() });
        if !has_baseline {
            second.tested.notes.insert(NO_BASELINE.to_owned(), 1);
        }
        second.tested.notes.extend(notes);
        second.costs.add(&first.costs);
        RunResult { examination: Examination::default(), ..second }
    }

    /// Returns the baseline of a second pass that only compares the load. The probes of the first pass stand.
    fn baseline_for_load(
        &mut self,
        request: &RunRequest,
        first: &RunResult,
        load: Vec<LoadSample>,
        perform: PerformRun<'_>,
    ) -> Baseline {
        let baseline = self.rehearse(&shared_rehearsal(request, first), perform).baseline.unwrap_or_default();
        Baseline { measurements: Vec::new(), load, ..baseline }
    }

    /// Compares the load in a run of its own, which has no output files, and whose failures do not count.
    fn warnings_about_load(
        &mut self,
        request: &RunRequest,
        first: &mut RunResult,
        load: Vec<LoadSample>,
        perform: PerformRun<'_>,
    ) -> Vec<String> {
        let baseline = Baseline { only_warns: true, ..self.baseline_for_load(request, first, load, perform) };
        let run = perform(&RunRequest {
            schedule: request.schedule,
            rules: request.rules.clone(),
            role_counts: request.role_counts.clone(),
            ..rehearsal_request(request, &first.settings, request.seed, RunPass::Second(baseline))
        });
        first.costs.add(&run.costs);
        run.examination.warnings
    }

    /// Returns a sample without faults for each class of requests that seems to have more errors in the first pass.
    fn load_in_doubt(
        &mut self,
        request: &RunRequest,
        first: &mut RunResult,
        mut samples: Vec<LoadSample>,
        perform: PerformRun<'_>,
    ) -> Vec<LoadSample> {
        let mut measure = |seed, classes, warm_up| {
            let pass = RunPass::experiment(Experiment::Load { classes, warm_up });
            self.rehearse(&rehearsal_request(request, &first.settings, seed, pass), perform).load
        };
        let is_worse = |after: &LoadSample, before: &LoadSample| {
            after.class == before.class && after.is_worse_than(before, Confidence::Hint)
        };
        samples.retain(|after| {
            let shared = measure(REHEARSAL_SEED, vec![after.class.clone()], 0);
            shared.iter().all(|before| before.requests == 0 || is_worse(after, before))
        });
        // A story may build another system for each seed, and its load may use something up even without faults.
        let Some(earlier) = samples.iter().map(|sample| sample.earlier).max() else { return Vec::new() };
        let mut classes = Vec::new();
        for sample in &samples {
            if !classes.contains(&sample.class) {
                classes.push(sample.class.clone());
            }
        }
        let warm_up = 2 * earlier;
        let mut own = measure(request.seed, classes, warm_up);
        if own.is_empty() {
            first.tested.notes.insert(NO_BASELINE.to_owned(), 1);
        }
        own.retain(|before| samples.iter().any(|after| is_worse(after, before)));
        own
    }

    /// Returns the pass that decides about the probes and actions, unless the first one stands.
    fn second_pass(
        &mut self,
        request: &RunRequest,
        first: &RunResult,
        examination: Examination,
        perform: PerformRun<'_>,
    ) -> Option<RunPass> {
        // `shortfalls` is what did not work after the faults.
        let Examination { shortfalls, mut repeated, successes, mut has_redirected, .. } = examination;
        // The examination after the faults may repeat actions and redirect requests, which could itself cause failures.
        // It cannot cause those of the history, which is complete by then.
        let is_of_history = |failure: &Failure| {
            matches!(failure.identity, FailureSignature::History { .. } | FailureSignature::Anomaly { .. })
        };
        if first.failures.iter().all(is_of_history) {
            repeated.clear();
            has_redirected = false;
        }
        if shortfalls.is_empty() && repeated.is_empty() && !has_redirected {
            return None;
        }
        // The first pass stands if no more works without faults, and if the rehearsal shows that the redirected
        // requests and repeated actions were harmless.
        let confirms = |baseline: &Baseline| {
            !(baseline.exceeds(&shortfalls) || has_redirected && baseline.has_failed)
                && repeated.iter().all(|action| baseline.is_repeatable(action))
        };
        if self.rehearse(&shared_rehearsal(request, first), perform).baseline.as_ref().is_some_and(confirms) {
            return None;
        }
        // Rehearse again with this seed and at least as many actions: a story may build another system for each seed,
        // and an action may succeed only a limited number of times.
        let repeats =
            first.tested.actions.values().map(|counts| counts.ok + counts.unknown + 1).max().unwrap_or(0);
        let thorough = RunPass::Rehearsal { repeats, operations: successes, experiment: None };
        let own = rehearsal_request(request, &first.settings, request.seed, thorough);
        match self.rehearse(&own, perform).baseline {
            Some(baseline) if confirms(&baseline) => None,
            Some(baseline) => Some(RunPass::Second(baseline)),
            None => Some(RunPass::Only),
        }
    }

    fn rehearse(&mut self, request: &RunRequest, perform: PerformRun<'_>) -> RehearsalResult {
        self.results.get(&key(request)).cloned().unwrap_or_else(|| self.remember(request, &perform(request)))
    }

    fn remember(&mut self, request: &RunRequest, run: &RunResult) -> RehearsalResult {
        if self.results.len() == MAX_CACHED {
            self.results.clear();
        }
        let has_failed =
            run.failures.iter().any(|failure| failure.verdict.is_failure() && !run.rules.knows(failure));
        let baseline = run.examination.baseline.clone().map(|baseline| Baseline { has_failed, ..baseline });
        let result = RehearsalResult {
            holds: run.verdict == Verdict::Holds,
            baseline,
            role_counts: RoleCounts::of(&run.examination, &run.failures),
            load: run.examination.load.clone(),
        };
        self.results.insert(key(request), result.clone());
        result
    }
}

/// Returns whether a failure is the program's own crash or assertion, for which the setup is never to blame.
fn is_of_server(failure: &Failure) -> bool {
    use FailureSignature::{Assertion, Exit, Sanitizer, Signal};
    matches!(failure.identity, Exit { .. } | Signal { .. } | Sanitizer { .. } | Assertion { .. })
}

/// Returns the request for the rehearsal that all seeds with the settings of `run` share.
fn shared_rehearsal(request: &RunRequest, run: &RunResult) -> RunRequest {
    rehearsal_request(request, &run.settings, REHEARSAL_SEED, RunPass::REHEARSAL)
}

/// Adds to a rehearsal the findings of the experiments that it has asked for.
fn add_experiments(request: &RunRequest, rehearsal: &mut RunResult, perform: PerformRun<'_>) {
    let Examination { experiments, obstacle, warnings, transcript, .. } = &mut rehearsal.examination;
    for experiment in std::mem::take(experiments) {
        if request.shows_logs {
            eprintln!("stormglass: the rehearsal starts again, for a step that could harm the system");
        }
        let step = match experiment {
            Experiment::CutOff => "a replica is cut off",
            Experiment::LargeRequests => "large requests",
            Experiment::Load { .. } => "ordinary requests",
        };
        let found = perform(&RunRequest { pass: RunPass::experiment(experiment), ..request.clone() });
        *obstacle = obstacle.take().or(found.examination.obstacle);
        warnings.extend(found.examination.warnings);
        if let Some(crash) = found.failures.iter().find(|failure| is_of_server(failure)) {
            let answer = excerpt(crash.violation.witness.lines().next().unwrap_or(&crash.violation.claim));
            // A plain exit gets no warning: a correct server may quit when it is cut off, or gets too large a request.
            if !matches!(crash.identity, FailureSignature::Exit { .. }) {
                warnings.push(format!("in the rehearsal's step \"{step}\", {answer}"));
            }
            transcript.push(RehearsalStep { request: step.into(), answer, ok: false });
        }
        transcript.extend(found.examination.transcript);
    }
}

fn key(rehearsal: &RunRequest) -> String {
    serde_json::to_string(rehearsal).expect("a rehearsal has no paths")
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
    rehearsal.rules.format = request.rules.format;
    rehearsal.rules.known.clone_from(&request.rules.known);
    rehearsal
}
