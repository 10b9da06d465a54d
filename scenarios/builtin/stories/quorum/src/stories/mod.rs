//! Stories of registers that a majority keeps, and of objects that converge.

mod cluster;
mod costs;
mod objects;
mod partial_write;
mod reconfiguration;
mod relay;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "quorum/registers",
            "Registers are linearizable and all operations complete, despite faults",
            registers,
        ),
        partial_write::story(),
        reconfiguration::story(),
        objects::story(),
        relay::story(),
        costs::story(),
    ]
}

async fn registers(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("workload");
    let cluster = Cluster::new(&stage, stage.server_count(1, stream.below(5)) as usize);
    cluster.replace(&(0..cluster.replicas.len()).collect::<Vec<_>>()).await;
    cluster.use_registers(1 + stream.below(5), 1 + stream.below(3), 1 + stream.below(40));
    slow_disks(world, &cluster.replicas, Duration::from_millis(30));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.replicas.len());
    cluster.storm_on(weather, &cluster.replicas).await;
    cluster.finish().await;
}
