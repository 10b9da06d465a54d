//! How a worker ends, and what its program registers before `main`.

use stormglass::Stage;
use stormglass::sim::sometimes;

use crate::{Project, assert_has};

#[stormglass::story(native = true)]
#[ignore = "another test runs it"]
async fn aborts(_: Stage) {
    std::process::abort();
}

#[stormglass::story(native = true)]
#[ignore = "another test runs it"]
async fn spins(_: Stage) {
    while std::hint::black_box(true) {}
}

#[stormglass::story(native = true)]
#[ignore = "another test runs it"]
async fn never_evaluates(_: Stage) {
    if std::hint::black_box(false) {
        sometimes!(true, "a line that never runs");
    }
}

#[test]
fn an_abort_is_a_failure_of_the_run() {
    let output = Project::new().run(&["stormglass", "run", "portable/workers/aborts", "--seed", "1"], 1);
    assert_has(&output, &["ABORT"]);
}

#[test]
fn a_step_that_does_not_return_is_ended_by_its_cpu_time() {
    let arguments = ["stormglass", "run", "portable/workers/spins", "--seed", "1", "--cpu-limit", "1s"];
    assert_has(&Project::new().run(&arguments, 2), &["of CPU time"]);
}

#[test]
fn a_property_is_known_before_it_is_evaluated() {
    let names = Vec::from_iter(stormglass::sim::property::stated().iter().map(|stated| stated.name));
    assert!(names.contains(&"a line that never runs"), "{names:?}");
}
