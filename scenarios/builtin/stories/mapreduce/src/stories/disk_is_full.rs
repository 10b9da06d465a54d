//! The store's disk is full, and the job stops. Once there is space, a restarted coordinator resumes it.

use std::time::Duration;

use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/disk_is_full";

pub(super) fn story() -> Story {
    Story::new(NAME, "A job that stopped because of a full disk resumes without loss", run)
        .sometimes("a job stopped for want of room")
        .sometimes("mapreduce: a store removed what a failed attempt had written")
        .sometimes("mapreduce: a coordinator resumed from its checkpoint")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 5);
    (setup.checkpoint, setup.chunk, setup.reduces) = (true, 32, 4);
    setup.costs = between(10, 100);
    let cluster = Cluster::new(&stage, setup);
    // The output has about two hundred bytes.
    world.disk(cluster.store, |disk| disk.leave_room(stream.below(300)));
    let stopped = || cluster.seen.failure.borrow().is_some();
    let ended = || stopped() || cluster.counts().done > 0;
    let waits = || "the job neither ends nor stops".to_owned();
    stage.converges(Duration::from_secs(120), "the job ends or stops", ended, waits).await;
    if !stopped() {
        return;
    }
    stage.sometimes("a job stopped for want of room");
    let why = cluster.seen.failure.take().unwrap_or_default();
    stage.claim(why.contains("space"), "a failure names its cause", || why);
    world.disk(cluster.store, |disk| disk.configure(|config| config.capacity = None));
    for node in cluster.workers.iter().copied().chain([cluster.coordinator]) {
        world.crash(node);
        world.restart(node);
    }
    cluster.finish(Duration::from_secs(60)).await;
}
