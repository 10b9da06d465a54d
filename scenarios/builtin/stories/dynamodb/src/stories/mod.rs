//! Stories of the table: transactions, failures, splits and admission control.

mod admission;
mod by_hand;
mod client;
mod cluster;
mod contended;
mod costs;
mod item_by_item;
mod late_votes;
mod load;
mod one_less;
mod outage;
mod throughput;
mod unfinished_split;

use std::time::Duration;

use cluster::{Cluster, Plan, millis};
use stormglass_dynamodb::protocol::Rate;
use stormglass_harness::{Stage, Story, Weather};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let [costs, leaders] = costs::stories();
    vec![
        costs,
        leaders,
        contended::story(),
        item_by_item::story(),
        late_votes::story(),
        one_less::story(),
        outage::story(),
        Story::new(
            "dynamodb/transactions",
            "Transactions on the same items are serializable, whatever the clocks of their coordinators say",
            transactions,
        )
        .sometimes("a transaction was in the way")
        .sometimes("a write took effect before a pending transaction"),
        Story::new(
            "dynamodb/coordinators",
            "Transactions whose coordinators fail are completed by others, once",
            coordinators,
        )
        .sometimes("dynamodb: another router completed a transaction")
        .sometimes("dynamodb: a transaction has two coordinators"),
        Story::new(
            "dynamodb/failover",
            "Items are linearizable although the leaders of their partition fail",
            failover,
        ),
        Story::new(
            "dynamodb/splits",
            "Partitions are split while clients use them, and although auto-admins fail",
            splits,
        )
        .sometimes("a partition was split")
        .sometimes("dynamodb: an auto-admin continues a split"),
        unfinished_split::story(),
        load::story(),
        throughput::story(),
        admission::story(),
        Story::new(
            "dynamodb/swarm",
            "Items are linearizable and transactions serializable, whatever faults there were",
            swarm,
        ),
    ]
}

async fn transactions(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan::small());
    for _ in 0..5 {
        cluster.client(|client| async move { client.compete(&KEYS, 20).await });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(3)).links().running_clocks();
    cluster.storm(weather, &cluster.servers(), &KEYS).await;
}

async fn coordinators(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan::small());
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS, 20).await });
    }
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(5)).links();
    let weather = weather.crashes().pauses().every_kind().crash_points().max_down(2);
    cluster.storm(weather, &cluster.routers, &KEYS).await;
}

async fn failover(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan::replicated());
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS[..2], 20).await });
    }
    // The others mostly wait for transactions while a leader is cut off, so this client keeps asking it.
    cluster.client(|mut client| async move {
        let handle = client.handle.clone();
        for _ in handle.steps(0..60) {
            client.get(KEYS[0], true).await;
            stormglass_sim::time::sleep(millis(50)).await;
        }
    });
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(5)).partitions().crashes();
    let weather = weather.power_losses().pauses().disks().running_clocks();
    cluster.storm(weather, &cluster.storage[0], &KEYS).await;
}

async fn splits(stage: Stage) {
    let plan = Plan { spare: 2, auto_admins: 2, ..Plan::small() };
    let cluster = Cluster::new(&stage, &plan);
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS, 25).await });
    }
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(4)).links().crashes();
    cluster.storm(weather.max_down(2), &cluster.servers(), &KEYS).await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("plan");
    let plan = Plan {
        members: if stream.below(3) == 0 { 3 } else { 1 },
        spare: stream.below(3) as u32,
        auto_admins: stream.below(3) as u32,
        global: (stream.below(2) == 0).then(|| Rate { tokens: 100 + stream.below(1000), burst: 1 }),
        provisioned: (stream.below(4) == 0).then(|| Rate { tokens: 100 + stream.below(1000), burst: 5 }),
        ..Plan::small()
    };
    let cluster = Cluster::new(&stage, &plan);
    let (clients, count) = (1 + stream.below(5), 1 + stream.below(25) as usize);
    for _ in 0..clients {
        cluster.client(move |client| async move { client.compete(&KEYS, count).await });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(5)).links().partitions().crashes();
    let weather = weather.power_losses().pauses().disks().running_clocks().crash_points();
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather.max_down(3), &cluster.servers(), &KEYS).await;
}
