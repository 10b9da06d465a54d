//! Keys and values that are empty, long, or full of characters with a meaning elsewhere.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values;
use stormglass_sim::rand::below;

use super::cluster::Cluster;
use super::power_loss::small_log;

pub(super) fn story() -> Story {
    Story::new("kv/unusual_values", "Empty, long and strange keys and values are kept as they are", run)
        .sometimes("the server restarted")
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    for _ in 0..3 {
        cluster.client(|clerk| async move {
            for _ in clerk.steps(0..15) {
                let key = values::KEYS[below(values::KEYS.len() as u64) as usize];
                let version = clerk.get(key).await.map_or(0, |found| found.version);
                _ = clerk.put(key, &values::value(&clerk.fresh_value()), version).await;
            }
        });
    }
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(5));
    cluster.storm(weather.links().crashes().power_losses(), Duration::from_secs(60)).await;
}
