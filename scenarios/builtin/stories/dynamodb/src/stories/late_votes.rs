//! The network may deliver a request to prepare an item when its transaction has long ended. The item is then pending, and no
//! coordinator knows it. Here the request is sent by hand.

use std::time::Duration;

use stormglass_base::rsm::Reply;
use stormglass_dynamodb::message::{
    Begin, Change, Command, Complete, Decide, Effect, Execute, ItemWrite, Outcome, Pending, Timestamp, Vote,
    WriteId,
};
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::KEYS;
use super::client::Client;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/late_votes",
        "An item that a late message has prepared is soon free for clients that read or write it",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan::small());
    cluster.client_named("client", async |mut client| {
        sleep(Duration::from_secs(1)).await;
        for (kind, name) in (0..).zip(["a read of two items", "a write", "a transaction"]) {
            prepare(&mut client, kind).await;
            let (world, begun) = (client.handle.world(), client.handle.world().now());
            while !operate(&mut client, kind).await {
                sleep(millis(50)).await;
            }
            let took = world.now() - begun;
            client
                .handle
                .stage()
                .claim(took <= millis(2500), "the item is soon free", || format!("{name} took {took:?}"));
        }
    });
    cluster.finish(&KEYS).await;
}

/// Prepares "a" for a transaction that has failed long ago. It depends on what the item is now.
async fn prepare(client: &mut Client, number: u64) {
    let expected = client.get("a", true).await;
    let write = ItemWrite { key: "a".to_owned(), expected, change: Change::Append(-1) };
    let (id, timestamp) = (WriteId { session: 1, number }, Timestamp { time: u64::MAX / 2, coordinator: 1 });
    let begin = Begin { id, timestamp, writes: vec![write.clone()] };
    let (ledger, limit) = ("metadata1:7000", millis(500));
    let begun = rpc::call(ledger, &begin, limit).await.is_ok();
    let decided = rpc::call(ledger, &Decide { id, outcome: Outcome::Conflict }, limit).await.is_ok();
    let cancel = Execute(Command::Cancel(id, write.key.clone()));
    let cancelled = rpc::call("storage0-1:7000", &cancel, limit).await.is_ok();
    let completed = rpc::call(ledger, &Complete { id }, limit).await.is_ok();
    let pending = Execute(Command::Prepare(Pending { id, timestamp, write }));
    let vote = rpc::call("storage0-1:7000", &pending, limit).await;
    let is_pending = vote == Ok(Reply::Done(Ok(Effect::Voted(Vote::Accepted))));
    client.handle.stage().claim(is_pending, "the item is pending", || {
        format!("{vote:?}; the servers answered: {:?}", [begun, decided, cancelled, completed])
    });
}

/// Returns whether the operation succeeded.
async fn operate(client: &mut Client, kind: u64) -> bool {
    let [first, second] = ["a", "d"].map(|key| client.append(key));
    match kind {
        0 => client.transact_get(&["a", "d"]).await.is_some(),
        1 => client.write(first).await == Some(Outcome::Written),
        _ => client.transact_write(vec![first, second]).await == Some(Outcome::Written),
    }
}
