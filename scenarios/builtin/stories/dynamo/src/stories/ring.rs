//! Nodes join and leave while clients work, so that partitions move, and disks are lost.

use std::time::Duration;

use stormglass_dynamo::message::Version;
use stormglass_harness::{Stage, Story};
use stormglass_kit::values::KEYS;
use stormglass_kit::{about, slow_disks};
use stormglass_sim::fs::Disk;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, REPLICAS, address};

const LOST_DISK: &str = "a node lost its disk";

pub(super) fn story() -> Story {
    Story::new(
        "dynamo/ring",
        "Nothing is lost when nodes join and leave, fail meanwhile, or lose a disk",
        run,
    )
    .requires_fair_schedule()
    .sometimes(LOST_DISK)
    .sometimes("dynamo: a node handed off all that it had of a key")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let cluster = Cluster::new(&stage, 6);
    let stream = world.stream("ring");
    for index in 0..REPLICAS + stream.below(3) as usize {
        cluster.set_member(index, true).await;
    }
    slow_disks(world, &cluster.nodes, Duration::from_millis(30));
    cluster.use_carts(2 + stream.below(2), 3, 25);
    for _ in 0..6 {
        sleep(about(stream, Duration::from_millis(700))).await;
        let (members, index) = (cluster.members(), stream.below(6) as usize);
        let is_member = members.contains(&index);
        if !is_member || members.len() > REPLICAS {
            cluster.set_member(index, !is_member).await;
        }
        if stream.below(2) == 0 && stage.fault_enabled("power loss") {
            let failed = cluster.nodes[stream.below(6) as usize];
            world.power_off(failed);
            sleep(about(stream, Duration::from_millis(500))).await;
            world.restart(failed);
        }
    }
    return_with_nothing(&cluster, cluster.members()[0]).await;
    if stream.below(2) == 0 && stage.fault_enabled("lost disk") {
        // What only one node has is lost with its disk.
        cluster.finish().await;
        stage.sometimes(LOST_DISK);
        cluster.lose_disk(stream.below(6) as usize);
        cluster.use_carts(2, 3, 10);
    }
    cluster.nodes.iter().for_each(|node| world.disk(*node, Disk::clear_faults));
    cluster.finish().await;
}

/// A node that has coordinated puts leaves, hands off all that it has, and is a coordinator of the same keys again before it knows
/// them.
async fn return_with_nothing(cluster: &Cluster, index: usize) {
    let put = async |value: &str| {
        let mut client = cluster.client(&[index], None);
        for key in KEYS {
            _ = client.put(&format!("{key} is no cart"), &Version::default(), value.to_owned()).await;
        }
    };
    put("before").await;
    cluster.set_member(index, false).await;
    let keys = || cluster.ghost(|ghost| ghost.keys(&address(index)));
    let (within, progress) = (Duration::from_secs(30), || format!("{} has {} keys", address(index), keys()));
    cluster
        .stage
        .converges(within, "a node that leaves hands off all that it has", || keys() == 0, progress)
        .await;
    cluster.set_member(index, true).await;
    put("after").await;
}
