//! Stories of tasks that create tasks.

mod cluster;
mod costs;
mod lost_process;
mod repeated;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "ray/programs",
            "Programs return the same result as a sequential run, and leak nothing",
            programs,
        )
        .requires_fair_schedule(),
        Story::new(
            "ray/failures",
            "Programs return their result although failing workers lose values, tasks and references",
            failures,
        )
        .requires_fair_schedule(),
        lost_process::story(),
        repeated::story(),
        costs::costs(),
        costs::spread(),
    ]
}

async fn programs(stage: Stage) {
    let stream = stage.world().stream("cluster");
    let (workers, slots) = (stage.server_count(1, stream.below(4)), 1 + stream.below(3) as usize);
    let cluster = Cluster::new(&stage, workers, slots);
    cluster.drive(1 + stream.below(2), 1 + stream.below(4), 4);
    if stream.below(2) == 0 && stage.fault_enabled("late copies") {
        let latency = Latency::Uniform(Duration::from_micros(100), Duration::from_millis(30));
        stage.world().links(LinkConfig::with_latency(latency));
        stage.world().rule(Rule::new(Fate::Duplicate(1)).kind("Borrow"));
        sleep(Duration::from_secs(2)).await;
    }
    let weather = Weather::lasting(Duration::from_millis(100), Duration::from_secs(3)).links();
    stage.storm(weather, &cluster.workers, &cluster.drivers.nodes()).await;
    cluster.finish().await;
}

async fn failures(stage: Stage) {
    let stream = stage.world().stream("cluster");
    let cluster = Cluster::new(&stage, stage.server_count(2, stream.below(3)), 1 + stream.below(3) as usize);
    // A worker counts as failed only after a second, so the storm and the programs must last for several.
    cluster.drive(1 + stream.below(2), 3 + stream.below(4), 5);
    let weather = Weather::lasting(Duration::from_secs(3), Duration::from_secs(10))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .max_down(cluster.workers.len());
    let servers = [&[cluster.control], &cluster.workers[..]].concat();
    stage.storm(weather, &servers, &cluster.drivers.nodes()).await;
    cluster.finish().await;
}
