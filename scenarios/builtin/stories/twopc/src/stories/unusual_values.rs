//! What the other stories never vary: keys, numbers at the ends of their range, and clocks that are decades apart.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{idle_traffic, values};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "twopc/unusual_values",
        "Transactions are serializable with any keys, numbers and clocks; afterwards the servers are silent",
        run,
    )
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    values::start_clocks(stage.world(), &cluster.servers());
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&values::KEYS, 10).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5)).links().crashes();
    cluster.storm(weather.max_down(5), Duration::from_secs(120)).await;
    // Messages of the storm may be late by many seconds, and are answered.
    let idle = idle_traffic(&stage, Duration::from_secs(60), Duration::from_secs(10)).await;
    stage.claim(idle.messages == 0, "servers without work are silent", || {
        format!("{} messages in 10 s, long after the last transaction", idle.messages)
    });
}
