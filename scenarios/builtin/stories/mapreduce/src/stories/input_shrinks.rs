//! An input file is truncated during the job. The job must return the output of the complete input, or fail
//! with the reason.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/input_shrinks";

pub(super) fn story() -> Story {
    Story::new(NAME, "An input file that is truncated during the job is an error, not a shorter input", run)
        .sometimes("a job failed for want of input")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 4);
    // Random sizes, so that the file may be truncated in a line or at the end of a split.
    (setup.split, setup.chunk) = (20 + stream.below(200), 16 + stream.below(100) as usize);
    setup.costs = between(10, 400);
    let (path, content) = setup.files[0].clone();
    let cluster = Cluster::new(&stage, setup);
    sleep(Duration::from_millis(stream.below(800))).await;
    let left = stream.below(content.len() as u64);
    if stage.fault_enabled("cut") {
        cluster.truncate(&path, left);
    }
    let failure = || cluster.seen.failure.borrow().clone();
    let ended = || failure().is_some() || cluster.counts().done > 0;
    let waits = || "the job neither ends nor fails".to_owned();
    stage.converges(Duration::from_secs(60), "the job ends or fails", ended, waits).await;
    if let Some(why) = failure() {
        stage.claim(
            why.contains("shorter than at the start of the job"),
            "a failure names its cause",
            || why,
        );
        stage.sometimes("a job failed for want of input");
    }
}
