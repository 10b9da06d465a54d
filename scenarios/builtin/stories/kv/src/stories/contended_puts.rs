//! Several clients put at the same version of the same keys. One Put wins each version, and the others must
//! return an error. Some clients put at versions that do not exist yet, which must fail on any network.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kv::server::Storage;
use stormglass_sim::chance::Ratio;
use stormglass_sim::rand::{below, chance};

use super::cluster::{Client, Cluster};

pub(super) const NAME: &str = "kv/contended_puts";

const KEYS: [&str; 2] = ["x", "y"];

pub(super) fn story() -> Story {
    Story::new(NAME, "Exactly one put installs each version of a key, and all others return an error", run)
        .sometimes("a put was refused for certain")
        .sometimes("a put ended as maybe")
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, Storage::Volatile);
    for _ in 0..4 {
        cluster.client(|clerk| async move {
            clerk.clone().compete(&KEYS, 12).await;
            guess(&clerk).await;
            clerk.compete(&KEYS, 8).await;
        });
    }
    let weather = Weather::lasting(Duration::from_millis(500), Duration::from_secs(10)).links().partitions();
    cluster.storm(weather, Duration::from_secs(60)).await;
}

/// Puts at versions that the client has not read: 0 for a key that exists, or one above the current version.
/// The server does not crash here, so no version is lost and none of these Puts can succeed by accident.
async fn guess(clerk: &Client) {
    for _ in clerk.steps(0..4) {
        let key = KEYS[below(2) as usize];
        let higher = clerk.get(key).await.map_or(0, |found| found.version) + 2 + below(50);
        let version = if chance(Ratio::percent(50)) { 0 } else { higher };
        // The observer checks the result.
        _ = clerk.put(key, &clerk.fresh_value(), version).await;
    }
}
