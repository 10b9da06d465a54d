//! The coordinator repeatedly crashes or loses its power. It resumes from its checkpoint, with the live
//! workers and the completed tasks. (§3.3 proposes checkpoints, but the paper's implementation has none.)

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::fail_disk;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/coordinator_restarts";

pub(super) fn stories() -> Vec<Story> {
    let stories = [
        Story::new(NAME, "A restarted coordinator resumes the job with exactly the completed tasks", run),
        Story::new(
            "mapreduce/checkpoint_fails",
            "A coordinator whose checkpoint fails confirms nothing",
            errors,
        ),
    ];
    let restarts = |story: Story| {
        story
            .sometimes("the coordinator restarted")
            .sometimes("mapreduce: a coordinator resumed from its checkpoint")
    };
    stories.map(restarts).into()
}

async fn run(stage: Stage) {
    let mut setup = Setup::new(&stage, 5);
    setup.checkpoint = true;
    setup.costs = between(100, 1500);
    let cluster = Cluster::new(&stage, setup);
    let weather = Weather::lasting(Duration::from_secs(2), Duration::from_secs(10))
        .crashes()
        .power_losses()
        .every_kind();
    cluster.storm(weather, &[cluster.coordinator], Duration::from_secs(120)).await;
}

/// Writes and syncs of the checkpoint fail, each time shortly before a power loss.
async fn errors(stage: Stage) {
    let mut setup = Setup::new(&stage, 6);
    setup.checkpoint = true;
    setup.costs = between(50, 300);
    let cluster = Cluster::new(&stage, setup);
    for _ in 0..6 {
        sleep(Duration::from_millis(stage.world().stream("pauses").below(300))).await;
        if !cluster.seen.over.get() {
            fail_disk(&stage, cluster.coordinator).await;
        }
    }
    cluster.finish(Duration::from_secs(120)).await;
}
