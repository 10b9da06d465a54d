//! What clients ask, by the way in which they keep their copies right.

use std::time::Duration;

use stormglass_dfs::bugs::Bugs;
use stormglass_dfs::client::Caching;
use stormglass_dfs::manager;
use stormglass_dfs::memory::Memory;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{
    Budget, Clients, Loss, check_costs, check_losses, check_outage, idle_traffic, observer, start_server,
};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::shared_memory::config_of;

pub(super) fn story() -> Story {
    Story::new(
        "dfs/costs",
        "A client with a promise asks nothing, and one without asks for the version only",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    let servers = [cluster.server];
    let mut writer = cluster.client(Caching::Asks, None);
    _ = writer.write("f", "content").await;
    let (promised, asks) = (cluster.client(Caching::Promises, None), cluster.client(Caching::Asks, None));
    _ = (promised.read("f").await, asks.read("f").await);

    // The promise ends after some time.
    let budget = Budget { steps: 0, requests: &[], writes: 0..=0 };
    let read = async |_: u32| _ = promised.read("f").await;
    check_costs(&stage, &servers, (20, "a read with a promise"), budget, read).await;
    let budget = Budget { steps: 2, requests: &[("GetAttributes", 1, 0)], writes: 0..=0 };
    let read = async |_: u32| _ = asks.read("f").await;
    check_costs(&stage, &servers, (10, "a read of a copy"), budget, read).await;
    let budget = Budget { steps: 2, requests: &[("ChangeFile", 1, 0)], writes: 2..=6 };
    // The promise has ended.
    stormglass_sim::time::sleep(Duration::from_secs(3)).await;
    let write = async |n: u32| _ = writer.write("f", &n.to_string()).await;
    check_costs(&stage, &servers, (10, "a write"), budget, write).await;
    // Of two reads, the second has a promise; of two writes, the second breaks none.
    let budget = Budget {
        steps: 8,
        requests: &[("ReadFile", 1, 0), ("ChangeFile", 2, 0), ("BreakPromise", 1, 0)],
        writes: 4..=12,
    };
    let share = async |n: u32| {
        _ = (promised.read("f").await, promised.read("f").await);
        _ = (writer.write("f", &n.to_string()).await, writer.write("f", "").await);
    };
    check_costs(&stage, &servers, (10, "reads, and writes by another client"), budget, share).await;
    let loss = Loss { time: Duration::from_millis(700), messages: 4 };
    let share = async || {
        _ = promised.read("f").await;
        _ = writer.write("f", "content").await;
    };
    check_losses(&stage, "a read and a write", loss, share).await;

    // A client that has ended does not answer, and delays a change until its promise ends.
    _ = promised.read("f").await;
    drop(promised);
    let start = stage.world().now();
    _ = writer.write("f", "last").await;
    let took = stage.world().now() - start;
    // The writer may be about to repeat its request then.
    let expected = Duration::from_millis(1800)..Duration::from_millis(3000);
    stage.claim(expected.contains(&took), "a promise ends by itself", || format!("a write took {took:?}"));

    let sent = idle_traffic(&stage, Duration::from_secs(1), Duration::from_secs(10)).await.messages;
    stage.claim(sent == 0, "nothing is sent at rest", || format!("{sent} messages in 10 s"));
    cluster.work(Caching::Promises, 1, 20);
    cluster.work(Caching::Asks, 1, 20);
    check_outage(&stage, &servers, 20..=500, Duration::from_secs(15)).await;
}

/// The number of writes in [`run_memory`].
const ROUNDS: u32 = 5;

pub(super) fn memory() -> Story {
    Story::new(
        "dfs/memory_costs",
        "A node that has a page uses it without a message, and only those that have it are asked to give it up",
        run_memory,
    )
    .requires_fair_schedule()
}

/// In each round node 0 writes a cell, and then nodes 1 and 2 read it twice.
async fn run_memory(stage: Stage) {
    let (world, clients, probe) = (stage.world(), Clients::new(&stage), observer(&stage));
    let message = Duration::from_millis(5);
    world.links(LinkConfig::with_latency(Latency::Constant(message)));
    let nodes = (0..3).map(|node| format!("c{node}:7000")).collect();
    let config = manager::Config { address: "0.0.0.0:7000".into(), nodes, bugs: Bugs::NONE };
    start_server(world, "manager", config, manager::run);
    for node in 0..3 {
        let config = config_of(node, 1, &probe, Bugs::NONE);
        clients.start(move |handle| async move {
            let Ok(mut memory) = Memory::new(config).await else { return };
            for round in 0..ROUNDS {
                let turn = Duration::from_secs(1) * (round + 1) + Duration::from_millis(200 * node);
                sleep(turn.saturating_sub(world.now())).await;
                let (start, value) = (world.now(), round.to_string());
                let found = if node == 0 {
                    memory.write("a", &value).await;
                    None
                } else {
                    memory.read("a").await
                };
                let took = world.now() - start;
                handle.stage().claim(took <= 6 * message, "a page takes three round trips", || {
                    format!("node {node} waited {took:?} for it")
                });
                let again = if node == 0 { None } else { memory.read("a").await };
                let is_quick = world.now() - start == took && found == again;
                handle.stage().claim(is_quick, "a node uses its copy at once", || {
                    format!("node {node} read {found:?}, and then {again:?}")
                });
            }
        });
    }
    stage.clients_finish(Duration::from_secs(20)).await;
    let kinds = world.counters().kinds;
    // The first writer need not wait for anyone.
    let rounds = u64::from(ROUNDS);
    for (kind, expected) in [("Fault", 3 * rounds), ("Confirm", 3 * rounds), ("Restrict", 3 * rounds - 2)] {
        let sent = kinds.get(kind).map_or(0, |tally| tally.messages);
        stage.claim(sent == expected, "pages cost no needless messages", || {
            format!("{sent} messages of type {kind} were sent; expected: {expected}")
        });
    }
}
