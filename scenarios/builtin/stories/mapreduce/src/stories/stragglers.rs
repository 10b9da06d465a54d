//! Some workers are much slower than others. When no idle task is left, running tasks get a backup task, and
//! the first attempt to complete wins (§3.6).

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::Task;
use stormglass_mapreduce::protocol::Backups;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::Setup;

pub(super) const NAME: &str = "mapreduce/stragglers";

/// The time limit for the job, which is less than the duration of the slowest task.
const WITHIN: Duration = Duration::from_secs(9);

pub(super) fn story() -> Story {
    Story::new(NAME, "A slow worker does not delay the job, and its late output is ignored", run)
        .requires_fair_schedule() // the job has a time limit
        .sometimes("a task got a backup")
}

async fn run(stage: Stage) {
    let stream = stage.world().stream("stragglers");
    let mut setup = Setup::new(&stage, 6);
    setup.workers = 4;
    setup.policy.ping_every = Duration::from_secs(3);
    setup.policy.backups = Some(Backups { least: Duration::from_millis(200), percent_of_mean: 150 });
    // With a factor of 8, slow attempts complete before the job ends. With 200, a job without backup tasks
    // takes more than ten seconds.
    let slower = if stream.below(2) == 0 { 8 } else { 200 };
    // The first worker is always slow, the last one never.
    let slow: Vec<bool> =
        (0..setup.workers).map(|worker| worker == 0 || (worker < 3 && stream.below(4) == 0)).collect();
    setup.costs = Rc::new(move |worker, _: Task| {
        let factor = if slow[worker] { slower } else { 1 };
        Box::pin(async move { sleep(Duration::from_millis(factor * (50 + below(100)))).await })
    });
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(WITHIN).await;
}
