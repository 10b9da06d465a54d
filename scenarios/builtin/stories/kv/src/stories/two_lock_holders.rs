//! A Put that takes or frees the lock returns maybe. If the client takes this for success, two clients may
//! hold the lock. If it takes it for a failure and tries again under a new id, it may wait for itself. If it
//! frees the lock without reading it, it may free the lock of another client.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kv::server::Storage;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) const NAME: &str = "kv/two_lock_holders";

pub(super) fn story() -> Story {
    Story::new(NAME, "A lock has one holder at a time, and after the storm every client gets it", run)
        .sometimes("a put ended as maybe")
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    for _ in 0..3 {
        cluster.client(|clerk| async move {
            let lock = clerk.lock("l");
            for _ in clerk.steps(0..5) {
                let grant = lock.acquire().await;
                sleep(Duration::from_millis(10)).await;
                lock.release(grant).await;
            }
        });
    }
    let weather = Weather::lasting(Duration::from_millis(500), Duration::from_secs(10)).links().partitions();
    // Each of the fifteen holders may have to wait for the longest backoff.
    cluster.storm(weather, Duration::from_secs(60)).await;
}
