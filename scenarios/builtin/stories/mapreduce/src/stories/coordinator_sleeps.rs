//! The coordinator's process is stopped, by SIGSTOP or with its machine, for longer than a worker may be
//! silent. When it continues, it must not declare the workers dead.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/coordinator_sleeps";

pub(super) fn story() -> Story {
    Story::new(NAME, "A coordinator that was stopped declares no live worker dead", run)
        .requires_fair_schedule() // an unfair schedule can make a live worker silent
        .sometimes("the coordinator woke before the end")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 6);
    setup.policy.dead_after = Duration::from_secs(5);
    setup.costs = between(200, 2000);
    let cluster = Cluster::new(&stage, setup);
    cluster.declares_dead_only(&[], "no live worker is declared dead");
    sleep(Duration::from_millis(100 + stream.below(2000))).await;
    if stage.fault_enabled("pause") {
        world.pause(cluster.coordinator);
        sleep(Duration::from_millis(5_500 + stream.below(20_000))).await;
        world.resume(cluster.coordinator);
    }
    if cluster.counts().done == 0 {
        stage.sometimes("the coordinator woke before the end");
    }
    cluster.finish(Duration::from_secs(60)).await;
}
