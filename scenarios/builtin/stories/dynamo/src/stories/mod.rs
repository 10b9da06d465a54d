//! Stories of Dynamo.

mod cluster;
mod costs;
mod departed;
mod many_keys;
mod partition;
mod read_repair;
mod ring;
mod substitutes;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;
use stormglass_sim::fs::Disk;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "dynamo/carts",
            "No item is lost from a shopping cart despite faults, and all replicas converge soon afterwards",
            carts,
        )
        .sometimes("dynamo: a node handed off all that it had of a key")
        .sometimes("dynamo: anti-entropy found a difference"),
        partition::story(),
        ring::story(),
        read_repair::story(),
        many_keys::story(),
        departed::story(),
        substitutes::story(),
        costs::story(),
    ]
}

async fn carts(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("workload");
    let cluster = Cluster::new(&stage, stage.server_count(3, stream.below(4)) as usize);
    cluster.join_all().await;
    cluster.use_carts(1 + stream.below(5), 1 + stream.below(3), 1 + stream.below(25));
    slow_disks(world, &cluster.nodes, Duration::from_millis(30));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.nodes.len());
    cluster.storm_on(weather, &cluster.nodes).await;
    cluster.nodes.iter().for_each(|node| world.disk(*node, Disk::clear_faults));
    cluster.finish().await;
}
