//! The replicas of the registers are replaced again and again, also those that have lost their disks, while clients work.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, slow_disks};
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::Disk;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::{sleep, timeout};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "quorum/reconfiguration",
        "Registers keep their values when their replicas are replaced, also if the administrator fails in between",
        run,
    )
    .requires_fair_schedule()
    .sometimes("quorum: a client completed a change of the configuration")
    .sometimes("a replica lost its disk")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let cluster = Cluster::new(&stage, 6);
    let stream = world.stream("reconfiguration");
    if stream.below(2) == 0 {
        // Requests of an earlier change arrive again.
        let (duplicate, reorder) = (Ratio::percent(20), Ratio::percent(10));
        world.links(LinkConfig { duplicate, reorder, ..LinkConfig::default() });
    }
    cluster.replace(&[0, 1, 2]).await;
    cluster.use_registers(2 + stream.below(3), 2, 60);
    slow_disks(world, &cluster.replicas, Duration::from_millis(30));
    sleep(Duration::from_millis(500)).await;
    for _ in 0..4 {
        let mut left: Vec<usize> = (0..cluster.replicas.len()).collect();
        let next: Vec<usize> = (0..1 + stream.below(4))
            .map(|_| left.swap_remove(stream.below(left.len() as u64) as usize))
            .collect();
        if stream.below(2) == 0 && stage.fault_enabled("administrator") {
            let administrator = cluster.administrator(&next);
            sleep(Duration::from_millis(stream.below(60))).await;
            world.crash(administrator);
            let (mut client, limit) = (cluster.client(), Duration::from_secs(3));
            let read = timeout(limit, client.get("")).await;
            stage.claim(read.is_ok(), "a client completes what the administrator has begun", || {
                format!("a read was not answered in {limit:?}")
            });
        }
        cluster.replace(&next).await;
        sleep(about(stream, Duration::from_millis(200))).await;
        if next.len() > 2 && stage.fault_enabled("lost disk") {
            stage.sometimes("a replica lost its disk");
            let lost = cluster.replicas[next[0]];
            world.power_off(lost);
            world.wipe(lost);
            world.restart(lost);
        }
    }
    cluster.replicas.iter().for_each(|replica| world.disk(*replica, Disk::clear_faults));
    cluster.finish().await;
}
