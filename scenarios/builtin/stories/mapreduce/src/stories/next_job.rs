//! A job is interrupted, and another starts at the same address with the same input. Attempts have the same
//! numbers in both, and workers that do not know of the change still write, commit and fetch for the first
//! job.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/next_job";

pub(super) fn story() -> Story {
    Story::new(NAME, "The output of a job contains no data of an earlier one at the same address", run)
        .sometimes("mapreduce: a store was asked for another job")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 4);
    (setup.before, setup.reduces) = (Some("indexer"), 4);
    setup.costs = between(10, 200);
    let cluster = Cluster::new(&stage, setup);
    let latency = Latency::Uniform(Duration::from_millis(10), Duration::from_millis(600));
    for &worker in &cluster.workers {
        world.link(worker, cluster.store, LinkConfig { latency, ..LinkConfig::default() });
    }
    sleep(Duration::from_millis(500 + stream.below(3000))).await;
    // Two workers do not learn of the new job for a while. The third one executes it.
    if stage.fault_enabled("partition") {
        world.partition_one_way(&cluster.workers[1..], &[cluster.coordinator]);
    }
    cluster.begin_main_job();
    sleep(Duration::from_millis(stream.below(6000))).await;
    world.heal();
    cluster.finish(Duration::from_secs(120)).await;
}
