//! The durable server repeatedly loses its power, at any moment. Values that a client has written or read
//! must be there afterwards, or later ones (Pillai et al., OSDI 2014, on what a file system may lose).

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::slow_disks;
use stormglass_kv::log;
use stormglass_kv::server::Storage;

use super::cluster::Cluster;

pub(super) const NAME: &str = "kv/power_loss";

pub(super) fn story() -> Story {
    Story::new(NAME, "Values that a client has written or read survive crashes and power losses", run)
        .sometimes("the server restarted")
        .sometimes("kv: the log was compacted")
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    for _ in 0..4 {
        cluster.client(|clerk| async move { clerk.compete(&["x", "y"], 30).await });
    }
    // Readers may see a value before its writer receives a reply.
    for _ in 0..3 {
        cluster.client(|clerk| async move {
            for _ in clerk.steps(0..60) {
                clerk.get("x").await;
            }
        });
    }
    slow_disks(stage.world(), &[cluster.server], Duration::from_millis(150));
    let weather = Weather::lasting(Duration::from_secs(2), Duration::from_secs(10))
        .crashes()
        .power_losses()
        .every_kind();
    cluster.storm(weather, Duration::from_secs(60)).await;
}

/// Returns a log that is compacted after a few Puts.
pub(super) fn small_log() -> Storage {
    Storage::Durable(log::Config { compact_after: 512, ..log::Config::default() })
}
