//! Quick seeds run in batches, which changes no result.

use std::process::Command;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use serde_json::Value;
use stormglass::{Stage, story};

#[story(native = true)]
#[ignore = "part of other tests"]
async fn some_seeds_fail(stage: Stage) {
    assert!(stage.seed().0 % 100 != 70, "a failure of the story");
    if stage.seed().0 == 333 {
        std::process::abort();
    }
}

#[story(native = true)]
#[ignore = "part of other tests"]
async fn wears_out_its_process(_: Stage) {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    if RUNS.fetch_add(1, Relaxed) == 300 {
        std::process::abort();
    }
}

/// Returns the tally of 500 seeds in one worker.
fn tally(story: &str) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("stormglass fuzz story/batches/{story} --from 0 --seeds 500 --jobs 1 --json r.json");
    let mut fuzz = Command::new(std::env::current_exe().unwrap());
    assert!(!fuzz.args(line.split(' ')).current_dir(folder.path()).output().unwrap().status.success());
    let result: Value =
        serde_json::from_slice(&std::fs::read(folder.path().join("r.json")).unwrap()).unwrap();
    result["stories"][0].clone()
}

#[test]
fn each_seed_is_counted_once() {
    let tally = tally("some_seeds_fail");
    assert_eq!([&tally["runs"], &tally["holds"], &tally["safety_violated"]], [500, 494, 6]);
    assert!(tally["failures"].to_string().contains(r#""seed":333"#), "{tally}");
}

#[test]
fn an_abort_that_no_seed_repeats_is_no_pass() {
    let tally = tally("wears_out_its_process");
    assert_eq!([&tally["runs"], &tally["holds"]], [500, 499]);
}
