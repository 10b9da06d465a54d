//! Keys and values that are empty, long, or full of characters with a meaning elsewhere; clients also write the same value.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new("kvonce/unusual_values", "Empty, long, strange and equal values are written once", run)
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for _ in 0..3 {
        cluster.client(|mut clerk| async move { clerk.write_unusual_values(&values::KEYS, 12).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5)).links();
    cluster.storm(weather, Duration::from_secs(60)).await;
}
