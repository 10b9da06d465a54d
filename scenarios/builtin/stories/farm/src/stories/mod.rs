//! Stories of transactions by one-sided reads and writes.

mod changes;
mod cluster;
mod costs;
mod cut_off;
mod failures;
mod half_cut_off;
mod half_ended;
mod one_by_one;
mod outage;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values;

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let [half_committed, half_truncated] = half_ended::stories();
    vec![
        costs::story(),
        changes::story(),
        Story::new(
            "farm/contention",
            "Transactions that contend for the same objects are serializable, and all complete",
            contention,
        )
        .sometimes("a transaction was aborted"),
        failures::story(),
        cut_off::story(),
        half_cut_off::story(),
        half_committed,
        half_truncated,
        one_by_one::story(),
        outage::hanging_disk(),
        outage::story(),
        Story::new("farm/swarm", "Transactions are serializable and all complete, despite faults", swarm)
            .sometimes("farm: a machine replaced the configuration"),
    ]
}

/// Many transactions on two objects, so that they abort each other.
async fn contention(stage: Stage) {
    let cluster = Cluster::new(&stage, 3, true);
    for _ in 0..5 {
        cluster.client(|client| async move { client.compete(&KEYS[..2], 15).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5)).links();
    cluster.storm_on(weather, &cluster.nodes()).await;
    cluster.finish(&KEYS[..2]).await;
}

/// Unusual keys and clocks, and all faults. Without a battery the power may fail, too.
async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let has_battery = stream.below(2) == 0;
    let cluster = Cluster::new(&stage, 1, has_battery);
    let (clients, transactions) = (1 + stream.below(5), 1 + stream.below(25) as usize);
    let keys: &'static [&'static str] = if stream.below(3) == 0 {
        values::start_clocks(stage.world(), &cluster.machines);
        &values::KEYS
    } else {
        &KEYS[..1 + stream.below(6) as usize]
    };
    for _ in 0..clients {
        cluster.client(move |client| async move { client.compete(keys, transactions).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(15))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .crash_points()
        .max_down(cluster.machines.len());
    let weather = if has_battery { weather } else { weather.power_losses().disks() };
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm_on(weather, &cluster.nodes()).await;
    cluster.finish(keys).await;
}
