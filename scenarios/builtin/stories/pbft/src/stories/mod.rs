//! Stories of PBFT.

mod cluster;
mod costs;
mod failures;
mod lies;
mod one_replica;
mod patience;
mod played;
mod views;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "pbft/lying_primary",
            "Replicas agree and execute requests although one is Byzantine, even if it is the primary",
            lying_primary,
        )
        .sometimes("a lying replica became the primary"),
        failures::view_changes(),
        failures::power_loss(),
        failures::too_many_liars(),
        costs::story(),
        patience::story(),
        one_replica::story(),
        Story::new(
            "pbft/swarm",
            "Objects are linearizable and all requests complete, despite faults and Byzantine replicas",
            swarm,
        ),
    ]
}

/// Honest primaries are cut off, so that the one that lies has its turn.
async fn lying_primary(stage: Stage) {
    let (cluster, stream) = (Cluster::new(&stage, 1, 1), stage.world().stream("cuts"));
    for _ in 0..4 {
        // A view only changes while requests wait.
        cluster.work(1 + stream.below(2), 2, 5);
        sleep(Duration::from_millis(stream.below(300))).await;
        let primary = cluster.settings.primary(cluster.view());
        if cluster.honest.contains(&primary) {
            cluster.cut_off_primary(Duration::from_millis(1200 + stream.below(800))).await;
        } else {
            stage.sometimes("a lying replica became the primary");
            sleep(Duration::from_millis(500)).await;
        }
    }
    stage.use_fair_schedule();
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let faulty = 1 + stream.below(4) as usize / 3;
    let cluster = Cluster::new(&stage, faulty, stream.below(faulty as u64 + 1) as usize);
    cluster.work(1 + stream.below(4), 1 + stream.below(5), 1 + stream.below(20));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(15))
        .links()
        .partitions()
        .pauses()
        .clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(3 * faulty + 1);
    cluster.storm_on(weather, &cluster.replicas.nodes()).await;
    cluster.finish().await;
}
