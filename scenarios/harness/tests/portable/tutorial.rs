//! Tests the code of the guide `docs/guides/first-test.md`.

use crate::{FAILED, Project, assert_has};

mod as_written {
    use crate::turnstile;
    include!("../../../../docs/examples/turnstile_test.rs");
}

mod fixed {
    use crate::turnstile_fixed as turnstile;
    include!("../../../../docs/examples/turnstile_test.rs");
}

#[test]
fn the_bug_is_found_shrunk_and_replayed() {
    let project = Project::new();
    let output = project.test("tutorial::as_written::every_visitor_is_counted_once", FAILED);
    // The place has the same separators on all platforms, because it is part of the digest.
    let place = "docs/examples/turnstile_test.rs:";
    assert_has(&output, &["seed 2: PANIC on c0", place, "shrunk to: one lost message", "report:  file:///"]);

    let [finding] = &project.corpus()[..] else { panic!("expected one finding: {output}") };
    let replayed = project.run(&["stormglass", "replay", finding], 1);
    assert_has(&replayed, &["PANIC on c0"]);
    assert!(!replayed.contains("running 1 test"), "the test runner's greeting is hidden: {replayed}");
}

#[test]
fn the_fix_passes() {
    let project = Project::new();
    project.run(&["stormglass", "fuzz", "portable/tutorial/fixed", "--from", "0", "--seeds", "20"], 0);
}
