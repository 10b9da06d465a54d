//! The coordinator's wall clock is set forward and back, which must not affect the time limits for workers.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/clock_is_set";

pub(super) fn story() -> Story {
    Story::new(
        NAME,
        "Changes of the coordinator's wall clock do not affect which workers are declared dead",
        run,
    )
    .sometimes("a worker was declared dead")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 5);
    setup.costs = between(100, 800);
    let cluster = Cluster::new(&stage, setup);
    for _ in 0..3 {
        sleep(Duration::from_millis(100 + stream.below(800))).await;
        let jump = stream.below(120_000_000_000) as i64 - 60_000_000_000;
        if stage.fault_enabled("wrong clock") {
            world.skew(cluster.coordinator, ClockFault::Step(jump));
        }
    }
    // A worker that does die must still be noticed.
    if stage.fault_enabled("crash") {
        world.crash(cluster.workers[1]);
    }
    cluster.finish(Duration::from_secs(60)).await;
}
