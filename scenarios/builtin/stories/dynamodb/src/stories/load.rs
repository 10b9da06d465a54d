//! What auto-admins are for: partitions that get many requests are split, as long as there are unused groups.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_dynamodb::message::GetMap;
use stormglass_dynamodb::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::by_hand::{ask, sent};
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/load",
        "Partitions with many requests are split until all groups have one, and each step of a split is done once",
        run,
    )
    .requires_fair_schedule()
}

/// Clients read all items equally often. Both partitions have two of them.
async fn run(stage: Stage) {
    let (world, plan) = (stage.world(), Plan { spare: 2, auto_admins: 1, ..Plan::small() });
    let cluster = Cluster::new(&stage, &plan);
    world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    let (is_over, reads) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(0)));
    for number in 0..3 {
        let (over, reads) = (is_over.clone(), reads.clone());
        cluster.client_named(&format!("reader{number}"), async move |mut client| {
            // Leaders are elected.
            sleep(Duration::from_secs(1)).await;
            while !over.get() {
                for key in KEYS {
                    client.get(key, true).await;
                    reads.set(reads.get() + 1);
                }
                sleep(millis(5)).await;
            }
        });
    }
    let splits = || cluster.ghost(Ghost::counts).installed;
    let progress = || format!("{} splits", splits());
    stage.converges(Duration::from_secs(10), "partitions are split", || splits() >= 2, progress).await;
    sleep(Duration::from_secs(1)).await;
    is_over.set(true);
    stage.clients_finish(Duration::from_secs(10)).await;
    // For each split the groups execute `Split`, `Install` and `Forget`. Reads are other messages.
    let [commands, ends, requests] = sent(world, ["Execute", "FinishSplit", "GetItem"]);
    stage.claim([commands, ends] == [6, 2], "each step of a split is done once", || {
        format!("{} splits took {commands} commands, and ended {ends} times", splits())
    });
    let reads = reads.get();
    stage.claim(requests == reads, "clients do not notice splits", || {
        format!("{reads} reads took {requests} requests")
    });
    cluster.client_named("witness", async |client| {
        let map = ask("metadata1:7000", GetMap).await.unwrap_or_default();
        let is_over = map.partitions.len() == 4 && map.split.is_none();
        client
            .handle
            .stage()
            .claim(is_over, "no split begins without an unused group", || format!("{map:?}"));
    });
    cluster.finish(&KEYS).await;
}
