//! Stories of transactions by two-phase commit.

mod blocked;
mod cluster;
mod costs;
mod lost_directory;
mod lost_message;
mod unusual_values;

use std::time::Duration;

use cluster::Cluster;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{fail_disk, slow_disks};
use stormglass_sim::time::sleep;

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        blocked::story(),
        unusual_values::story(),
        costs::story(),
        lost_message::story(),
        lost_directory::story(),
        Story::new(
            "twopc/contention",
            "Transactions that contend for the same keys are serializable, and all complete",
            contention,
        )
        .sometimes("a transaction was aborted"),
        Story::new(
            "twopc/power_loss",
            "Transactions are serializable although coordinators and participants lose their power",
            power_loss,
        )
        .sometimes("a participant restarted in doubt")
        .sometimes("twopc: a restarted coordinator delivers a commit"),
        Story::new("twopc/swarm", "Transactions are serializable and all complete, despite faults", swarm)
            .sometimes("twopc: a participant asked for a decision"),
    ]
}

/// Many transactions on two keys, so that each has to wait for others or aborts them.
async fn contention(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for _ in 0..6 {
        cluster.client(|client| async move { client.compete(&KEYS[..2], 15).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(5)).links();
    cluster.storm(weather, Duration::from_secs(120)).await;
}

async fn power_loss(stage: Stage) {
    let cluster = Cluster::new(&stage);
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS[..3], 25).await });
    }
    let draw = stage.world().stream("disk errors of servers");
    for _ in 0..5 {
        sleep(Duration::from_millis(draw.below(300))).await;
        let servers = cluster.servers();
        fail_disk(&stage, servers[draw.below(servers.len() as u64) as usize]).await;
    }
    slow_disks(stage.world(), &cluster.servers(), Duration::from_millis(150));
    let weather = Weather::lasting(Duration::from_secs(4), Duration::from_secs(15))
        .crashes()
        .power_losses()
        .every_kind()
        .crash_points()
        .max_down(2);
    cluster.storm(weather, Duration::from_secs(120)).await;
}

async fn swarm(stage: Stage) {
    let cluster = Cluster::new(&stage);
    let stream = stage.world().stream("workload");
    let (clients, keys) = (1 + stream.below(6), 1 + stream.below(KEYS.len() as u64) as usize);
    let transactions = 1 + stream.below(30) as usize;
    for _ in 0..clients {
        cluster.client(move |client| async move { client.compete(&KEYS[..keys], transactions).await });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(5);
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather, Duration::from_secs(120)).await;
}
