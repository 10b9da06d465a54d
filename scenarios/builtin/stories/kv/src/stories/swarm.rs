//! Stories with random parameters: the number of clients, their keys, and the kinds, frequency and duration
//! of faults.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kv::server::Storage;

use super::cluster::Cluster;
use super::power_loss::small_log;

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("kv/swarm_volatile", "The store is linearizable despite network faults", volatile)
            .sometimes("a put ended as maybe")
            .sometimes("kv: several requests share one sync"),
        Story::new(
            "kv/swarm_durable",
            "The durable store is linearizable despite network faults, crashes and power losses",
            durable,
        )
        .sometimes("a put ended as maybe")
        .sometimes("the server restarted"),
        Story::new(
            "kv/swarm_lock",
            "Locks have one holder and are passed on, despite network faults, crashes and power losses",
            lock,
        )
        .sometimes("a put ended as maybe"),
    ]
}

fn weather() -> Weather {
    Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .clocks()
}

/// Draws the number of clients, of keys, and of operations per client.
fn size(stage: &Stage) -> (u64, usize, usize) {
    let stream = stage.world().stream("workload");
    (1 + stream.below(6), 1 + stream.below(KEYS.len() as u64) as usize, 1 + stream.below(30) as usize)
}

async fn volatile(stage: Stage) {
    compete(stage, Storage::Volatile, weather()).await;
}

async fn durable(stage: Stage) {
    compete(stage, small_log(), weather().crashes().power_losses().disks().crash_points()).await;
}

async fn compete(stage: Stage, storage: Storage, weather: Weather) {
    let cluster = Cluster::new(&stage, storage);
    let (clients, keys, operations) = size(&stage);
    for _ in 0..clients {
        cluster.client(move |clerk| async move { clerk.compete(&KEYS[..keys], operations).await });
    }
    cluster.storm(weather, Duration::from_secs(120)).await;
}

async fn lock(stage: Stage) {
    let cluster = Cluster::new(&stage, small_log());
    let (clients, locks, turns) = size(&stage);
    for _ in 0..clients {
        cluster.client(move |clerk| async move {
            for turn in clerk.steps(0..turns.min(8)) {
                let lock = clerk.lock(KEYS[turn % locks]);
                let grant = lock.acquire().await;
                lock.release(grant).await;
            }
        });
    }
    cluster.storm(weather().crashes().power_losses().crash_points(), Duration::from_secs(240)).await;
}
