//! Disks damage data without saying so (section 5.2). Readers must get other replicas, and the damaged ones must be replaced.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::worker::PATHS;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/damage",
        "Damaged data are neither read nor copied nor written over, and replicas that have them are replaced",
        run,
    )
    .sometimes("gfs: a replica was damaged")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("damage");
    let cluster = Cluster::new(&stage, 4);
    cluster.append_slowly(2, 2, 30, Duration::from_millis(200));
    if stream.below(2) == 0 {
        cluster.start(|mut worker| async move {
            for _ in 0..10 {
                let Some(file) = worker.open(PATHS[2]).await else { continue };
                worker.write(&file, 1500).await;
            }
        });
    }
    // Only one disk is bad, so that each chunk has another replica.
    let node = cluster.servers[stream.below(4) as usize];
    let rate = Ratio::percent(5 + stream.below(50));
    let is_chunk = |path: &std::path::Path| path.to_string_lossy().contains("chunk-");
    world.disk(node, |disk| disk.fault(FaultRule::new(Fault::BitRot).when(is_chunk).rate(rate)));
    for _ in 0..5 {
        sleep(Duration::from_millis(stream.below(2000))).await;
        if stage.fault_enabled("read from the platter") {
            world.disk(node, Disk::drop_caches);
        }
    }
    world.disk(node, Disk::clear_faults);
    // What no client reads is found later.
    cluster.settle().await;
}

pub(super) fn scan() -> Story {
    Story::new("gfs/scan", "Chunkservers find damaged data also if no client reads them", run_scan)
        .requires_fair_schedule()
}

/// Damages a replica, which no one reads.
async fn run_scan(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 4));
    let mut client = cluster.client(None);
    for path in &PATHS[..2] {
        _ = client.create(path).await;
        let Ok(Some(file)) = client.open(path).await else { return };
        _ = client.append(&file, b"record").await;
    }
    cluster.has_bad_disks.set(true);
    let stream = world.stream("damage");
    let place = cluster.probe.ghost(|ghost| {
        let (chunk, replicas) = ghost.replicas.iter().nth(stream.below(2) as usize)?;
        Some((*chunk, replicas.keys().nth(stream.below(3) as usize)?.clone()))
    });
    let Some((chunk, server)) = place.flatten() else { return };
    sleep(Duration::from_secs(stream.below(30))).await;
    let path = format!("/gfs/chunk-{chunk}");
    let is_damaged = world.disk(cluster.server(&server), |disk| {
        disk.drop_caches();
        disk.flip_bit(path, stream.below(20), 0)
    });
    stage.claim(matches!(is_damaged, Ok(true)), "the replica has a file", || format!("{is_damaged:?}"));
    let is_found = || cluster.ghost(|ghost| ghost.replica(&server, chunk).is_none());
    let progress = || format!("the replica of chunk {chunk} at {server} is damaged");
    // A chunkserver has two replicas at most.
    stage.converges(Duration::from_secs(21), "damage is found", is_found, progress).await;
    cluster.finish().await;
}
