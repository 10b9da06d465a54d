//! A worker reaches the coordinator and the store, but no other worker, for example because of a firewall. It
//! reports failed fetches from all others, which must not be declared dead for that.

use std::time::Duration;

use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/cut_off_worker";

pub(super) fn story() -> Story {
    Story::new(NAME, "A worker that reaches no other does not cause live workers to be declared dead", run)
        .requires_fair_schedule() // an unfair schedule can make a live worker silent
        .sometimes("a worker was declared dead")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let mut setup = Setup::new(&stage, 8);
    // Long tasks give the worker time for several failed fetches, each of which waits for the time limit of a
    // reply.
    (setup.workers, setup.reduces) = (4, 24);
    setup.costs = between(1000, 6000);
    let cluster = Cluster::new(&stage, setup);
    if stage.fault_enabled("partition") {
        world.partition(&cluster.workers[3..], &cluster.workers[..3]);
    }
    cluster.declares_dead_only(&["w3:7100"], "only the unreachable worker is declared dead");
    cluster.finish(Duration::from_secs(240)).await;
}
