//! Tests of `explain`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::Test;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("the_decisive_decision_is_found", found),
    ("the_curve_does_not_depend_on_the_number_of_workers", any_jobs),
    ("a_reduced_run_is_explained", of_a_file),
    ("continuations_are_not_cut_off", cut_off),
    ("a_passing_run_cannot_be_explained", holds),
];

/// Returns the first seed that fails about half way through the run, with the round in which it fails.
fn poisoned(folder: &Path) -> (u64, u64) {
    let round = |seed: u64| {
        call(folder, &format!("run rough/poisoned --seed {seed} --trace trace.jsonl"));
        let trace = fs::read_to_string(folder.join("trace.jsonl")).unwrap();
        let (_, round) = trace.split_once("poisoned in round ")?;
        round.split('"').next()?.parse().ok()
    };
    let seeds = (0..100).filter_map(|seed| Some((seed, round(seed)?)));
    seeds.into_iter().find(|(_, round)| (12..28).contains(round)).expect("one in four seeds")
}

fn explained(folder: &Path, line: &str) -> Value {
    serde_json::from_str(&call(folder, &format!("explain {line} --json")).code(1).out).unwrap()
}

/// There are irrelevant decisions right before and right after the decisive one.
fn found() {
    let folder = tempfile::tempdir().unwrap();
    let (seed, round) = poisoned(folder.path());
    let report = explained(folder.path(), &format!("rough/poisoned:{seed} -o curve.json"));
    let step = &report["step"];
    assert_eq!(step["decision"]["stream"], "coin", "{step}");
    assert_eq!(step["decision"]["index"], round, "{step}");
    assert_eq!(step["after"]["at_ns"], (round + 1) * 50_000_000, "{step}");
    assert_eq!(step["after"]["failed"], step["after"]["futures"], "certain after it: {step}");
    // 40 rounds with a twelve-sided die: 97 % at the start, and less after each round.
    let likely = |moment: &Value| moment["failed"].as_f64().unwrap() / moment["futures"].as_f64().unwrap();
    let curve = report["curve"].as_array().unwrap();
    assert!(likely(&curve[0]) > 0.85, "{curve:?}");
    assert!((0.5..0.97).contains(&likely(&step["before"])), "{step}");
    let file: Value =
        serde_json::from_str(&fs::read_to_string(folder.path().join("curve.json")).unwrap()).unwrap();
    assert_eq!(file, report);

    let said = call(folder.path(), &format!("explain rough/poisoned:{seed} -v")).code(1);
    assert!(said.out.contains("the story made its choice of `coin`, and waited for 50 ms"), "{}", said.out);
    assert!(said.out.contains(&format!("the decision: {round} of `coin`")), "{}", said.out);
    assert!(said.out.contains("▲ here"), "{}", said.out);
}

fn any_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let line = "rough/fragile:1:forgets-count --moments 8 --futures 10";
    let one = explained(folder.path(), &format!("{line} --jobs 1"));
    assert_eq!(one, explained(folder.path(), &format!("{line} --jobs 3")));
}

/// Only the decisions that are left are drawn again: a stream that is calm stays calm.
fn of_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let (seed, round) = poisoned(folder.path());
    call(folder.path(), &format!("shrink rough/poisoned:{seed} -o min.json")).code(1);
    let file = fs::read_to_string(folder.path().join("min.json")).unwrap();
    assert!(file.contains("\"noise\"") && !file.contains("\"coin\""), "{file}");
    let report = explained(folder.path(), "min.json --futures 20");
    assert_eq!(report["step"]["decision"]["stream"], "coin", "{report}");
    assert_eq!(report["step"]["decision"]["index"], round, "{report}");
    // A continuation is a run like any other. After the decisive decision it fails, too.
    let mut future: Value = serde_json::from_str(&file).unwrap();
    future.as_object_mut().unwrap().remove("expected");
    future["overrides"]["redraws"] = json!([{"after": report["step"]["after"]["kept"], "salt": 417}]);
    fs::write(folder.path().join("future.json"), future.to_string()).unwrap();
    call(folder.path(), "replay future.json").code(1).stdout("the run is not poisoned");

    let certain = explained(folder.path(), "rough/fragile:1:forgets-count --moments 4 --futures 5");
    assert!(certain["step"].is_null(), "{certain}");
}

/// The failure is certain, but at a random time: in one continuation of three before the time at which the
/// file is cut off.
fn cut_off() {
    let folder = tempfile::tempdir().unwrap();
    let file = |seed: u64| json!({"format": 1, "stormglass": "", "story": "rough/goes_on", "seed": seed, "until_ns": 130_000_000});
    let fails = |seed: &u64| {
        fs::write(folder.path().join("sooner.json"), file(*seed).to_string()).unwrap();
        call(folder.path(), "replay sooner.json").out.contains("NOT LINEARIZABLE")
    };
    assert!((0..40).any(|seed| fails(&seed)), "one seed in three fails in time");
    let report = explained(folder.path(), "sooner.json --moments 4 --futures 20");
    for moment in report["curve"].as_array().unwrap() {
        assert_eq!(moment["failed"], moment["futures"], "{report}");
    }
}

fn holds() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "explain rough/holds:1").code(64).stderr("rough/holds, seed 1: holds");
    call(folder.path(), "explain rough/holds:1").code(64).stderr("rough/holds, seed 1: holds");
    call(folder.path(), "explain rough/poisoned:1 --futures 0").code(64).stderr("--futures");
}
