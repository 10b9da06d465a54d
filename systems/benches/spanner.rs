//! Measures the latency of Spanner's transactions against the uncertainty of the clocks, and against the
//! number of groups that take part. Run by `cargo xtask figure spanner`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::spanner::client::{self, Client};
use stormglass_systems::spanner::message::{Ending, Op};
use stormglass_systems::spanner::protocol::group_of;
use stormglass_systems::spanner::server;

/// The latency of a message between clients and servers.
const NEAR: Duration = Duration::from_micros(50);

/// The latencies of a message between the servers of a group: negligible, and such that replication takes 9 ms.
const REPLICATION: [Duration; 2] = [NEAR, Duration::from_micros(4500)];

/// The number of measured transactions of one kind.
const COUNT: u32 = 20;

fn main() {
    figure::table("uncertainty ε | append, no replication delay | append, replication takes 9 ms | read");
    for uncertainty in [0, 1, 2, 4, 7, 10].map(Duration::from_millis) {
        let [near, far] = REPLICATION.map(|latency| {
            Sim::new(Seed(1)).run(move |world| measure(world, uncertainty, latency, 1)).unwrap()
        });
        println!("| {} | {:.1} | {:.1} | {:.1} |", uncertainty.as_millis(), near.0, far.0, far.1);
    }
    figure::table("groups in a transaction | append in each");
    for groups in [1, 2, 5, 10] {
        let uncertainty = Duration::from_millis(4);
        let ran =
            Sim::new(Seed(1)).run(move |world| measure(world, uncertainty, REPLICATION[1], groups)).unwrap();
        println!("| {groups} | {:.1} |", ran.0);
    }
}

/// Returns the mean latency of a transaction that appends in all groups, and of one that reads in them, in milliseconds.
async fn measure(world: World, uncertainty: Duration, replication: Duration, count: u32) -> (f64, f64) {
    world.links(LinkConfig::with_latency(Latency::Constant(NEAR)));
    let servers = |group: u32| (1..=3).map(|id| format!("g{group}s{id}:7000")).collect();
    let groups: Vec<Vec<String>> = (0..count).map(servers).collect();
    for group in 0..count {
        let nodes = (1..=3).map(|id| {
            let config = server::Config { uncertainty, ..server::Config::new(group, id, groups.clone()) };
            world.node(&format!("g{group}s{id}"), move || server::run(config.clone()))
        });
        let nodes: Vec<_> = nodes.collect();
        for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to))) {
            if from != to {
                world.link(from, to, LinkConfig::with_latency(Latency::Constant(replication)));
            }
        }
    }
    let mut client = Client::new(client::Config { uncertainty, ..client::Config::new(groups) });
    let keys: Vec<String> = (0..count)
        .map(|group| {
            let mut keys = (0..).map(|number| format!("k{number}"));
            keys.find(|key| group_of(key, count as usize) == group).unwrap_or_default()
        })
        .collect();
    let appends: Vec<Op> = keys.iter().map(|key| Op::Append { key: key.clone(), value: 1 }).collect();
    let reads: Vec<Op> = keys.into_iter().map(|key| Op::Read { key }).collect();
    // With the first transactions clients and servers learn which servers lead.
    sleep(Duration::from_secs(3)).await;
    for _ in 0..3 {
        mean(world, &mut client, &appends, 1).await;
    }
    (mean(world, &mut client, &appends, COUNT).await, mean(world, &mut client, &reads, COUNT).await)
}

/// Returns the mean latency of some transactions, one after another.
async fn mean(world: World, client: &mut Client, ops: &[Op], count: u32) -> f64 {
    let mut total = Duration::ZERO;
    for _ in 0..count {
        sleep(Duration::from_millis(37)).await;
        let begun = world.now();
        let ending = client.transact(ops).await;
        assert!(matches!(ending, Ok(Ending::Committed { .. })), "{ending:?}");
        total += world.now() - begun;
    }
    total.as_secs_f64() * 1000.0 / f64::from(count)
}
