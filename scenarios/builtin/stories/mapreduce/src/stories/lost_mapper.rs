//! Workers die after map tasks are complete and before reducers have fetched the output. Their files are
//! lost, so their completed map tasks must be repeated (§3.3).

use std::time::Duration;

use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/lost_mapper";

pub(super) fn story() -> Story {
    Story::new(NAME, "The completed map tasks of a dead worker are repeated", run)
        .sometimes("a completed map became void")
        .sometimes("a worker was declared dead")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 5);
    setup.costs = between(50, 400);
    let cluster = Cluster::new(&stage, setup);
    for _ in 0..1 + stream.below(3) {
        stormglass_sim::time::sleep(Duration::from_millis(100 + stream.below(900))).await;
        let Some(&worker) = stream.pick(&cluster.workers) else { break };
        if stage.fault_enabled("crash") {
            world.crash(worker);
        }
        // Restarts some before the coordinator has noticed their death.
        if stream.below(2) == 0 {
            stormglass_sim::time::sleep(Duration::from_millis(1 + stream.below(300))).await;
            world.restart(worker);
        }
    }
    // At least one worker must be alive.
    world.restart(cluster.workers[0]);
    cluster.finish(Duration::from_secs(90)).await;
}
