//! Drives the choice and the merging of executions with invented results, and without the simulator.

use std::cell::RefCell;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::attempts::InProcess;
use super::*;
use crate::faults::state::LiveRestarts;
use crate::outcome::{
    Answer, Baseline, Capability, Doubt, ErrorOrigin, Failure, FailureSignature, HistorySymptom, LoadSample,
    Measurement, MissingEvidence, RequestClass, RequestKind, Unrestarted, WorkingShare,
};
use crate::run::Recipe;
use crate::story::StoryDefinition;
use crate::support::SmallRng;
use crate::weather::conditions::Condition;

const OUTAGE_WARNING: &str = "a key cannot be written";

fn failure(verdict: Verdict, identity: FailureSignature) -> Failure {
    Failure::new(verdict, Violation::new("claim", identity.key(), "")).identified_as(identity)
}

fn lost_write() -> Failure {
    failure(Verdict::Safety, FailureSignature::History { symptom: HistorySymptom::Lost, fate: None })
}

fn crash() -> Failure {
    let origin = ErrorOrigin::default();
    failure(Verdict::Safety, FailureSignature::Signal { role: "db".into(), signal: 11, origin })
}

fn exit_of(role: &str) -> Failure {
    failure(
        Verdict::Safety,
        FailureSignature::Exit { role: role.into(), code: 1, origin: ErrorOrigin::default() },
    )
}

fn stall(verdict: Verdict) -> Failure {
    Failure::new(verdict, Violation::new("claim", format!("it is not {verdict}"), "")).stuck("db", None)
}

fn all_failures() -> [Failure; 6] {
    [
        lost_write(),
        crash(),
        exit_of("db"),
        exit_of("audit"),
        stall(Verdict::Liveness),
        stall(Verdict::Undecided),
    ]
}

fn writers(share: WorkingShare) -> Vec<Measurement> {
    vec![Measurement { capability: Capability::Clients(RequestKind::Write), share }]
}

fn sample(failures: u64) -> LoadSample {
    LoadSample { requests: 300, failures, ..LoadSample::new(RequestClass::LargeValue) }
}

fn unrestarted(is_storm_over: bool) -> Doubt {
    Doubt::Unrestarted(Unrestarted { servers: vec!["db".into()], is_storm_over, ..Unrestarted::default() })
}

/// A harmless line that a server logs at its start.
fn noise() -> Failure {
    Failure::new(Verdict::Safety, Violation::new("invariant", "no error is logged", ""))
}

fn result(request: &RunRequest, mut failures: Vec<Failure>) -> RunResult {
    failures.sort_by_key(|failure| (request.recipe.rules.knows(failure), std::cmp::Reverse(failure.verdict)));
    let verdict = failures.iter().map(|failure| failure.verdict).max().unwrap_or(Verdict::Holds);
    let (mut hasher, mut inputs) = (DefaultHasher::new(), request.without_files());
    inputs.recipe.rules.known.clear();
    serde_json::to_string(&inputs).unwrap().hash(&mut hasher);
    let controls = request.recipe.controls.clone().unwrap_or_default();
    let lost = request.lost(verdict, Violation::new("", "", ""));
    RunResult { verdict, failures, controls, digest: Some(hasher.finish()), ..lost }
}

/// Runs a request of a story file whose attempts `invent` makes up. Also returns its executions with faults.
fn run(request: RunRequest, invent: impl Fn(&RunRequest) -> RunResult) -> (RunResult, Vec<RunResult>) {
    let mut story = StoryDefinition::new("story", "", |_| async {});
    story.kind = StoryKind::StoryFile;
    story.setup_faults = crate::story::starts::SetupFaults::InSomeSeeds;
    let executions = RefCell::new(Vec::new());
    let attempt = &|_: &StoryDefinition, request: &RunRequest| {
        let run = invent(request);
        request.outputs.trace.iter().for_each(|path| fs::write(path, format!("{:?}", run.digest)).unwrap());
        // A run without controls is a rehearsal, or ends at its start.
        executions.borrow_mut().extend(request.recipe.controls.is_some().then(|| run.clone()));
        run.into()
    };
    let merged = Runner::new(InProcess { story_of: &|_| story.clone(), attempt }).run(request).result;
    (merged, executions.into_inner())
}

