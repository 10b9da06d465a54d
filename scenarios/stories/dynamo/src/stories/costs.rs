//! What operations cost while nothing fails, and what nodes send when no client asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Budget, Loss, check_costs, check_losses, check_outage, idle_traffic};
use stormglass_sim::net::{Latency, LinkConfig};

use super::cluster::{Cluster, PERIOD, REPLICAS};

pub(super) fn story() -> Story {
    Story::new("dynamo/costs", "A read and a put take one round trip to the replicas each", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, REPLICAS);
    cluster.join_all().await;
    let (count, periods) = (REPLICAS as u64, 1000 / PERIOD.as_millis() as u64);
    // Each node does this once in a period. While a put is on its way, two nodes may find a difference.
    let in_a_second = count * periods + count;
    let background = [
        ("Gossip", 0, in_a_second),
        ("CompareRoots", 0, in_a_second),
        ("Hashes", 0, 2 * in_a_second),
        ("Missing", 0, in_a_second),
    ];
    let mut client = cluster.client(&[0, 1, 2], None);
    // The nodes learn of each other.
    idle_traffic(&stage, PERIOD * 8, PERIOD).await;
    let requests = [("Get", 1, 0), ("Fetch", count - 1, 0), ("Put", 1, 0), ("Replicate", count - 1, 0)];
    let requests: Vec<_> = requests.into_iter().chain(background).collect();
    let budget = Budget { steps: 8, requests: &requests, writes: 2 * count..=8 * count };
    let add = async |n: u32| _ = client.add("a", &n.to_string()).await;
    check_costs(&stage, &cluster.nodes, (10, "an item for a cart"), budget, add).await;

    let loss = Loss { time: Duration::from_millis(900), messages: 60 };
    let mut number = 0;
    let add = async || {
        number += 1;
        _ = client.add("a", &format!("more {number}")).await;
    };
    check_losses(&stage, "an item for a cart", loss, add).await;
    ignores_the_slowest(&cluster).await;
    cluster.is_idle().await;
    cluster.use_carts(2, 1, 20);
    check_outage(&stage, &cluster.nodes, 50..=2500, Duration::from_secs(10)).await;
    cluster.finish().await;
}

/// One of three nodes is far away. Two are a quorum, and no client waits for the third.
async fn ignores_the_slowest(cluster: &Cluster) {
    let (world, nodes) = (cluster.world(), &cluster.nodes);
    let link = |time| LinkConfig::with_latency(Latency::Constant(Duration::from_millis(time)));
    for near in &nodes[..2] {
        world.link(*near, nodes[2], link(80));
        world.link(nodes[2], *near, link(80));
    }
    let (start, count) = (world.now(), 5);
    let mut client = cluster.client(&[0, 1], None);
    for number in 0..count {
        _ = client.add("a", &format!("near {number}")).await;
    }
    let took = (world.now() - start) / count;
    // Eight messages of 20 ms, and the writes of two disks.
    cluster.stage.claim(took < Duration::from_millis(180), "a quorum does not wait for the others", || {
        format!("an item for a cart took {took:?}")
    });
    world.links(link(20));
}
