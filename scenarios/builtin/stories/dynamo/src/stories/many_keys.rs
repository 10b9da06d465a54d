//! A node misses the puts of many keys in one partition, and later a single one. Nothing reads them, so that only the comparison of hash
//! trees finds them.

use std::time::Duration;

use stormglass_dynamo::message::Version;
use stormglass_dynamo::protocol::ring::{partition, position};
use stormglass_harness::{Stage, Story};
use stormglass_kit::Sizes;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, PERIOD, REPLICAS};

/// The number of keys, which is more than a message has.
const COUNT: usize = 130;

pub(super) fn story() -> Story {
    Story::new("dynamo/many_keys", "Anti-entropy sends a node only the puts that it missed, in batches", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, REPLICAS));
    cluster.join_all().await;
    sleep(PERIOD * 8).await;
    let missing = world.stream("missing").below(3) as usize;
    let others: Vec<usize> = (0..REPLICAS).filter(|node| *node != missing).collect();
    let mut client = cluster.client(&others, None);
    let is_same = |key: &String| partition(position(key)) == partition(position("key"));
    let keys: Vec<String> = (0..).map(|number| format!("key{number}")).filter(is_same).take(COUNT).collect();
    // The largest messages, for all keys and for one.
    for (keys, most) in [(&keys[..], 18_000), (&keys[..1], 400)] {
        let sizes = Sizes::observe(world);
        if stage.fault_enabled("partition") {
            let nodes = others.iter().map(|node| cluster.nodes[*node]).collect::<Vec<_>>();
            world.partition(&[cluster.nodes[missing]], &nodes);
        }
        for key in keys {
            _ = client.put(key, &Version::default(), "x".repeat(100)).await;
        }
        world.heal();
        cluster.settles(Duration::from_secs(10), "the node receives all", REPLICAS).await;
        for kind in ["Missing", "Missing reply"] {
            sizes.check(&stage, kind, most);
        }
        // What was on its way.
        sleep(PERIOD * 4).await;
    }
}