/// Invents the result of an execution. As for a real one, it depends only on the request.
fn invent(request: &RunRequest, case: u64, is_noisy: bool) -> RunResult {
    let rng = &mut SmallRng(result(request, Vec::new()).digest.unwrap() ^ case);
    let failures = all_failures().into_iter().filter(|_| rng.percent(10));
    let mut run = result(request, failures.chain(is_noisy.then(noise)).collect());
    run.settings.insert("size".into(), rng.below(2).to_string());
    if request.recipe.rehearsal.is_some() {
        let share = if rng.percent(70) { WorkingShare::All } else { WorkingShare::Only(1) };
        let load = Vec::from_iter(
            request.recipe.rehearsal.iter().flat_map(|it| &it.experiment).map(|_| sample(100 * rng.below(2))),
        );
        let baseline = Baseline { measurements: writers(share), load, ..Baseline::default() };
        run.examination.rehearsal.baseline = Some(baseline).filter(|_| rng.percent(90));
        return run;
    }
    if run.failures.iter().any(|failure| failure.verdict == Verdict::Undecided) {
        run.gaps.push(MissingEvidence::NoWriteAfterRecovery);
    }
    if rng.percent(10) {
        run.keep_warning(OUTAGE_WARNING.to_owned());
    }
    run.examination.refused_clients.insert("audit".into());
    let doubts = &mut run.examination.doubts;
    doubts.extend(rng.percent(20).then_some(Doubt::Redirection));
    let is_storm_over = rng.percent(80);
    doubts
        .extend(writers(WorkingShare::Only(1)).into_iter().filter(|_| rng.percent(50)).map(Doubt::Shortfall));
    doubts.extend(rng.percent(20).then(|| Doubt::Errors(sample(100))));
    doubts.extend(rng.percent(20).then(|| Doubt::RepeatedAction("compact".into())));
    doubts.extend(rng.percent(50).then(|| unrestarted(is_storm_over)));
    run
}

fn has(run: &RunResult, failure: &Failure) -> bool {
    run.failures.iter().any(|own| own.identity == failure.identity)
}

#[test]
fn no_failure_or_outage_vanishes_without_a_printed_excuse() {
    let (mut excused, mut kept_from_earlier, mut most_executions) = (0, 0, 0);
    let trace = tempfile::NamedTempFile::new().unwrap();
    for case in 0..5000_u64 {
        let mut request = Recipe::of_seed("story", 2 + case, None).request().traced_to(trace.path().into());
        // A known failure does not end the search for others, so these seeds get the most executions.
        let known = all_failures().into_iter().filter(|_| case.is_multiple_of(4));
        request.recipe.rules.known.extend(known.take(case as usize % 7).map(|failure| failure.id()));
        let (merged, all) = run(request, |request| invent(request, case, false));

        let warns = |text: &str| merged.tested.notes.keys().any(|note| note.contains(text));
        let is_of_ending = warns("fail without faults too");
        for failure in all_failures().iter().filter(|failure| all.iter().any(|run| has(run, failure))) {
            if has(&merged, failure) {
                kept_from_earlier += usize::from(!all.iter().all(|run| has(run, failure)));
                continue;
            }
            excused += 1;
            let is_excused = match &failure.identity {
                FailureSignature::History { .. } => false,
                FailureSignature::Stall { .. } => is_of_ending || warns("only a restart cured"),
                FailureSignature::Exit { role, .. } if role == "audit" => {
                    is_of_ending || warns("only a restart cured")
                }
                _ => is_of_ending,
            };
            assert!(
                is_excused,
                "case {case}: {:?} has vanished: {:?}",
                failure.identity, merged.tested.notes
            );
        }
        let had_outage = all.iter().any(|run| run.tested.notes.contains_key(OUTAGE_WARNING));
        assert!(warns(OUTAGE_WARNING) == had_outage || is_of_ending, "case {case}");
        let worst = merged.failures.iter().map(|failure| failure.verdict).max();
        assert_eq!(merged.verdict, worst.unwrap_or(Verdict::Holds), "case {case}");

        // The trace is that of an execution with the first failure.
        let shown = all.iter().find(|run| run.digest == merged.digest).unwrap();
        assert_eq!(fs::read_to_string(trace.path()).unwrap(), format!("{:?}", merged.digest), "case {case}");
        let is_added = merged.gaps.contains(&MissingEvidence::UnexaminedErrors);
        assert!(is_added || merged.failures.first().is_none_or(|it| has(shown, it)), "case {case}");
        most_executions = most_executions.max(all.len());
    }
    assert!(excused > 100 && kept_from_earlier > 100, "{excused} {kept_from_earlier}");
    assert_eq!(most_executions, 4);
}

