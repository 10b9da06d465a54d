//! Stories of the leased replicated store.

mod cluster;
mod costs;
mod cut_off;
mod reconfigurers;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        cut_off::story(),
        reconfigurers::story(),
        costs::story(),
        Story::new(
            "grove/swarm",
            "Objects are linearizable and all requests complete, despite faults",
            swarm,
        )
        .sometimes("grove: a reconfigurer replaced the servers"),
    ]
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, 1, 1 + stream.below(3));
    cluster.work(1 + stream.below(6), 1 + stream.below(5), 1 + stream.below(40));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.servers.len());
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm_on(weather, &cluster.nodes()).await;
    cluster.finish().await;
}
