//! Tests the settings that say how many seeds a test runs, and which failures it tolerates.

use stormglass::{Stage, story};

use super::run;

/// The exit code of a test program with a failure.
const FAILED: i32 = 101;

/// The id of the failure in [`claim_even`].
const ODD: &str = "23c321e5d2";

fn claim_even(stage: &Stage) {
    stage.claim(stage.seed().0.is_multiple_of(2), "the seed is even", || "it is odd".to_owned());
}

#[story(seeds = 10, from = 0, native = true, known = [ODD])]
#[ignore = "part of other tests"]
async fn tolerates_odd_seeds(stage: Stage) {
    stage.claim(stage.seed().0 != 20, "the seed is not twenty", || "it is".to_owned());
    if std::env::var_os("FIXED").is_none() {
        claim_even(&stage);
    }
}

#[story(seeds = 10, from = 0, native = true)]
#[ignore = "part of other tests"]
async fn rejects_odd_seeds(stage: Stage) {
    claim_even(&stage);
}

#[story(time = "200ms", from = 0, native = true)]
#[ignore = "part of other tests"]
async fn has_only_a_time(stage: Stage) {
    assert!(std::env::var("LAST").is_ok_and(|last| stage.seed().0.to_string() != last));
}

#[test]
fn a_known_failure_is_counted_and_hides_no_other() {
    let folder = tempfile::tempdir().unwrap();
    let test = |words: &[&str]| run(folder.path(), &[words, &["--ignored", "tolerates_odd_seeds"]].concat());
    test(&[]).has(0, &["1 passed", "known failure: ", &format!("id {ODD}, in 5 of 10 runs")]);
    test(&["FIXED=1"]).has(0, &["did not occur in 10 runs"]);
    let campaign =
        ["stormglass", "fuzz", "story/budgets/tolerates_odd_seeds", "--from", "0", "--seeds", "10"];
    run(folder.path(), &campaign).has(0, &["listed in the test"]);
    test(&["STORMGLASS_SEEDS=21"]).has(FAILED, &["seed 20: ", "the seed is not twenty"]);
}

#[test]
fn a_failure_says_how_to_tolerate_it_and_a_kept_one_is_never_tolerated() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["--ignored", "rejects_odd_seeds"]).has(FAILED, &[&format!("known = [\"{ODD}\"]")]);
    let kept = |test| folder.path().join(format!("stormglass-corpus/story.budgets.{test}_odd_seeds-1.json"));
    std::fs::rename(kept("rejects"), kept("tolerates")).unwrap();
    run(folder.path(), &["--ignored", "tolerates_odd_seeds"])
        .has(FAILED, &["it is known, but a kept failure"]);
}

#[test]
fn a_time_ends_a_test_and_lifts_the_default_number_of_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let test = |words: &[&str]| run(folder.path(), &[words, &["--ignored", "has_only_a_time"]].concat());
    test(&["LAST=none"]).has(0, &["1 passed"]);
    test(&["LAST=5", "STORMGLASS_SEEDS=5"]).has(0, &["1 passed"]);
    test(&["STORMGLASS_SEEDS=many"]).has(FAILED, &["STORMGLASS_SEEDS=\"many\": expected a number"]);
    test(&["LAST=150", "STORMGLASS_TIME=1h"]).has(FAILED, &["seed 150: "]);
}
