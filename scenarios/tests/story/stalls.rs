//! Tests that a stall is named after the node that is stuck, and that its report agrees with the run.
#![expect(clippy::disallowed_methods, reason = "the timers and sockets of a process are simulated")]

use std::future::pending;
use std::time::Duration;

use stormglass::cluster::{OpError, Workload};
use stormglass::{Stage, Weather, story};

use super::cluster_workloads::SECOND;
use super::run;

/// A consumer that is stuck for one of two reasons, and a peer that later complains about it.
#[story]
#[ignore = "part of other tests"]
async fn two_causes(stage: Stage) {
    let error = stage.setting("error", ["the window is full", "the receipt is unknown"]);
    let repeat = |name, from: Duration, text: &'static str| {
        stage.world().process(name, move || async move {
            tokio::time::sleep(from).await;
            for attempt in 0.. {
                eprintln!("ERROR {text}, attempt {attempt}");
                tokio::time::sleep(SECOND).await;
            }
        })
    };
    repeat("peer", 2 * SECOND, "no answer");
    repeat("consumer1", SECOND, error);
    stage.converges(10 * SECOND, "messages are consumed", || false, String::new).await;
}

#[test]
fn stalls_differ_by_their_errors_and_shrinking_keeps_the_error() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = ["stormglass", "fuzz", "story/stalls/two_causes", "--from=0", "--seeds=4", "--jobs=1"];
    let ran = run(folder.path(), &fuzz).has(2, &["2 distinct failures", "consumer is stuck"]);
    let finding =
        ran.text.rsplit_once("the receipt is unknown").unwrap().1.split_once("saved as ").unwrap().1;
    run(folder.path(), &["stormglass", "shrink", finding.lines().next().unwrap()])
        .has(2, &["consumer keeps logging: ERROR the receipt is unknown"]);
}

/// A node that warns from its start on, and one that gets stuck after a crash.
#[story]
#[ignore = "part of other tests"]
async fn harmless_warning(stage: Stage) {
    let world = stage.world();
    let repeat = |name, from: Duration, text: &'static str| {
        world.process(name, move || async move {
            tokio::time::sleep(from).await;
            for attempt in 0.. {
                eprintln!("{text}, attempt {attempt}");
                tokio::time::sleep(SECOND).await;
            }
        })
    };
    let monitor = repeat("monitor", Duration::ZERO, "WARN no collector is set");
    repeat("consumer", 7 * SECOND, "ERROR the window is full");
    stormglass::sim::time::sleep(5 * SECOND).await;
    world.crash(monitor);
    world.restart(monitor);
    stage.converges(10 * SECOND, "messages are consumed", || false, String::new).await;
}

#[test]
fn a_warning_from_before_the_faults_does_not_name_a_stall() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = ["stormglass", "fuzz", "story/stalls/harmless_warning", "--from=0", "--seeds=1"];
    run(folder.path(), &fuzz).has(2, &["consumer is stuck"]);
}

#[story]
#[ignore = "part of other tests"]
async fn broken_by_forming(stage: Stage) {
    stage.condition("start", "forming");
    let cluster = stage.cluster().weather(Weather::default().crashes()).deadline(5 * SECOND);
    cluster.nodes("n", 1, |_| pending::<()>()).run(Workload::kv(), async |_, _| Err(OpError::Refused)).await;
}

#[test]
fn the_faults_of_the_start_are_not_denied() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["stormglass", "replay", "story/stalls/broken_by_forming:1"])
        .has(2, &["no answer since the faults during the start"]);
}

#[story]
#[ignore = "part of other tests"]
async fn busy(stage: Stage) {
    stage.world().process("spinner", || async {
        loop {
            std::hint::black_box(Vec::from_iter(0..1_000_000_u64));
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    pending().await
}

#[test]
fn a_run_that_never_ends_names_its_busy_node() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["stormglass", "replay", "story/stalls/busy:1", "--cpu-limit=1s"])
        .has(2, &["last seen running: ", "spinner"]);
}
