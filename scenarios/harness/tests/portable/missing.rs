//! A story that needs the simulated kernel passes where there is one. Elsewhere it fails with the remedy, and
//! leaves no finding.

use std::io::Write;
use std::time::Duration;

use stormglass::Stage;
use stormglass::sim::guard::COVERED;
use stormglass::sim::process::{Program, check_tracing};

use crate::{FAILED, Project, assert_has};

#[stormglass::story]
#[ignore = "another test runs it"]
async fn linked_process(stage: Stage) {
    stage.world().process("server", || std::io::Result::Ok(()));
}

#[stormglass::story]
#[ignore = "another test runs it"]
async fn executable(stage: Stage) {
    let node = stage.world().exec("job", Program::new("true"));
    stage.world().wait(node).await;
}

#[stormglass::story]
#[ignore = "another test runs it"]
async fn tokio_timer(_: Stage) {
    tokio::time::interval(Duration::from_secs(1)).tick().await;
}

#[stormglass::story]
#[ignore = "another test runs it"]
#[should_panic]
async fn expected_failure(stage: Stage) {
    stage.world().process("server", || std::io::Result::Ok(()));
    panic!("a planted bug");
}

/// The identity of a failure ignores numbers, so only letters make each order another failure.
#[expect(clippy::disallowed_types, reason = "its order is the subject")]
fn letters_in_hash_order() -> String {
    std::collections::HashSet::<char>::from_iter('g'..='z').into_iter().flat_map(|it| [it, ' ']).collect()
}

#[stormglass::story]
#[ignore = "another test runs it"]
async fn hash_order(_: Stage) {
    panic!("{}", letters_in_hash_order());
}

#[test]
#[ignore = "another test runs it"]
fn hash_order_in_plain_test() {
    stormglass::check(stormglass::Seeds::one(1), async |_| {
        panic!("{}", letters_in_hash_order());
    });
}

#[track_caller]
fn check(story: &str, is_supported: bool, remedy: &str) {
    let project = Project::new();
    let output = project.test(story, if is_supported { 0 } else { FAILED });
    if !is_supported {
        assert_has(&output, &["the test could not run: ", remedy]);
        assert!(!output.contains("seed 2") && project.corpus().is_empty(), "{output}");
    }
}

#[test]
fn linked_processes_need_linux() {
    check("missing::linked_process", COVERED, "linked processes need Linux");
}

#[test]
fn executables_need_linux() {
    if COVERED && let Err(why) = check_tracing() {
        return writeln!(std::io::stderr(), "SKIPPED: {why}").unwrap();
    }
    check("missing::executable", COVERED, "executables as nodes need Linux");
}

#[test]
fn the_runtime_of_tokio_needs_linux() {
    check("missing::tokio_timer", COVERED, "Use `stormglass_sim::time`");
}

#[test]
fn a_missing_feature_is_not_the_expected_failure() {
    check("missing::expected_failure", COVERED, "linked processes need Linux");
}

#[test]
fn hash_order_is_named_where_it_is_not_controlled() {
    for test in ["missing::hash_order", "missing::hash_order_in_plain_test"] {
        let output = Project::new().test(test, FAILED);
        assert_eq!(output.contains("The likely cause is the order of a `HashMap`"), !COVERED, "{output}");
    }
}

#[test]
fn a_failure_whose_signature_varies_is_measured_only_briefly() {
    // Without the guard, the failure does not repeat, and so is not measured.
    if !COVERED {
        return;
    }
    let project = Project::new();
    project.test("missing::hash_order", FAILED);
    let [path] = &project.corpus()[..] else { panic!("one finding is kept") };
    let finding: serde_json::Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let tries = finding["reproduction"]["tries"].as_u64().unwrap();
    assert!((1..100).contains(&tries), "{tries}");
}
