//! Tests that the memory of crashed processes is not blamed on the code under test.
#![cfg(target_env = "gnu")]

use std::hint::black_box;
use std::time::Duration;

use stormglass::sim::time::sleep;
use stormglass::{Stage, story};

use super::{Ran, run};

/// Starts a process thirty times, which keeps what `allocate` returns.
async fn restarts<T: 'static>(stage: Stage, allocate: fn() -> T) {
    let world = stage.world();
    let node = world.process("node", move || {
        let _kept = black_box(allocate());
        std::thread::park();
    });
    for _ in 0..30 {
        sleep(Duration::from_secs(1)).await;
        world.crash(node);
        world.restart(node);
    }
}

#[story]
#[ignore = "part of other tests"]
async fn one_block(stage: Stage) {
    restarts(stage, || Vec::<u8>::with_capacity(128 << 20)).await;
}

#[story]
#[ignore = "part of other tests"]
async fn small_blocks(stage: Stage) {
    restarts(stage, || [(); 500].map(|()| Vec::<u8>::with_capacity(100_000))).await;
}

#[story]
#[ignore = "part of other tests"]
async fn stacks(stage: Stage) {
    restarts(stage, || [(); 12].map(|()| std::thread::Builder::new().spawn(std::thread::park).unwrap()))
        .await;
}

#[story]
#[ignore = "part of other tests"]
async fn filled_blocks(stage: Stage) {
    restarts(stage, || vec![vec![1_u8; 100_000]; 500]).await;
}

#[story]
#[ignore = "part of other tests"]
async fn too_much(stage: Stage) {
    restarts(stage, || Vec::<u8>::with_capacity(1 << 30)).await;
}

fn within_limit(story: &str) -> Ran {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["stormglass", "run", &format!("story/memory/{story}"), "--seed=1", "--memory=500M"])
}

#[test]
fn the_address_space_of_crashed_processes_does_not_count() {
    for story in ["one_block", "small_blocks", "stacks"] {
        within_limit(story).has(0, &[]);
    }
}

#[test]
fn a_run_is_undecided_if_crashed_processes_fill_the_ram() {
    within_limit("filled_blocks").has(3, &["cannot free the memory of crashed processes", "--memory"]);
}

#[test]
fn a_living_process_still_has_the_limit() {
    within_limit("too_much").has(1, &["memory allocation"]);
}
