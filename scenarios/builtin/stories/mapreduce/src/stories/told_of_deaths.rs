//! A worker is killed, and the time limit for silent workers is long. The process that started the worker
//! reports its death, so the coordinator need not wait.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/told_of_deaths";

pub(super) fn story() -> Story {
    Story::new(NAME, "A reported death of a worker takes effect at once", run)
        .requires_fair_schedule() // the only symptom is the duration
        .sometimes("a worker was declared dead")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 6);
    setup.policy.dead_after = Duration::from_secs(120);
    // A backup task would hide the failure.
    setup.policy.backups = None;
    setup.costs = between(100, 400);
    let cluster = Cluster::new(&stage, setup);
    sleep(Duration::from_millis(50 + stream.below(500))).await;
    if stage.fault_enabled("crash") {
        world.crash(cluster.workers[0]);
        cluster.report_death(0);
    }
    cluster.finish(Duration::from_secs(60)).await;
}
