//! What operations cost while nothing fails, and what nodes send when no client asks for anything.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{Loss, check_losses, idle_traffic, stored_costs};
use stormglass_sim::net::{Latency, LinkConfig};

use super::cluster::{Cluster, PERIOD, REPLICAS};

pub(super) fn story() -> Story {
    Story::new("dynamo/costs", "A read and a put take one round trip to the replicas each", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, REPLICAS);
    cluster.join_all().await;
    let mut client = cluster.client(&[0, 1, 2], None);
    // The nodes learn of each other.
    idle_traffic(&stage, PERIOD * 8, PERIOD).await;
    let add = async |n: u32| _ = client.add("a", &n.to_string()).await;
    stored_costs!(&stage).disks(&cluster.nodes).operation("an item for a cart", 10, add).await;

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
    stored_costs!(&stage).outage(&cluster.nodes, Duration::from_secs(10)).await;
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
    let meter = stored_costs!(&cluster.stage).start();
    let mut client = cluster.client(&[0, 1], None);
    for number in 0..5 {
        _ = client.add("a", &format!("near {number}")).await;
    }
    // Each takes eight messages of 20 ms, and the writes of two disks.
    meter.check("a quorum does not wait for the others", &["ms"]);
    world.links(link(20));
}
