//! Two workers cannot reach each other, but both reach all other nodes. A reducer must not wait forever for
//! the output of a worker that answers only the coordinator (Alquraan et al., OSDI 2018, on partial
//! partitions).

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/unreachable_mapper";

pub(super) fn story() -> Story {
    Story::new(NAME, "The job ends although a reducer cannot reach one of the workers with map output", run)
}

async fn run(stage: Stage) {
    let world = stage.world();
    let mut setup = Setup::new(&stage, 4);
    // A backup task would hide the failure.
    setup.policy.backups = None;
    setup.costs = between(50, 300);
    let cluster = Cluster::new(&stage, setup);
    sleep(Duration::from_millis(world.stream("blows").below(400))).await;
    // Not healed until the end of the run.
    if stage.fault_enabled("partition") {
        world.partition(&cluster.workers[..1], &cluster.workers[1..2]);
    }
    cluster.finish(Duration::from_secs(240)).await;
}
