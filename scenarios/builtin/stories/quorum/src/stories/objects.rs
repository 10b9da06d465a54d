//! Clients change objects at replicas that crash, are cut off for a long time, and lose their disks.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{about, slow_disks};
use stormglass_sim::fs::Disk;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "quorum/objects",
        "Counters, sets and registers converge, and follow from the changes that were made",
        run,
    )
    .sometimes("a replica lost its disk")
    .sometimes("a replica was cut off for a long time")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("objects");
    let cluster = Cluster::new(&stage, stage.server_count(2, stream.below(3)) as usize);
    cluster.use_objects(1 + stream.below(4), 1 + stream.below(30));
    slow_disks(world, &cluster.replicas, Duration::from_millis(30));
    for _ in 0..stream.below(4) {
        // The last process of a replica knows only what the one before has written again.
        sleep(about(stream, Duration::from_millis(100))).await;
        let replica = cluster.replicas[stream.below(cluster.replicas.len() as u64) as usize];
        if stage.fault_enabled("two crashes") {
            for _ in 0..2 {
                world.crash(replica);
                world.restart(replica);
                sleep(Duration::from_millis(5 + stream.below(40))).await;
            }
        }
    }
    // Those of one side get what they lack from each other, too.
    let (lonely, others) =
        cluster.replicas.split_at(1 + stream.below(cluster.replicas.len() as u64 - 1) as usize);
    match stream.below(4) {
        0 => {
            stage.sometimes("a replica was cut off for a long time");
            world.partition(lonely, others);
            sleep(about(stream, Duration::from_secs(10))).await;
            world.heal();
        }
        1 if stage.fault_enabled("lost disk") => {
            // The others have its changes. What only one replica has is lost with its disk.
            cluster.finish().await;
            stage.sometimes("a replica lost its disk");
            world.power_off(lonely[0]);
            world.wipe(lonely[0]);
            world.restart(lonely[0]);
            cluster.use_objects(3, 20);
        }
        _ => {
            let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(10))
                .links()
                .partitions()
                .pauses()
                .running_clocks()
                .crashes()
                .power_losses()
                .disks()
                .crash_points()
                .max_down(cluster.replicas.len());
            cluster.storm_on(weather, &cluster.replicas).await;
        }
    }
    cluster.replicas.iter().for_each(|replica| world.disk(*replica, Disk::clear_faults));
    cluster.finish().await;
}
