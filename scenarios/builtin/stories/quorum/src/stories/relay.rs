//! A replica gets changes only through another one, which has got them as a whole state.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_quorum::message::Change;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "quorum/relay",
        "Changes reach a replica through another one, also if they are no longer kept one by one",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3));
    let mut order = vec![0, 1, 2];
    world.stream("order").shuffle(&mut order);
    let [source, relay, last] = order[..] else { return };
    let node = |index: usize| [cluster.replicas[index]];

    world.partition(&node(source), &[cluster.replicas[relay], cluster.replicas[last]]);
    let mut session = cluster.session([source]);
    for n in 0..15 {
        let change = if n % 2 == 0 { Change::Add(n) } else { Change::Insert(n.to_string()) };
        _ = session.update(["counter", "set"][n as usize % 2], change).await;
    }
    world.heal_between(cluster.replicas[source], cluster.replicas[relay]);
    cluster.converge(3, Duration::from_secs(8)).await;

    // What the source changes now arrives as single changes.
    for element in ["1", "3"] {
        _ = session.update("set", Change::Remove(element.to_owned())).await;
    }
    cluster.converge(3, Duration::from_secs(8)).await;
}
