//! Stories of Spanner.

mod cluster;
mod contended;
mod costs;
mod late;
mod leaders;
mod wrong_clocks;

use std::time::Duration;

use cluster::{Cluster, Plan, millis};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::values;
use stormglass_sim::Config;
use stormglass_sim::rand::below;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_spanner::message::Op;

/// Keys of both groups.
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let mut stories = vec![
        wrong_clocks::story(),
        Story::new(
            "spanner/clocks",
            "Transactions are externally consistent, even with clock errors at the uncertainty bound",
            clocks,
        )
        .sometimes("a transaction was committed in several groups"),
        Story::new(
            "spanner/contention",
            "Transactions that contend for the same keys in two groups are serializable, and all complete",
            contention,
        )
        .sometimes("a transaction was aborted")
        .sometimes("spanner: an older transaction waits for a prepared one"),
        Story::new(
            "spanner/unusual_values",
            "Transactions are serializable with any keys, numbers and times",
            unusual_values,
        ),
        Story::new(
            "spanner/snapshots",
            "A read at a given timestamp returns the same result at every server, every time",
            snapshots,
        )
        .sometimes("spanner: a follower answers a read"),
        Story::new("spanner/swarm", "Transactions are serializable and all complete, despite faults", swarm)
            .sometimes("a leader was replaced"),
    ];
    stories.extend(leaders::stories());
    stories.extend(late::stories());
    stories.extend(costs::stories());
    stories.push(contended::story());
    stories
}

/// Groups of one server: nothing fails but the clocks. That of one client jumps between its reads, as far as it may.
async fn clocks(stage: Stage) {
    let (world, error) = (stage.world(), 5 + stage.world().stream("plan").below(100));
    let plan = Plan::new(2, 1, millis(error), millis(1000));
    let cluster = Cluster::new(&stage, plan);
    for _ in 0..5 {
        cluster.client(|client| async move { client.compete(&KEYS[..3], 12).await });
    }
    cluster.client_named("reader", move |mut client| async move {
        let handle = client.handle.clone();
        let reads: Vec<Op> = KEYS[..3].iter().map(|key| Op::Read { key: (*key).to_owned() }).collect();
        for _ in handle.steps(0..20) {
            for error in [error as i64 / 2, -(error as i64)] {
                world.id(handle.name()).into_iter().for_each(|node| {
                    world.skew(node, ClockFault::Offset(error * 1_000_000));
                });
                client.transact(&reads).await;
            }
            sleep(millis(below(50))).await;
        }
    });
    cluster.vary_clocks();
    cluster.finish(Duration::from_secs(60)).await;
}

async fn contention(stage: Stage) {
    let plan = Plan::new(2, 1, millis(2), millis(1000));
    let cluster = Cluster::new(&stage, plan);
    for _ in 0..6 {
        cluster.client(|client| async move { client.compete(&KEYS[..2], 12).await });
    }
    let weather = Weather::lasting(millis(200), Duration::from_secs(5)).links();
    // Two transactions that wait for each other would take 2 s, until they are too old.
    cluster.storm(weather, Duration::from_secs(10)).await;
}

/// Any keys and numbers, and clocks that come to the end of 31 or 32 bits.
async fn unusual_values(stage: Stage) {
    let stream = stage.world().stream("plan");
    let now = (Config::default().epoch + stage.world().now()).as_nanos() as i64;
    let overflow = 1000_i64.pow(stream.below(4) as u32) << (31 + stream.below(2));
    let offset = overflow - stream.below(2_000_000_000) as i64 - now;
    let cluster = Cluster::new(&stage, Plan { offset, ..Plan::new(2, 1, millis(5), millis(1000)) });
    for _ in 0..4 {
        cluster.client(|client| async move { client.compete(&values::KEYS, 8).await });
    }
    cluster.finish(Duration::from_secs(30)).await;
}

/// Some clients write, and others read the past, at random servers.
async fn snapshots(stage: Stage) {
    let plan = Plan::new(2, 3, millis(10), millis(800));
    let cluster = Cluster::new(&stage, plan);
    for _ in 0..3 {
        cluster.client(|client| async move { client.compete(&KEYS[..3], 12).await });
    }
    for _ in 0..3 {
        cluster.client(|mut client| async move {
            let handle = client.handle.clone();
            for _ in handle.steps(0..25) {
                let keys: Vec<String> = KEYS[..3].iter().map(|key| (*key).to_owned()).collect();
                let read = client.client.read_past(&keys, millis(below(300)));
                // Without an answer in time there is nothing to check.
                _ = handle.perform("read of the past", read).await;
                sleep(millis(below(60))).await;
            }
        });
    }
    cluster.vary_clocks();
    let weather = Weather::lasting(millis(500), Duration::from_secs(4)).links().pauses();
    cluster.storm(weather, Duration::from_secs(60)).await;
}

async fn swarm(stage: Stage) {
    let stream = stage.world().stream("workload");
    let uncertainty = millis(1 + stream.below(50));
    let servers = if stream.below(3) == 0 { 1 } else { 3 };
    let plan = Plan::new(1 + stream.below(2) as u32, servers, uncertainty, millis(600));
    let cluster = Cluster::new(&stage, plan);
    let (clients, keys) = (1 + stream.below(5), 1 + stream.below(KEYS.len() as u64) as usize);
    let transactions = 1 + stream.below(20) as usize;
    for _ in 0..clients {
        cluster.client(move |client| async move { client.compete(&KEYS[..keys], transactions).await });
    }
    cluster.vary_clocks();
    let weather = Weather::lasting(millis(200), Duration::from_secs(10))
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
