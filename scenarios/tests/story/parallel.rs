//! Tests that stories find races, and how they report them. `sim/tests/tokio_versions` has more races.
#![cfg(all(target_arch = "x86_64", target_env = "gnu"))]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "code that does not know the simulator"
)]

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use stormglass::sim::process::Options;
use stormglass::{Stage, story};
use tokio::runtime::Builder;
use tokio::sync::Mutex;

use super::{Ran, run};

/// Two tasks read and write a counter under separate acquisitions of its lock.
async fn add_twice() {
    let add = async |count: Arc<Mutex<u64>>| {
        for _ in 0..10 {
            let seen = *count.lock().await;
            *count.lock().await = seen + 1;
        }
    };
    let count = Arc::new(Mutex::new(0));
    for task in [(); 2].map(|()| tokio::spawn(add(count.clone()))) {
        task.await.unwrap();
    }
    assert!(*count.lock().await == 20, "an update is lost");
}

async fn in_main_runtime(stage: Stage) {
    stage.world().wait(stage.world().process("server", add_twice)).await;
}

async fn in_own_runtime(stage: Stage) {
    let main = || Builder::new_multi_thread().worker_threads(2).build().unwrap().block_on(add_twice());
    stage.world().wait(stage.world().process("server", main)).await;
}

#[story(workers = 1, seeds = 10, from = 1)]
async fn one_worker(stage: Stage) {
    in_main_runtime(stage).await;
}

#[story(from = 1)]
#[ignore = "another test runs it"]
async fn drawn_workers(stage: Stage) {
    in_main_runtime(stage).await;
}

#[story(workers = 2, from = 1)]
#[ignore = "another test runs it"]
async fn needs_no_preemption() {
    tokio::spawn(async {}).await.unwrap();
    panic!("a planted bug");
}

/// Takes a free lock repeatedly, and asserts that this takes less than 200 µs.
async fn measures_microseconds() {
    let (count, start) = (Mutex::new(0), std::time::Instant::now());
    for _ in 0..5 {
        *count.lock().await += 1;
    }
    assert!(start.elapsed() < Duration::from_micros(200), "it took too long");
}

#[story(from = 1)]
#[ignore = "another test runs it"]
async fn needs_a_stall() {
    measures_microseconds().await;
}

#[story(seeds = 30, from = 1)]
async fn a_fair_schedule_rules_stalls_out() {
    stormglass::use_fair_schedule();
    measures_microseconds().await;
}

#[story(timeout = "1s", from = 1)]
#[ignore = "another test runs it"]
fn loops_without_points() {
    while std::hint::black_box(true) {}
}

#[story(workers = 1, from = 1)]
#[should_panic(expected = "an update is lost")]
async fn the_variable_of_a_process_overrides_the_setting(stage: Stage) {
    let options = Options::new().env("TOKIO_WORKER_THREADS", "2");
    stage.world().wait(stage.world().process_with("server", options, add_twice)).await;
}

#[story(from = 1)]
#[should_panic(expected = "an update is lost")]
async fn a_runtime_with_several_workers_needs_no_setting(stage: Stage) {
    in_own_runtime(stage).await;
}

#[story(workers = 2, seeds = 10, from = 1)]
async fn a_client_gets_the_lock_that_a_crashed_server_held(stage: Stage) {
    const PAUSE: Duration = Duration::from_micros(500);
    let (world, count) = (stage.world(), Arc::new(std::sync::Mutex::new(0)));
    let shared = count.clone();
    let server = world.process("server", move || {
        let count = shared.clone();
        async move {
            for _ in 0..1000 {
                *count.lock().unwrap() += 1;
                tokio::time::sleep(PAUSE).await;
            }
        }
    });
    let client = world.process("client", move || {
        for _ in 0..200 {
            drop(count.lock().unwrap());
            std::thread::sleep(PAUSE);
        }
    });
    for _ in 0..20 {
        stormglass::sim::time::sleep(10 * PAUSE).await;
        world.crash(server);
        world.restart(server);
    }
    assert!(world.wait(client).await.is_success());
}

/// Passes only with one worker.
#[story]
#[ignore = "another test runs it"]
async fn counts_workers(stage: Stage) {
    let main = || assert!(std::thread::available_parallelism().unwrap().get() == 1, "several workers");
    let server = stage.world().process("server", main);
    if stage.seed().0 > 1000 {
        stage.client("client", async {});
    }
    stage.world().wait(server).await;
}

