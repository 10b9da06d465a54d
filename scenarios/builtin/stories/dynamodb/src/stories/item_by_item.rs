//! What the system does not promise: single reads see a transaction item by item, against the order of time. Transactions are
//! serializable, not strictly serializable.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::Budget;
use stormglass_dynamodb::spec::{serializable, strictly_serializable};
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/item_by_item",
        "Single-item reads may see a transaction partly applied; only a read of both items sees it atomically",
        run,
    )
    .requires_fair_schedule()
    .sometimes("the order of time is not kept")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, &Plan::small()));
    cluster.client_named("first", async |mut client| drop(client.transact_get(&KEYS).await));
    stage.clients_finish(Duration::from_secs(10)).await;
    // The commit of the writer, which uses the second router, reaches the partition of "d" late.
    let late = LinkConfig::with_latency(Latency::Constant(millis(60)));
    world.link(cluster.routers[1], cluster.storage[1][0], late);
    cluster.client_named("writer", async |mut client| {
        let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
        client.transact_write(writes).await;
    });
    cluster.client_named("reader", async |mut client| {
        while client.get("a", true).await.is_some_and(|list| list.is_empty()) {}
        client.get("d", true).await;
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    // A reader that is slow finds both items written.
    if !strictly_serializable(&cluster.probe, Budget::default()).holds() {
        stage.sometimes("the order of time is not kept");
    }
    let weaker = serializable(&cluster.probe, Budget::default());
    stage.claim(weaker.holds(), "the transactions are serializable", || format!("{weaker:?}"));
    read_both(&cluster).await;
}

/// One client writes both items, again and again, while another one reads both. The second item answers the reader late, so that
/// whole transactions fit between its two reads.
async fn read_both(cluster: &Cluster) {
    let late = LinkConfig::with_latency(Latency::Constant(millis(150)));
    cluster.stage.world().link(cluster.routers[1], cluster.storage[1][0], late);
    let is_over = Rc::new(Cell::new(false));
    let over = is_over.clone();
    cluster.client_named("reader of both", async move |mut client| {
        while !over.get() {
            let found = client.transact_get(&["a", "d"]).await.unwrap_or_default();
            let is_whole = matches!(&found[..], [first, second] if first.len() == second.len());
            client.handle.stage().claim(is_whole, "a read of both finds whole transactions", || {
                format!("both items are always written together, but a read returned {found:?}")
            });
        }
    });
    cluster.client_named("writer of both", async move |mut client| {
        for _ in 0..30 {
            let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
            client.transact_write(writes).await;
            sleep(millis(50 + below(250))).await;
        }
        is_over.set(true);
    });
    cluster.stage.clients_finish(Duration::from_secs(30)).await;
}
