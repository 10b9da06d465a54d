//! Stories of the Google File System.

mod cluster;
mod costs;
mod cut_off;
mod damage;
mod deaf_server;
mod decisions;
mod failures;
mod lost_servers;
mod new_chunks;
mod one_writer;
mod worker;
mod wrong_clocks;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        cut_off::story(),
        failures::story(),
        lost_servers::story(),
        deaf_server::story(),
        damage::story(),
        damage::scan(),
        one_writer::story(),
        Story::new(
            "gfs/master",
            "The master loses no file and no version when it loses power, and collects only garbage",
            master,
        ),
        Story::new("gfs/snapshots", "A snapshot does not change when its source does", snapshots)
            .sometimes("gfs: a shared chunk was copied"),
        costs::story(),
        new_chunks::story(),
        decisions::story(),
        wrong_clocks::story(),
        Story::new(
            "gfs/swarm",
            "Appended records reach all replicas and all requests complete, despite faults",
            swarm,
        )
        .sometimes("gfs: a replica was replaced")
        .sometimes("gfs: the master waits for the end of a lease"),
    ]
}

/// The master loses power again and again, while clients create and delete files, and append to them.
async fn master(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    let stream = world.stream("failures");
    cluster.append(2, 2, 30);
    for _ in 0..1 + stream.below(3) {
        cluster.start(|worker| worker.change_names(40));
    }
    slow_disks(world, &[cluster.master], Duration::from_millis(50));
    for _ in 0..3 {
        sleep(Duration::from_millis(200 + stream.below(3000))).await;
        if stage.fault_enabled("power loss") {
            world.power_off(cluster.master);
            sleep(Duration::from_millis(stream.below(500))).await;
            world.restart(cluster.master);
        }
    }
    world.disk(cluster.master, |disk| disk.clear_faults());
    cluster.finish().await;
}

async fn snapshots(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, 3 + stream.below(2));
    for _ in 0..1 + stream.below(3) {
        cluster.start(|worker| worker.append_and_find(20));
    }
    cluster.start(|worker| worker.take_snapshots(8));
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let cluster = Cluster::new(&stage, stage.server_count(3, stream.below(3)));
    cluster.has_bad_disks.set(true);
    cluster.append(1 + stream.below(4), 1 + stream.below(3), 1 + stream.below(40));
    if stream.below(3) == 0 {
        cluster.start(|worker| worker.change_names(20));
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.servers.len());
    cluster.storm_on(weather, &cluster.nodes()).await;
    cluster.finish().await;
}
