//! Tests of counts, files and warnings.

use super::*;
use crate::outcome::Violation;

fn story() -> StoryDefinition {
    crate::Story::new("kv/x", "c", |_| async {}).sometimes("a retry").min_seeds(3).into()
}

fn failed(seed: u64, claim: &str) -> RunResult {
    RunResult::lost("kv/x", seed, None, Verdict::Safety, Violation::new("always", claim, "w"))
}

fn held(seed: u64) -> RunResult {
    RunResult { failures: Vec::new(), verdict: Verdict::Holds, ..failed(seed, "") }
}

#[test]
fn what_works_in_the_rehearsal_may_be_missed_by_a_short_campaign() {
    let verdict = |works_in_rehearsal: bool, runs: u64, has_planted_bug: bool| {
        let event = || "it succeeds".to_owned();
        let mut tally = StoryTally::new(&story());
        tally.rehearsal.events.extend(works_in_rehearsal.then(event));
        let mut run = held(1);
        run.seen.insert(event(), 0);
        run.tested.missed.insert(event(), 1);
        for _ in 0..runs {
            tally.count(&run);
        }
        tally.warn_of_missed_assertions(has_planted_bug);
        tally.verdict()
    };
    assert_eq!(verdict(true, MAX_UNLUCKY_RUNS, false), Verdict::Holds);
    assert_eq!(verdict(true, MAX_UNLUCKY_RUNS + 1, false), Verdict::Undecided);
    assert_eq!(verdict(false, 1, false), Verdict::Undecided);
    assert_eq!(verdict(true, 1, true), Verdict::Undecided);
}

#[test]
fn runs_with_one_signature_are_one_failure() {
    let mut tally = StoryTally::new(&story());
    assert!(tally.count(&failed(9, "key 4 is lost")).is_new);
    assert!(!tally.count(&failed(2, "key 17 is lost")).is_new);
    assert!(tally.count(&failed(5, "a lock has two holders")).is_new);
    let failure = &tally.failures["always: key # is lost"];
    assert_eq!((failure.count, failure.first.seed, &failure.seeds[..]), (2, 2, &[2, 9][..]));
    assert_eq!(tally.verdict(), Verdict::Safety);
}

#[test]
fn the_run_with_the_fewest_faults_is_saved_and_comes_first() {
    let mut tally = StoryTally::new(&story());
    let saved = (1..).zip([9, 8, 9, 8, 2, 5]).map(|(seed, faults)| {
        let mut run = failed(seed, "key 4 is lost");
        run.tested.faults.insert("crash".into(), faults);
        tally.count(&run).needs_file
    });
    assert_eq!(Vec::from_iter(saved), [true, true, true, false, true, false]);
    let findings = &tally.failures.values().next().unwrap().findings;
    assert!(findings.len() == 4 && findings[0].file.ends_with("-5.json"), "{findings:?}");
}

#[test]
fn the_lowest_seeds_of_a_failure_become_files() {
    let mut tally = StoryTally::new(&story());
    let mut needs_file = |seed| tally.count(&failed(seed, "key 4 is lost")).needs_file;
    assert_eq!([5, 2, 9, 11, 7, 1, 8].map(&mut needs_file), [true, true, true, false, true, true, false]);
    let mut other = StoryTally::new(&story());
    let mut needs_file = |seed| other.count(&failed(seed, "key 4 is lost")).needs_file;
    assert_eq!(
        [4, 4, 4, 4, 2, 4].map(&mut needs_file),
        [true, true, true, false, true, false],
        "varied runs"
    );
    assert!(tally.count(&failed(20, "a lock has two holders")).needs_file);
    assert!(!tally.count(&held(0)).needs_file);
}

