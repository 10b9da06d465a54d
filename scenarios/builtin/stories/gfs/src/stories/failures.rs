//! Chunkservers fail, lose their disks, and return with stale replicas, while clients append.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, slow_disks};
use stormglass_sim::fs::Disk;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/failures",
        "No answered record is lost when chunkservers fail, return with stale replicas, or lose their disks",
        run,
    )
    .sometimes("a chunkserver returned with a stale replica")
    .sometimes("a chunkserver lost its disk")
    .sometimes("gfs: a replica was replaced")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("failures");
    let cluster = Cluster::new(&stage, 4 + stream.below(2));
    let clients = 2 + stream.below(2);
    cluster.append_slowly(clients, 1 + stream.below(2), 30, Duration::from_millis(600));
    if stream.below(2) == 0 {
        // The chunkservers are far from each other, so that mutations are on their way when a chunk is copied.
        let far =
            LinkConfig::with_latency(Latency::Uniform(Duration::from_millis(1), Duration::from_millis(200)));
        for (from, to) in
            cluster.servers.iter().flat_map(|from| cluster.servers.iter().map(move |to| (from, to)))
        {
            world.link(*from, *to, far.clone());
        }
    }
    sleep(Duration::from_secs(2)).await;
    slow_disks(world, &cluster.servers, Duration::from_millis(50));
    for _ in 0..3 {
        let index = stream.below(cluster.servers.len() as u64) as usize;
        let (node, name) = (cluster.servers[index], format!("chunkserver{index}:7000"));
        let (loses_disk, lasts) = (stream.below(2) == 0, about(stream, Duration::from_secs(3)));
        if !stage.fault_enabled("failure") {
            continue;
        }
        // The others must have all chunks before a disk is lost.
        let loses_disk = loses_disk && cluster.has_settled();
        world.power_off(node);
        if loses_disk {
            stage.sometimes("a chunkserver lost its disk");
            world.wipe(node);
        }
        sleep(lasts).await;
        let is_stale = cluster.probe.ghost(|ghost| {
            let mut chunks = ghost.metadata.chunks().keys();
            chunks.any(|chunk| {
                ghost.replica(&name, *chunk).is_some_and(|own| own.version < ghost.version(*chunk))
            })
        });
        if is_stale == Some(true) {
            stage.sometimes("a chunkserver returned with a stale replica");
        }
        world.restart(node);
        sleep(about(stream, Duration::from_secs(2))).await;
    }
    world.links(LinkConfig::default());
    cluster.servers.iter().for_each(|server| world.disk(*server, Disk::clear_faults));
    cluster.finish().await;
}
