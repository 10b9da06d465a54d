//! A replica misses a put, and only a read can notice it: the nodes do not exchange anything by themselves.

use std::time::Duration;

use stormglass_dynamo::client::set_member;
use stormglass_dynamo::message::Version;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, REPLICAS, address};

pub(super) fn story() -> Story {
    Story::new("dynamo/read_repair", "Read repair updates a replica that missed a put", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (hour, second) = (Duration::from_secs(3600), Duration::from_secs(1));
    let (world, cluster) = (stage.world(), Cluster::with_period(&stage, REPLICAS, hour));
    for asked in 0..REPLICAS {
        for node in 0..REPLICAS {
            while set_member(&address(asked), &address(node), true, second).await.is_err() {}
        }
    }
    let stream = world.stream("read repair");
    for key in ["a", "b", "c"] {
        let reader = stream.below(3) as usize;
        // One of the others, or both.
        let missing = [vec![1], vec![2], vec![1, 2]][stream.below(3) as usize].clone();
        let missing: Vec<_> = missing.into_iter().map(|index: usize| cluster.nodes[index]).collect();
        if stage.fault_enabled("partition") {
            let others: Vec<_> =
                cluster.nodes.iter().copied().filter(|node| !missing.contains(node)).collect();
            world.partition(&missing, &others);
        }
        let mut writer = cluster.client(&[0], Some(second));
        // The second one has not read the first. If they are not accepted, there are more.
        for value in ["value", "value", "other"] {
            _ = writer.put(key, &Version::default(), value.to_owned()).await;
        }
        // The coordinator goes on to send it for a while.
        sleep(second).await;
        world.heal();
        // The reader need not wait for this node, and hears from it later.
        let late = (reader + 1 + stream.below(2) as usize) % REPLICAS;
        let slow = LinkConfig::with_latency(Latency::Constant(Duration::from_millis(50)));
        world.link(cluster.nodes[late], cluster.nodes[reader], slow);
        _ = cluster.client(&[reader], None).get(key).await;
        cluster.settles(second, "a read brings all owners up to date", REPLICAS).await;
        world.links(LinkConfig::default());
        let found = cluster.client(&[reader], None).get(key).await.unwrap_or_default();
        stage.claim(found.values() == ["other", "value"], "a reader gets each value once", || {
            format!("a read of {key:?} returned {found:?}")
        });
    }
}
