//! Many small files share map tasks, while workers and the coordinator crash. Each record keeps the name of its
//! file and its offset in it, and no line continues in the next file.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_mapreduce::message::Bytes;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) fn story() -> Story {
    let claim = "The output is that of a sequential run when small files share map tasks";
    Story::new("mapreduce/small_files", claim, run)
        .sometimes("files shared a task")
        .sometimes("the coordinator restarted")
}

async fn run(stage: Stage) {
    let draw = stage.world().stream("sizes");
    let mut setup = Setup::new(&stage, 50);
    for (_, content) in &mut setup.files {
        match draw.below(20) {
            0 => *content = content.repeat(5),
            1 | 2 => content.clear(),
            _ => content.truncate(1 + draw.below(30) as usize),
        }
    }
    match stage.setting("application", ["wc", "indexer", "grep"]) {
        "grep" => (setup.app, setup.args) = ("grep", vec![Bytes(b"ea".to_vec())]),
        app => setup.app = app,
    }
    (setup.combines_files, setup.checkpoint, setup.split) = (true, true, 300);
    setup.memory = stage.setting("memory", [100_000, 300]);
    setup.chunk = stage.setting("chunk", [4096, 24]);
    setup.costs = between(10, 500);
    // During the storm, attempts fail more often than the default limit allows.
    setup.policy.max_failures = u32::MAX;
    let job = setup.job();
    if job.splits.iter().any(|split| split.length > job.inputs[split.input as usize].length) {
        stage.sometimes("files shared a task");
    }
    let cluster = Cluster::new(&stage, setup);
    let weather = Weather::lasting(Duration::from_secs(2), Duration::from_secs(5)).crashes();
    let strikes = [cluster.coordinator, cluster.workers[0]];
    cluster.storm(weather, &strikes, Duration::from_secs(120)).await;
}