#[test]
fn failures_beyond_the_limit_are_only_counted() {
    let mut tally = StoryTally::new(&story());
    // Letters, since a signature has no numbers.
    let name = |n: u64| format!("{n:010b}").replace('0', "a").replace('1', "b");
    for n in 0..MAX_FAILURES as u64 {
        assert!(tally.count(&failed(n, &name(n))).is_new);
    }
    assert_eq!(tally.count(&failed(1000, "one more")), TallyUpdate::default());
    assert!(tally.count(&failed(1000, &name(7))).needs_file);
    tally.add_warnings(false);
    assert_eq!(
        (tally.failures.len(), tally.uncounted_failures, tally.safety_violated),
        (MAX_FAILURES, 1, 1002)
    );
    assert!(
        tally.warnings[0].starts_with("1 more runs failed, with other signatures"),
        "{:?}",
        tally.warnings
    );
}

#[test]
fn an_event_that_never_occurs_makes_a_story_undecided() {
    let mut tally = StoryTally::new(&story());
    for seed in 0..3 {
        tally.count(&held(seed));
    }
    tally.add_warnings(false);
    assert_eq!(tally.warnings, ["never seen in 3 runs: a retry"]);
    assert_eq!(tally.verdict(), Verdict::Undecided);

    let mut seen = StoryTally::new(&story());
    for seed in 0..3 {
        seen.count(&RunResult { seen: [("a retry".into(), 1)].into(), ..held(seed) });
    }
    seen.add_warnings(false);
    assert_eq!(seen.verdict(), Verdict::Holds);
}

#[test]
fn failures_of_the_corpus_count_only_for_the_verdict() {
    let mut tally = StoryTally::new(&story());
    tally.count(&held(1));
    let mut part = StoryTally::new(&story());
    part.corpus_failures.insert("findings/kv.x-1-0a0b0c0d.json".into(), failed(1, "key 4 is lost"));
    tally.merge(&part);
    assert_eq!((tally.runs, tally.safety_violated, tally.failures.len()), (1, 0, 0));
    assert_eq!(tally.verdict(), Verdict::Safety);
    assert_eq!(tally.failure_reports().next().unwrap().replay, "findings/kv.x-1-0a0b0c0d.json");
}

#[test]
fn too_many_inconclusive_runs_make_a_story_undecided() {
    let inconclusive = |seed| RunResult { verdict: Verdict::Excused, ..held(seed) };
    for (count, verdict) in [(2, Verdict::Holds), (3, Verdict::Undecided)] {
        let mut tally = StoryTally::new(&StoryDefinition::new("kv/x", "c", |_| async {}));
        for seed in 0..100 {
            tally.count(&if seed < count { inconclusive(seed) } else { held(seed) });
        }
        tally.add_warnings(false);
        assert_eq!(tally.verdict(), verdict, "{count} inconclusive");
    }
}

#[test]
fn partitions_that_block_nothing_count_neither_way() {
    let is_undecided = |gaps: &[Option<MissingEvidence>]| {
        let mut tally = StoryTally::new(&story());
        for gap in gaps {
            let mut run = RunResult { gaps: Vec::from_iter(gap.clone()), ..held(0) };
            run.tested.nothing.extend(gap.iter().map(|gap| (gap.summary(), 1)));
            tally.count(&run);
        }
        tally.is_mostly_untested()
    };
    const IDLE: Option<MissingEvidence> = Some(MissingEvidence::NoTrafficBlocked);
    assert!(is_undecided(&[IDLE, IDLE]) && !is_undecided(&[IDLE, IDLE, None]));
    assert!(is_undecided(&[
        IDLE,
        IDLE,
        None,
        Some(MissingEvidence::NoFault),
        Some(MissingEvidence::NoFault)
    ]));
}

#[test]
fn an_inconclusive_run_does_not_make_up_for_partitions_that_block_nothing() {
    let mut tally = StoryTally::new(&story());
    let mut idle = RunResult { gaps: vec![MissingEvidence::NoTrafficBlocked], ..held(0) };
    idle.tested.nothing.insert(MissingEvidence::NoTrafficBlocked.summary(), 1);
    for run in [&idle, &idle, &RunResult { verdict: Verdict::Excused, ..held(1) }] {
        tally.count(run);
    }
    assert!(tally.is_mostly_untested());
}
