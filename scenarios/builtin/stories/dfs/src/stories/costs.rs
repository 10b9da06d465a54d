//! What clients ask, by the way in which they keep their copies right.

use std::time::Duration;

use stormglass_dfs::bugs::Bugs;
use stormglass_dfs::client::Caching;
use stormglass_dfs::manager;
use stormglass_dfs::memory::Memory;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Clients, Loss, check_losses, observer, start_server, stored_costs};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::shared_memory::config_of;

pub(super) fn story() -> Story {
    Story::new(
        "dfs/costs",
        "A client with a callback promise sends no requests, and one without asks only for the version",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    let servers = [cluster.server];
    let costs = stored_costs!(&stage).disks(&servers);
    let mut writer = cluster.client(Caching::Asks, None);
    _ = writer.write("f", "content").await;
    let (promised, asks) = (cluster.client(Caching::Promises, None), cluster.client(Caching::Asks, None));
    _ = (promised.read("f").await, asks.read("f").await);

    // The promise ends after some time.
    let read = async |_: u32| _ = promised.read("f").await;
    costs.operation("a read with a promise", 20, read).await;
    let read = async |_: u32| _ = asks.read("f").await;
    costs.operation("a read of a copy", 10, read).await;
    // The promise has ended.
    stormglass_sim::time::sleep(Duration::from_secs(3)).await;
    let write = async |n: u32| _ = writer.write("f", &n.to_string()).await;
    costs.operation("a write", 10, write).await;
    // Of two reads, the second has a promise; of two writes, the second breaks none.
    let share = async |n: u32| {
        _ = (promised.read("f").await, promised.read("f").await);
        _ = (writer.write("f", &n.to_string()).await, writer.write("f", "").await);
    };
    costs.operation("reads, and writes by another client", 10, share).await;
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

    costs.idle("nothing is sent at rest", Duration::from_secs(1), Duration::from_secs(10)).await;
    cluster.work(Caching::Promises, 1, 20);
    cluster.work(Caching::Asks, 1, 20);
    stored_costs!(&stage).outage(&servers, Duration::from_secs(15)).await;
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
    let meter = stored_costs!(&stage).start();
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
    meter.check("pages cost no needless messages", &["Fault", "Confirm", "Restrict"]);
}
