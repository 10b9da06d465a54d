//! Admission control while all clients want the same partition: its part of the throughput is not enough, and global admission
//! control lets it use what the other partition leaves.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_dynamodb::protocol::Rate;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Plan, millis};

/// The throughput of the table: a hundred consistent reads per second.
const TABLE: u64 = 200;

/// The time for which clients read.
const WORK: u64 = 10;

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/admission",
        "A partition gets its share of the throughput, can use unused capacity later, and gets all with global admission control",
        run,
    )
    .sometimes("dynamodb: the table is throttled")
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let rate = |burst| Rate { tokens: TABLE, burst };
    let idle = stage.world().stream("idle").below(10);
    // Consistent reads that the partition may answer: in each second half of the table's, or all.
    let (plan, expected) = match stage.world().stream("admission").below(3) {
        0 => (Plan { provisioned: Some(rate(1)), ..Plan::small() }, (WORK + 1) * TABLE / 4),
        1 => (Plan { provisioned: Some(rate(300)), ..Plan::small() }, (WORK + idle + 1) * TABLE / 4),
        _ => (Plan { global: Some(rate(1)), ..Plan::small() }, (WORK + 1) * TABLE / 2),
    };
    let cluster = Cluster::unchecked(&stage, &plan);
    // The first request fills the buckets.
    let reads = if plan.global.is_some() { 150 } else { 1 };
    cluster.client_named("first", async move |mut client| {
        for _ in 0..reads {
            client.get("a", true).await;
            sleep(Duration::from_millis(25)).await;
        }
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    let asked = || stage.world().counters().kinds.get("Replenish").map_or(0, |tally| tally.messages);
    let before = asked();
    stage.claim(before <= 100, "a router asks for tokens some ten times in a second", || {
        format!("{before} times for {reads} reads in about 4 s")
    });
    sleep(Duration::from_secs(idle)).await;
    let (answered, start) = (Rc::new(Cell::new(0)), stage.world().now());
    for number in 0..20 {
        let answered = answered.clone();
        cluster.client_named(&format!("reader{number}"), async move |mut client| {
            let world = client.handle.world();
            while world.now() - start < Duration::from_secs(WORK) {
                client.get("a", true).await;
                answered.set(answered.get() + 1);
            }
        });
    }
    // One that gives up learns why, unless its last message was not answered in time.
    let is_known = Rc::new(Cell::new(false));
    let known = is_known.clone();
    cluster.impatient(millis(300), async move |mut client| {
        let world = client.handle.world();
        while !known.get() && world.now() - start < Duration::from_secs(WORK) {
            let is_refused = client.get("a", true).await.is_none();
            known.set(is_refused && client.is_throttled());
        }
    });
    stage.clients_finish(Duration::from_secs(WORK + 10)).await;
    stage.claim(is_known.get(), "a client that gives up knows that it was throttled", || {
        "its only messages were refused because there was no throughput left".to_owned()
    });
    // Each of the two routers waits for 50 ms after it got fewer tokens than it wanted.
    let asked = asked() - before;
    stage.claim(asked <= 1000, "routers do not ask again and again while there are no tokens", || {
        format!("{asked} times in about {WORK} s")
    });
    let answered = answered.get();
    stage.claim(answered * 10 >= expected * 7, "provisioned throughput is available", || {
        format!("{answered} reads were answered in {WORK} s, and about {expected} were provisioned: {plan:?}")
    });
    // Each client may have one more read in progress at the end.
    stage.claim(answered <= expected + expected / 10 + 20, "throughput is limited", || {
        format!("{answered} reads were answered in {WORK} s, but only {expected} were provisioned: {plan:?}")
    });
}
