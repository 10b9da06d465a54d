//! One server of each kind is missing, and then another one.

use std::time::Duration;

use stormglass_dynamodb::message::DescribeLoad;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::by_hand::{ask, sent};
use super::client::Client;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/one_less",
        "With one server of each kind down, all requests are answered promptly, and no read misses a write",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, &Plan::replicated()));
    world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    for index in 0..3 {
        // Both routers know the leader.
        for router in 0..2 {
            cluster.client_of(router, &format!("guest{index}{router}"), async |mut client| {
                sleep(Duration::from_secs(1)).await;
                let write = client.append("a");
                client.write(write).await;
                client.get("a", true).await;
            });
        }
        stage.clients_finish(Duration::from_secs(10)).await;
        cut_off_leader(&cluster, index).await;
        world.power_off(cluster.metadata[index]);
        cluster.client_of(0, &format!("writer{index}"), write);
        stage.clients_finish(Duration::from_secs(5)).await;
        cluster.client_of(1, &format!("reader{index}"), read);
        stage.clients_finish(Duration::from_secs(5)).await;
        world.heal();
        world.restart(cluster.metadata[index]);
    }
    without_router(&cluster).await;
    cluster.finish(&KEYS).await;
}

/// Cuts the leader of the partition off from the other storage nodes. Routers still reach it.
async fn cut_off_leader(cluster: &Cluster, round: usize) {
    let (world, nodes) = (cluster.stage.world(), cluster.storage[0].clone());
    cluster.client_of(0, &format!("saboteur{round}"), async move |client| {
        let mut leaders = Vec::new();
        for (id, node) in (1..).zip(&nodes) {
            // Only the leader knows the load.
            if ask(&format!("storage0-{id}:7000"), DescribeLoad).await.is_some() {
                leaders.push(*node);
            }
        }
        client
            .handle
            .stage()
            .claim(leaders.len() == 1, "a partition has a leader", || format!("{leaders:?}"));
        let others: Vec<_> = nodes.into_iter().filter(|node| !leaders.contains(node)).collect();
        world.partition(&leaders, &others);
    });
    cluster.stage.clients_finish(Duration::from_secs(5)).await;
}

async fn write(mut client: Client) {
    let write = client.append("a");
    client.write(write).await;
    let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
    client.transact_write(writes).await;
}

/// Reads what was written last. The check of all clients' histories finds what is missing.
async fn read(mut client: Client) {
    client.get("a", true).await;
    client.transact_get(&["a", "d"]).await;
    for _ in 0..5 {
        client.get("a", false).await;
    }
}

/// A storage node and a router are off: only the first request to that router is sent again, and any storage node answers reads
/// that need not be consistent.
async fn without_router(cluster: &Cluster) {
    let (world, stage) = (cluster.stage.world(), &cluster.stage);
    sleep(Duration::from_secs(1)).await;
    world.power_off(cluster.routers[0]);
    world.power_off(cluster.storage[0][0]);
    let [before] = sent(world, ["GetItem"]);
    cluster.client_of(0, "wanderer", async |mut client| {
        for _ in 0..10 {
            client.get("a", false).await;
        }
    });
    stage.clients_finish(Duration::from_secs(5)).await;
    let [after] = sent(world, ["GetItem"]);
    stage.claim(after - before == 11, "clients use the router that answers", || {
        format!("10 reads took {} requests", after - before)
    });
    world.restart(cluster.storage[0][0]);
    world.restart(cluster.routers[0]);
}
