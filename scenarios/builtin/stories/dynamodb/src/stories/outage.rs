//! All servers of one kind are off for a while. Clients and routers neither give up nor flood the others, and soon after the
//! end everything is answered.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::{Cluster, Plan, millis};

/// The length of the outage.
const OUTAGE: Duration = Duration::from_secs(20);

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/outage",
        "After an outage of a whole service everything is answered soon, and few messages were sent meanwhile",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, &Plan::small()));
    // Both routers read the partition map.
    for name in ["first", "second"] {
        cluster.client_named(name, async |mut client| {
            sleep(Duration::from_secs(1)).await;
            client.transact_get(&KEYS).await;
        });
    }
    stage.clients_finish(Duration::from_secs(10)).await;
    let service = world.stream("service").below(3);
    let off = [&cluster.storage[0], &cluster.metadata, &cluster.routers][service as usize];
    off.iter().for_each(|node| world.power_off(*node));
    if service == 1 {
        // Only transactions and splits need the metadata service.
        cluster.client_named("reader", async |mut client| drop(client.get("a", true).await));
        stage.clients_finish(millis(100)).await;
        // Routers without a partition map wait for it, but no longer than their clients.
        for router in cluster.routers.iter().filter(|_| world.stream("map").below(2) == 0) {
            world.crash(*router);
            world.restart(*router);
        }
    }
    for name in ["c0", "c1", "c2"] {
        cluster.client_named(name, async |mut client| {
            let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
            client.transact_write(writes).await;
            client.get("a", true).await;
        });
    }
    let before = world.counters().total().messages;
    sleep(OUTAGE).await;
    let sent = world.counters().total().messages - before;
    // Routers repeat requests to storage nodes most often.
    let most = [2500, 1200, 200][service as usize];
    stage.claim((50..=most).contains(&sent), "an outage causes few messages", || {
        format!("{sent} messages in {OUTAGE:?}, for three clients")
    });
    off.iter().for_each(|node| world.restart(*node));
    stage.clients_finish(Duration::from_secs(4)).await;
}
