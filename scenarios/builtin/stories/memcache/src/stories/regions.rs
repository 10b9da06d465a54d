//! A region whose database is a replica: behind the master, cut off from it, restarted, without its disk.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, slow_disks};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/regions",
        "Web servers read what they have written, although the database of their region does not have it yet",
        run,
    )
    .requires_fair_schedule()
    .sometimes("memcache: a remote marker sends a reader to the master")
    .sometimes("a replica lost its disk")
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("replicas"));
    let cluster = Cluster::new(
        &stage,
        Layout { regions: 2, batch: [1, 200][stream.below(2) as usize], ..Layout::one_cluster(1) },
    );
    cluster.work(2 + stream.below(6), 1 + stream.below(3), 80, Duration::from_millis(100));
    slow_disks(world, &cluster.databases, Duration::from_millis(30));
    let (master, replica) = (cluster.databases[0], cluster.databases[1]);
    for _ in 0..5 {
        sleep(about(stream, Duration::from_millis(500))).await;
        if stream.below(3) > 0 && stage.fault_enabled("replication") {
            world.partition(&[master], &[replica]);
            sleep(about(stream, Duration::from_millis(300))).await;
        }
        match stream.below(4) {
            0 if stage.fault_enabled("power") => {
                world.power_off(replica);
                world.restart(replica);
            }
            1 if stage.fault_enabled("lost disk") => {
                stage.sometimes("a replica lost its disk");
                world.power_off(replica);
                world.wipe(replica);
                world.restart(replica);
            }
            _ => {}
        }
        sleep(about(stream, Duration::from_millis(300))).await;
        world.heal();
    }
    cluster.finish().await;
}