#[test]
fn an_unrelated_known_failure_changes_nothing_else() {
    for case in 0..3000 {
        let [quiet, noisy] = [false, true].map(|is_noisy| {
            let mut request = Recipe::of_seed("story", 2 + case, None).request();
            request.recipe.rules.known.extend(is_noisy.then(|| noise().id()));
            let (mut merged, _) = run(request, |request| invent(request, case, is_noisy));
            merged.failures.retain(|failure| *failure != noise());
            (merged.failures, merged.controls, merged.tested.notes)
        });
        assert_eq!(quiet, noisy, "case {case}");
    }
}

#[test]
fn a_setup_is_unrepeatable_only_if_the_second_time_adds_a_failure() {
    let out_of_time = Failure::new(Verdict::Undecided, Violation::new("out of time", "", ""));
    for (added, expected) in
        [(None, Answer::Yes), (Some(exit_of("setup")), Answer::No), (Some(out_of_time), Answer::Unknown)]
    {
        let mut request = Recipe::of_seed("story", 2, None).request();
        request.recipe.keep(Condition::FormingCluster);
        request.recipe.rules.known.insert(noise().id());
        let (merged, _) = run(request, |request| {
            let is_twice = request.recipe.rehearsal.as_ref().is_some_and(|plan| plan.repeats_setup);
            result(request, [noise()].into_iter().chain(added.clone().filter(|_| is_twice)).collect())
        });
        assert_eq!(merged.controls.repeats_setup, Some(expected));
    }
}

#[test]
fn a_repetition_that_ends_early_cures_nothing() {
    for ends_early in [false, true] {
        let (merged, _) = run(Recipe::of_seed("story", 2, None).request(), |request| {
            let is_first =
                request.attempt.live_restarts == LiveRestarts::Never && request.recipe.rehearsal.is_none();
            let mut run = result(request, Vec::from_iter(is_first.then(|| stall(Verdict::Liveness))));
            run.examination.doubts.push(unrestarted(false));
            run.inconclusive = (ends_early && !is_first).then(|| "too many faults".into());
            run
        });
        assert_eq!(has(&merged, &stall(Verdict::Liveness)), ends_early);
    }
}

#[test]
fn the_failure_in_focus_comes_first_with_and_without_doubts() {
    for doubts in [vec![], vec![unrestarted(false)]] {
        let mut request = Recipe::of_seed("story", 2, None).request();
        request.recipe.focus = vec![stall(Verdict::Liveness).id()];
        let (merged, _) = run(request, |request| {
            let failures =
                request.recipe.rehearsal.is_none().then(|| vec![crash(), stall(Verdict::Liveness)]);
            let mut run = result(request, failures.unwrap_or_default());
            run.examination.doubts.clone_from(&doubts);
            run
        });
        assert_eq!(merged.failures, [stall(Verdict::Liveness), crash()]);
    }
}
