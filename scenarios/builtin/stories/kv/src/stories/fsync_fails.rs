//! An fsync fails, and the kernel drops the pages that it could not write. The next fsync then succeeds
//! without writing them. A server that only repeats the fsync acknowledges lost data (Rebello et al., USENIX
//! ATC 2020).

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::fail_disk;
use stormglass_kv::log;
use stormglass_kv::server::Storage;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::power_loss::small_log;

pub(super) const NAME: &str = "kv/fsync_fails";

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(NAME, "Data acknowledged after a failed fsync survives a power loss", run)
            .sometimes("the server restarted"),
        Story::new("kv/disk_errors", "A put whose write or sync failed is not acknowledged", errors)
            .sometimes("the server restarted"),
        Story::new("kv/compaction_fails", "Puts after a compaction that failed are durable", compactions)
            .sometimes("kv: the log was compacted"),
    ]
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    for _ in 0..2 {
        cluster.client(|clerk| async move { clerk.compete(&["x", "y"], 25).await });
    }
    let failing = FaultRule::new(Fault::SyncError).rate(Ratio::percent(10));
    stage.world().disk(cluster.server, |disk| disk.fault(failing));
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(10)).power_losses();
    cluster.storm(weather, Duration::from_secs(60)).await;
}

/// Writes and syncs fail, each time shortly before a power loss.
async fn errors(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    for _ in 0..3 {
        cluster.client(|clerk| async move { clerk.compete(&["x", "y"], 60).await });
    }
    for _ in 0..15 {
        sleep(Duration::from_millis(stage.world().stream("pauses").below(100))).await;
        fail_disk(&stage, cluster.server).await;
    }
    cluster.finish(Duration::from_secs(60)).await;
}

/// The log is compacted as often as possible, and syncs fail. The power often fails right after a reply, before another
/// compaction can make up for the one that failed.
async fn compactions(stage: Stage) {
    let storage = Storage::Durable(log::Config { compact_after: 0, ..log::Config::default() });
    let (world, cluster) = (stage.world(), Cluster::new(&stage, storage));
    let server = cluster.server;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(10))));
    world.disk(server, |disk| disk.fault(FaultRule::new(Fault::SyncError).rate(Ratio::percent(15))));
    cluster.client(move |clerk| async move {
        for _ in clerk.steps(0..60) {
            let version = clerk.get("x").await.map_or(0, |found| found.version);
            _ = clerk.put("x", &clerk.fresh_value(), version).await;
            if world.stream("power").below(3) == 0 && stage.fault_enabled("power loss") {
                world.power_off(server);
                world.restart(server);
            }
        }
    });
    cluster.finish(Duration::from_secs(600)).await;
}
