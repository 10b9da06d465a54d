//! A story with random parameters: the number of clients, their keys, and the kinds, frequency and duration
//! of faults.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};

use super::cluster::Cluster;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

pub(super) fn story() -> Story {
    Story::new(
        "kvonce/swarm",
        "Each operation is executed once, and the store is linearizable, despite network faults",
        run,
    )
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    let stream = stage.world().stream("workload");
    let (clients, keys) = (1 + stream.below(6), 1 + stream.below(KEYS.len() as u64) as usize);
    let operations = 1 + stream.below(30) as usize;
    for _ in 0..clients {
        cluster.client(move |mut clerk| async move { clerk.mix(&KEYS[..keys], operations).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20));
    cluster.storm(weather.links().partitions().pauses().clocks(), Duration::from_secs(120)).await;
}
