//! Drives the choice and the merging of executions with invented results, and without the simulator.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::*;
use crate::outcome::{
    Capability, ErrorOrigin, HistorySymptom, Measurement, MissingEvidence, RequestClass, RequestKind,
    Violation, WorkingShare,
};
use crate::support::SmallRng;

const OUTAGE_WARNING: &str = "a key cannot be written";

fn failure(verdict: Verdict, identity: FailureSignature) -> Failure {
    Failure::new(verdict, Violation::new("claim", identity.key(), "")).identified_as(identity)
}

fn lost_write() -> Failure {
    failure(Verdict::Safety, FailureSignature::History { symptom: HistorySymptom::Lost })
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

fn result(request: &RunRequest, failures: Vec<Failure>) -> RunResult {
    let verdict = failures.iter().map(|failure| failure.verdict).max().unwrap_or(Verdict::Holds);
    let mut hasher = DefaultHasher::new();
    key(request).hash(&mut hasher);
    RunResult {
        verdict,
        failures,
        digest: Some(hasher.finish()),
        ..request.lost(verdict, Violation::new("", "", ""))
    }
}

/// Invents the result of an execution. As for a real one, it depends only on the request.
fn invent(request: &RunRequest, case: u64) -> RunResult {
    let rng = &mut SmallRng(result(request, Vec::new()).digest.unwrap() ^ case);
    let mut run = result(request, all_failures().into_iter().filter(|_| rng.percent(10)).collect());
    if request.is_rehearsal() {
        let share = if rng.percent(70) { WorkingShare::All } else { WorkingShare::Only(1) };
        let load = vec![sample(100 * rng.below(2))];
        let baseline = Baseline { measurements: writers(share), load, ..Baseline::default() };
        run.examination.rehearsal.baseline = Some(baseline).filter(|_| rng.percent(90));
        return run;
    }
    if run.failures.iter().any(|failure| failure.verdict == Verdict::Undecided) {
        run.gaps.push(MissingEvidence::NoWriteAfterRecovery);
    }
    if rng.percent(10) {
        run.warn_of_outage(OUTAGE_WARNING);
    }
    let suspicions = &mut run.examination.suspicions;
    suspicions.clients.insert("audit".into());
    suspicions.has_disturbed_setup = request.rules.settings.kept.is_empty() && case.is_multiple_of(3);
    suspicions.has_redirected = rng.percent(20);
    suspicions.has_begun_final_checks = rng.percent(50);
    suspicions.is_storm_over = rng.percent(80);
    if rng.percent(50) {
        suspicions.shortfalls = writers(WorkingShare::Only(1));
    }
    if rng.percent(20) {
        suspicions.load.push(sample(100));
    }
    if rng.percent(20) {
        suspicions.repeated.push("compact".into());
    }
    if rng.percent(50) {
        suspicions.unrestarted.push("db".into());
    }
    run
}

#[test]
fn no_failure_or_outage_vanishes_without_a_printed_excuse() {
    let (mut excused, mut kept_from_earlier, mut most_passes) = (0, 0, 0);
    for case in 0..5000_u64 {
        let mut request = RunRequest::new("story", 2 + case, None);
        // A known failure does not end the search for others, so these seeds get the most executions.
        let known = all_failures().into_iter().filter(|_| case.is_multiple_of(4));
        request.rules.known.extend(known.take(case as usize % 7).map(|failure| failure.identity.id()));
        let (mut passes, mut rehearsals) = (Vec::new(), 0);
        let merged = RehearsalCache::default().run(&request, &mut |request| {
            let run = invent(request, case);
            if request.is_rehearsal() {
                rehearsals += 1;
            } else {
                passes.push(run.clone());
            }
            run
        });

        let has = |run: &RunResult, failure: &Failure| {
            run.failures.iter().any(|own| own.identity == failure.identity)
        };
        let warns = |text: &str| merged.tested.notes.keys().any(|note| note.contains(text));
        let setup_is_excused = warns("cannot be repeated");
        for failure in all_failures().iter().filter(|failure| passes.iter().any(|pass| has(pass, failure))) {
            if has(&merged, failure) {
                kept_from_earlier += usize::from(!passes.iter().all(|pass| has(pass, failure)));
                continue;
            }
            excused += 1;
            let is_of_ending = warns("the rehearsal fails too") || warns("a repetition of the action");
            let is_of_refusal = warns("final checks ran before") || warns("only a restart cured");
            let is_excused = match &failure.identity {
                FailureSignature::History { .. } => setup_is_excused,
                FailureSignature::Stall { .. } => setup_is_excused || is_of_ending || is_of_refusal,
                FailureSignature::Exit { role, .. } if role == "audit" => is_of_ending || is_of_refusal,
                _ => is_of_ending,
            };
            assert!(
                is_excused,
                "case {case}: {:?} has vanished: {:?}",
                failure.identity, merged.tested.notes
            );
        }
        let had_outage = passes.iter().any(|pass| pass.tested.notes.contains_key(OUTAGE_WARNING));
        assert_eq!(warns(OUTAGE_WARNING), had_outage, "case {case}");
        let worst = merged.failures.iter().map(|failure| failure.verdict).max();
        assert_eq!(merged.verdict, worst.unwrap_or(Verdict::Holds), "case {case}");

        // The last pass has written the trace, so it must be the one that has the first failure.
        let last = passes.last().unwrap();
        assert_eq!(last.digest, merged.digest, "case {case}");
        assert!(merged.failures.first().is_none_or(|failure| has(last, failure)), "case {case}");
        assert!(
            passes.len() <= 12 + 6 + 1 && rehearsals <= 25,
            "case {case}: {} and {rehearsals}",
            passes.len()
        );
        most_passes = most_passes.max(passes.len());
    }
    assert!(
        excused > 100 && kept_from_earlier > 100 && most_passes > 4,
        "{excused} {kept_from_earlier} {most_passes}"
    );
}

#[test]
fn a_pass_that_waits_for_an_outage_keeps_the_loss_of_the_first() {
    for is_known in [false, true] {
        let mut request = RunRequest::new("story", 2, None);
        request.rules.known.extend(Some(lost_write().identity.id()).filter(|_| is_known));
        let merged = RehearsalCache::default().run(&request, &mut |request| {
            let mut run = match request.pass {
                RunPass::First => result(request, vec![lost_write()]),
                RunPass::Second(_) => result(request, vec![stall(Verdict::Undecided)]),
                _ => result(request, Vec::new()),
            };
            run.examination.suspicions.shortfalls = writers(WorkingShare::Only(0));
            let baseline = Baseline { measurements: writers(WorkingShare::All), ..Baseline::default() };
            run.examination.rehearsal.baseline = Some(baseline);
            run
        });
        let expected =
            if is_known { vec![stall(Verdict::Undecided), lost_write()] } else { vec![lost_write()] };
        assert_eq!(merged.failures, expected);
    }
}