#[test]
fn most_seeds_of_one_process_have_several_workers_and_a_third_of_those_of_several_nodes() {
    for (from, expected) in [("--from=1", 45..60), ("--from=1001", 10..30)] {
        let (folder, story) = (tempfile::tempdir().unwrap(), "story/parallel/counts_workers");
        let ran = run(folder.path(), &["stormglass", "fuzz", story, from, "--seeds=60", "--json=-"]);
        let campaign: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();
        let failed = 60 - campaign["stories"][0]["holds"].as_u64().unwrap();
        assert!(expected.contains(&failed), "{from}: {failed}");
    }
}

fn fuzz(story: &str, options: &[&str]) -> Ran {
    let folder = tempfile::tempdir().unwrap();
    let story = format!("story/parallel/{story}");
    let command = ["stormglass", "fuzz", &story, "--from", "1", "--seeds", "10", "--jobs", "1"];
    run(folder.path(), &[&command, options].concat())
}

#[test]
fn a_pass_with_one_worker_says_what_it_has_not_tested() {
    const NOTE: &str = "not tested: races between tokio's tasks";
    fuzz("one_worker", &["-v"]).has(0, &[NOTE]);
    assert!(!fuzz("one_worker", &[]).has(0, &[]).text.contains(NOTE));
    let parallel = fuzz("a_fair_schedule_rules_stalls_out", &["-v"]).has(0, &[]);
    assert!(!parallel.text.contains("races between"), "{}", parallel.text);
}

#[test]
fn a_failure_that_needs_no_preemption_shrinks_to_none() {
    let folder = tempfile::tempdir().unwrap();
    let failed =
        run(folder.path(), &["--ignored", "parallel::needs_no_preemption"]).has(101, &["a planted bug"]);
    let finding = std::fs::read_to_string(folder.path().join(failed.after("--stormglass replay "))).unwrap();
    let finding: serde_json::Value = serde_json::from_str(&finding).unwrap();
    assert!(
        finding["overrides"]["calm_streams"].as_array().unwrap().contains(&"switches".into()),
        "{finding}"
    );
    assert!(!failed.text.contains("preempted"), "{}", failed.text);
}

#[test]
fn a_failure_that_needs_a_stall_names_the_line_that_rules_it_out() {
    let folder = tempfile::tempdir().unwrap();
    let failed = run(folder.path(), &["--ignored", "parallel::needs_a_stall"]);
    failed.has(101, &["it took too long", "needs a thread to stall for", "`stage.use_fair_schedule();`"]);
}

#[test]
fn a_thread_that_never_blocks_is_stopped_at_the_timeout() {
    fuzz("loops_without_points", &["--fail-fast"]).has(2, &["1s without waiting"]);
}

#[test]
fn a_race_shrinks_to_few_preemptions_and_replays() {
    let attempt = |seed| {
        let (folder, seed) = (tempfile::tempdir().unwrap(), format!("STORMGLASS_SEED={seed}"));
        (run(folder.path(), &[&seed, "--ignored", "parallel::drawn_workers"]), folder)
    };
    // The run of a seed depends on the compiler, and shrinking sometimes ends in a local minimum with a long stall.
    let mut failures = (1..100).map(attempt).filter(|(ran, _)| ran.code != Some(0)).take(3);
    let (failed, folder) = failures.find(|(ran, _)| !ran.text.contains("needs a thread to stall")).unwrap();
    let failed = failed.has(101, &["an update is lost"]);
    let finding = failed.after("--stormglass replay ");
    run(folder.path(), &["stormglass", "replay", finding, "--trace", "trace.jsonl"])
        .has(1, &["an update is lost"]);
    let trace = std::fs::read_to_string(folder.path().join("trace.jsonl")).unwrap();
    let preemptions: Vec<_> = trace.lines().filter(|line| line.contains("is preempted")).collect();
    assert!((1..=4).contains(&preemptions.len()), "{preemptions:#?}");
    // Without debug information the place is a function.
    assert!(preemptions.iter().all(|line| line.contains(" at ")), "{preemptions:#?}");
}

#[test]
fn a_program_without_symbols_says_that_it_has_no_points() {
    let folder = tempfile::tempdir().unwrap();
    let stripped = folder.path().join("story");
    let strip = Command::new("strip").arg(std::env::current_exe().unwrap()).arg("-o").arg(&stripped).status();
    assert!(strip.unwrap().success());
    let mut command = Command::new(stripped);
    command.args([
        "stormglass",
        "fuzz",
        "story/parallel/a_fair_schedule_rules_stalls_out",
        "--from",
        "1",
        "--seeds",
        "5",
        "--jobs",
        "1",
    ]);
    let output = String::from_utf8(command.current_dir(&folder).output().unwrap().stdout).unwrap();
    stormglass_harness::internal::RemarkKind::NoPreemptionPoints.assert_in(&output);
    let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("preemption points cannot be placed: this program has no symbols"), "{output}");
}
