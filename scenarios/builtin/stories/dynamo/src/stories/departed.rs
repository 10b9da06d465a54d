//! A node leaves the ring, hands off what it has, and is switched off.

use std::time::Duration;

use stormglass_dynamo::message::Version;
use stormglass_harness::{Stage, Story};
use stormglass_kit::idle_traffic;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, PERIOD, REPLICAS, address};

/// For each key the node that is not one of its three owners. It follows from the names alone: nodes of different versions must agree.
const ABSENT: &str = "222020221302221301032223221311";

pub(super) fn story() -> Story {
    Story::new(
        "dynamo/departed",
        "A leaving node hands off only what each owner lacks, and the others rarely contact it afterwards",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, REPLICAS + 1));
    cluster.join_all().await;
    sleep(PERIOD * 8).await;
    let keys: u64 = 30;
    let mut client = cluster.client(&cluster.members(), None);
    for key in 0..keys {
        _ = client.put(&key.to_string(), &Version::default(), "x".repeat(200)).await;
    }
    check_owners(&cluster).await;
    let left = world.stream("departed").below(4) as usize;
    let bytes = || world.counters().kinds.get("HandOff").map_or(0, |tally| tally.bytes);
    let before = bytes();
    cluster.set_member(left, false).await;
    let count = || cluster.ghost(|ghost| ghost.keys(&address(left)));
    let (within, progress) = (Duration::from_secs(20), || format!("it has {} keys", count()));
    stage.converges(within, "the node hands off all that it has", || count() == 0, progress).await;
    // Each key has one new owner, if the node was one. Two others have it already.
    let sent = bytes() - before;
    stage.claim(sent <= keys * 300, "owners receive only what they lack", || {
        format!("{sent} bytes were sent for {keys} keys with 200 bytes each")
    });

    // Until then, what it has deleted is deleted on its disk, too.
    sleep(PERIOD * 2).await;
    world.power_off(cluster.nodes[left]);
    sleep(PERIOD * 8).await;
    let asked =
        || cluster.nodes.iter().map(|node| world.sent(*node, cluster.nodes[left]).messages).sum::<u64>();
    let (watched, before) = (20 * PERIOD, asked());
    let sent = idle_traffic(&stage, Duration::ZERO, watched).await.messages;
    // One third of 60 is expected. If it were asked in each period, it would be 43, since these then take longer.
    let asked = asked() - before;
    stage.claim(asked <= 36, "a node that has left is asked like one that is unknown", || {
        format!("{asked} messages were sent to it in {watched:?}")
    });
    // In each period a node exchanges the membership with a random one, which may be that node, and compares hashes with another.
    let most = 4 * REPLICAS as u64 * 20;
    stage.claim(
        (most * 3 / 4..=most).contains(&sent),
        "nodes do not ask again and again for one that has left",
        || format!("{sent} messages in {watched:?}; at most {most} are expected"),
    );
    world.restart(cluster.nodes[left]);
    sleep(PERIOD).await;
    stage.claim(count() == 0, "a node does not remember what it has handed off", || {
        format!("after a restart it has {} keys", count())
    });
}

/// Claims that each key is at its three owners.
async fn check_owners(cluster: &Cluster) {
    cluster.settles(Duration::from_secs(10), "three nodes have each key", REPLICAS).await;
    for (key, absent) in ABSENT.chars().enumerate() {
        let has = |index: &usize| {
            cluster.probe.ghost(|ghost| ghost.held(&address(*index), &key.to_string()).is_some())
                == Some(true)
        };
        let found: String =
            (0..=REPLICAS).filter(|index| !has(index)).map(|index| index.to_string()).collect();
        cluster.stage.claim(found == absent.to_string(), "each key belongs to certain nodes", || {
            format!("key {key} is missing on nodes {found}, but should be missing only on node {absent}")
        });
    }
}
