//! Stories of chain replication and CRAQ.

mod cluster;
mod costs;
mod cut_off;
mod failures;
mod lost_directory;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        cut_off::tail(),
        cut_off::head(),
        failures::story(),
        lost_directory::story(),
        costs::story(),
        Story::new(
            "chain/lost_messages",
            "Each update completes despite message loss, even if it is the only one",
            lost_messages,
        ),
        Story::new(
            "chain/swarm",
            "Objects are linearizable and all requests complete, despite faults",
            swarm,
        )
        .sometimes("chain: a server fetched updates")
        .sometimes("chain: a server asked the tail for a version"),
    ]
}

/// One client works on a bad network, so that no later update makes up for what an earlier one has lost.
async fn lost_messages(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 2));
    let loss = Ratio::percent(5 + world.stream("loss").below(30));
    cluster.work(1, 2, 30);
    world.links(LinkConfig { loss, ..LinkConfig::default() });
    sleep(Duration::from_secs(10)).await;
    world.links(LinkConfig::default());
    stage.use_fair_schedule();
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let cluster = Cluster::new(&stage, 1);
    let stream = stage.world().stream("workload");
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
    cluster.storm_on(weather, &cluster.nodes()).await;
    cluster.finish().await;
}
