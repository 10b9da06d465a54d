//! The network is divided, and each side goes on without the other: what Dynamo was built for, and what it costs.

use std::time::Duration;

use stormglass_dynamo::client::items;
use stormglass_harness::{Stage, Story};
use stormglass_kit::values::KEYS;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, PERIOD};

/// The time in which a put is accepted although some nodes must be found not to answer.
const ACCEPTED: Duration = Duration::from_secs(5);

const STALE: &str = "a read missed an item that was added before";

const SIBLINGS: &str = "a read returned siblings";

pub(super) fn story() -> Story {
    Story::new(
        "dynamo/partition",
        "Each side of a partition accepts writes if it has two nodes, and later all carts have the items of both",
        run,
    )
    .requires_fair_schedule()
    .sometimes(STALE)
    .sometimes(SIBLINGS)
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 5));
    let stream = world.stream("partition");
    cluster.join_all().await;
    sleep(PERIOD * 8).await;
    for round in 0..2 {
        let mut nodes: Vec<usize> = (0..5).collect();
        stream.shuffle(&mut nodes);
        let (one, other) = nodes.split_at(1 + stream.below(2) as usize);
        if stage.fault_enabled("partition") {
            let ids = |side: &[usize]| side.iter().map(|index| cluster.nodes[*index]).collect::<Vec<_>>();
            world.partition(&ids(one), &ids(other));
        }
        // The larger side has a node to spare.
        let failed = cluster.nodes[other[0]];
        match stream.below(3) {
            0 if stage.fault_enabled("crash") => world.crash(failed),
            1 if stage.fault_enabled("hanging disk") => {
                world.disk(failed, |disk| disk.fault(FaultRule::new(Fault::Stall(ACCEPTED * 3))));
            }
            _ => {}
        }
        for (side, nodes) in [one, other, one].iter().enumerate() {
            let mut client = cluster.client(nodes, Some(ACCEPTED));
            for (number, cart) in KEYS.iter().enumerate().take(3) {
                let start = world.now();
                let is_accepted = client.add(cart, &format!("{round}.{side}.{number}")).await.is_ok();
                stage.claim(
                    is_accepted || nodes.len() < 2,
                    "a put is accepted while two nodes answer",
                    || {
                        format!(
                            "the nodes {nodes:?} did not accept an item for cart {cart:?} in {:.1?}",
                            world.now() - start
                        )
                    },
                );
            }
        }
        // The client has no part in the partition, and reads what the last one has written elsewhere.
        let mut reader = cluster.client(other, Some(ACCEPTED));
        if let Ok(found) = reader.get(KEYS[0]).await
            && one.len() > 1
            && !items(&found).contains(&format!("{round}.2.0"))
        {
            stage.sometimes(STALE);
        }
        world.heal();
        // An operation on a disk that hangs ends with its process.
        world.crash(failed);
        world.disk(failed, Disk::clear_faults);
        world.restart(failed);
        sleep(PERIOD * 8).await;
        if reader.get(KEYS[0]).await.is_ok_and(|found| found.values().len() > 1) {
            stage.sometimes(SIBLINGS);
        }
    }
    cluster.finish().await;
    cluster.is_idle().await;
}
