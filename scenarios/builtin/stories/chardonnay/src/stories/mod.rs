//! Stories of Chardonnay.

mod blocked;
mod cluster;
mod costs;
mod epochs;
mod failures;
mod late;
mod silence;
mod storage;

use std::time::Duration;

use cluster::{Client, Cluster, KEYS, Plan, millis};
use stormglass_base::transactions::Op;
use stormglass_chardonnay::client::Transaction;
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let mut stories = storage::stories();
    stories.extend(epochs::stories());
    stories.extend([
        Story::new(
            "chardonnay/contention",
            "Transactions whose keys depend on what they read are strictly serializable, and never wait for each other",
            contention,
        )
        .sometimes("a transaction was committed in several ranges")
        .sometimes("chardonnay: a transaction needs other locks than its dry run"),
        Story::new(
            "chardonnay/snapshots",
            "A read without locks finds all commits of earlier epochs and no others, in both ranges",
            snapshots,
        )
        .sometimes("chardonnay: a snapshot read waits for a writer"),
        Story::new(
            "chardonnay/unusual_values",
            "Transactions are strictly serializable with any keys and numbers",
            unusual_values,
        ),
        Story::new(
            "chardonnay/swarm",
            "Transactions are strictly serializable and all complete, despite faults",
            swarm,
        )
        .sometimes("a leader was replaced"),
    ]);
    stories.extend(failures::stories());
    stories.extend(silence::stories());
    stories.push(blocked::story());
    stories.extend(late::stories());
    stories.extend(costs::stories());
    stories
}

/// Appends to keys that the length of another list names.
async fn follow(mut client: Client, count: usize) {
    let handle = client.handle.clone();
    for _ in handle.steps(0..count) {
        let [first, second] = ["f", "a"].map(|key| client.append(key));
        let program = async |transaction: &mut Transaction<'_>| {
            let (Op::Append { value: first, .. }, Op::Append { value: second, .. }) = (&first, &second)
            else {
                return Ok(());
            };
            let found = transaction.read("f").await?.len();
            transaction.append(KEYS[found % 5], *second).await?;
            if found.is_multiple_of(3) {
                transaction.read(KEYS[found % 4]).await?;
            }
            transaction.append("f", *first).await
        };
        // Without an answer the transaction stays open in the history.
        _ = handle.perform("transaction that follows a list", client.client.execute(program)).await;
    }
}

async fn contention(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::new(1));
    for number in 0..6 {
        cluster.client(move |client| async move {
            if number % 2 == 0 { follow(client, 10).await } else { client.compete(&KEYS[..4], 10).await }
        });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(3)).links();
    // Two transactions that wait for each other would do so until they are too old.
    cluster.storm(weather, Duration::from_secs(15)).await;
}

/// Some clients write, and others read snapshots at once: these may miss what has just ended.
async fn snapshots(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { reads_are_strict: false, ..Plan::new(1) });
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&KEYS[2..4], 12).await });
    }
    for _ in 0..3 {
        cluster.client(|mut client| async move {
            let handle = client.handle.clone();
            let reads = KEYS[2..4].iter().map(|key| Op::Read { key: (*key).to_owned() }).collect::<Vec<_>>();
            for _ in handle.steps(0..20) {
                client.transact(&reads).await;
                sleep(millis(below(40))).await;
            }
        });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(2)).links().pauses();
    cluster.storm(weather, Duration::from_secs(20)).await;
}

/// Keys and numbers that code forgets about. All of these keys are in one range, but for two.
async fn unusual_values(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::new(1));
    values::start_clocks(stage.world(), &cluster.servers());
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&values::KEYS, 8).await });
    }
    cluster.finish(Duration::from_secs(20)).await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let servers = if stream.below(3) == 0 { 1 } else { 3 };
    let cluster = Cluster::new(&stage, Plan { period: millis(10 + stream.below(40)), ..Plan::new(servers) });
    let (clients, keys) = (1 + stream.below(5), 1 + stream.below(KEYS.len() as u64) as usize);
    let transactions = 1 + stream.below(12) as usize;
    for _ in 0..clients {
        cluster.client(move |client| async move { client.compete(&KEYS[..keys], transactions).await });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(6))
        .links()
        .partitions()
        .pauses()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(2);
    stormglass_kit::warm_up(stage.world()).await;
    cluster.storm(weather, Duration::from_secs(60)).await;
}
