//! The only server of a chain restarts with an empty directory. The master remembers it, but may be down at first.

use std::time::Duration;

use stormglass_chain::admission::{run_master, run_server};
use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, without_directory};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "chain/lost_directory",
        "A chain whose only server has lost its directory is not founded again",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::running(&stage, 1..=1, run_master, run_server));
    let stream = world.stream("losses");
    cluster.client_of(0, "first", |client| client.work(2, 10));
    stage.clients_finish(Duration::from_secs(60)).await;
    if stream.below(2) == 1 {
        world.power_off(cluster.master);
    }
    let meanwhile = async {
        sleep(about(stream, Duration::from_secs(2))).await;
        world.restart(cluster.master);
    };
    without_directory(&stage, &cluster.servers, "chain", meanwhile).await;
    cluster.work(2, 2, 10);
    cluster.finish().await;
}
