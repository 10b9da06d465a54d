//! The time limit for silent workers is shorter than the coordinator's usual interval between checks. A dead
//! worker must still be noticed.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/short_patience";

pub(super) fn story() -> Story {
    Story::new(NAME, "A dead worker is detected even with a very short timeout", run)
        .requires_fair_schedule() // an unfair schedule can make a live worker silent
        .sometimes("a worker was declared dead")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 6);
    setup.policy.dead_after = Duration::from_millis(100 + stream.below(90));
    setup.policy.ping_every = setup.policy.dead_after / 5;
    // A backup task would hide the failure.
    setup.policy.backups = None;
    setup.costs = between(100, 400);
    let cluster = Cluster::new(&stage, setup);
    sleep(Duration::from_millis(50 + stream.below(600))).await;
    if stage.fault_enabled("crash") {
        world.crash(cluster.workers[0]);
    }
    cluster.finish(Duration::from_secs(30)).await;
}
