//! Exact answers of admission control while nothing fails: which requests a storage node admits, which load it reports, and how
//! many tokens routers get and use.

use std::time::Duration;

use futures::future::join_all;
use stormglass_dynamodb::message::{Command, ItemWrite, Pending, Replenish, Timestamp, WriteId, WriteItem};
use stormglass_dynamodb::protocol::Rate;
use stormglass_dynamodb::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::by_hand::STORAGE;
use super::by_hand::{execute, load, read, sent};
use super::client::Client;
use super::cluster::{Cluster, Plan, append, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/throughput",
        "Each request takes its tokens, and is refused only if there are too few",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let plan = Plan {
        // Each of the two partitions has half of it: 20 tokens per second.
        provisioned: Some(Rate { tokens: 40, burst: 3 }),
        physical: Rate { tokens: 50, burst: 1 },
        global: Some(Rate { tokens: 100, burst: 1 }),
        movable: 1000,
        ..Plan::small()
    };
    let cluster = Cluster::unchecked(&stage, &plan);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    cluster.client_named("storage", storage);
    stage.clients_finish(Duration::from_secs(60)).await;
    cluster.client_named("routers", grants);
    stage.clients_finish(Duration::from_secs(60)).await;
    let probe = cluster.probe.clone();
    let granted = move || probe.ghost(Ghost::granted).unwrap_or_default();
    cluster.client_named("client", async move |client| operations(client, granted).await);
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// A request to a storage node.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Consistent,
    Earlier,
    Write,
    Prepare,
    Cancel,
}

/// Sends a request, and returns whether it was admitted.
async fn send(kind: Kind, round: u64, number: u64) -> bool {
    let (id, key) = (WriteId { session: 100 * round + number, number: 1 }, format!("a{number}"));
    let write = append(&key, number as i64);
    let timestamp = Timestamp { time: 1000 * round, coordinator: 1 };
    let command = match kind {
        Kind::Consistent | Kind::Earlier => return read("a", matches!(kind, Kind::Consistent)).await,
        Kind::Write => Command::Write(WriteItem { id, write }),
        Kind::Prepare => Command::Prepare(Pending { id, timestamp, write }),
        Kind::Cancel => Command::Cancel(id, key),
    };
    execute(STORAGE, command).await.is_some_and(|effect| effect.is_ok())
}

/// Many requests at the same moment: seconds before them, their kind and number, and how many are admitted.
const BURSTS: [(u64, Kind, u64, usize); 7] = [
    // The bucket has the tokens of one second at first.
    (1, Kind::Consistent, 30, 10),
    // It has those of three seconds, but a storage node cannot do so much.
    (10, Kind::Consistent, 40, 25),
    (1, Kind::Earlier, 40, 30),
    (1, Kind::Write, 15, 10),
    (1, Kind::Prepare, 8, 5),
    // Transactions can end although there are no tokens.
    (0, Kind::Cancel, 8, 8),
    (0, Kind::Earlier, 8, 0),
];

async fn storage(client: Client) {
    let stage = client.handle.stage();
    for (round, (wait, kind, count, expected)) in (1..).zip(BURSTS) {
        sleep(Duration::from_secs(wait)).await;
        let answers = join_all((0..count).map(|number| send(kind, round, number))).await;
        let admitted = answers.into_iter().filter(|is_admitted| *is_admitted).count();
        stage.claim(admitted == expected, "a partition gets exactly its throughput", || {
            format!("{admitted} of {count} requests ({kind:?}) were admitted, not {expected}")
        });
    }
    // Reads by key, and where the partition can be split. Each side must have a quarter of the load.
    let loads: [(&[(&str, u64)], _); 5] = [
        (&[], None),
        (&[("a", 2), ("ab", 3), ("a", 2), ("b", 3)], Some("ab")),
        (&[("a", 1), ("b", 3)], Some("b")),
        (&[("a", 1), ("ab", 9), ("b", 1)], None),
        (&[("a", 9)], None),
    ];
    // The units of all bursts, also of refused requests.
    let mut before = 60 + 80 + 40 + 30 + 32 + 8;
    for (reads, split_at) in loads {
        for (key, count) in reads {
            join_all((0..*count).map(|_| read(key, false))).await;
        }
        let units = before + reads.iter().map(|(_, count)| count).sum::<u64>();
        let found = load().await.unwrap_or_default();
        // The bursts had keys of their own.
        let is_right = found.units == units && (before > 0 || found.split_at.as_deref() == split_at);
        stage.claim(is_right, "a storage node reports the load of its partition", || {
            format!("{found:?} after {reads:?}, not {units} units and a split at {split_at:?}")
        });
        before = 0;
    }
    too_large(&client).await;
}

/// A partition that does not fit into a message is not split.
async fn too_large(client: &Client) {
    for (number, key) in (1..).zip(["ac", "b"]) {
        sleep(Duration::from_secs(1)).await;
        let write = ItemWrite { key: format!("{key}{}", "x".repeat(500)), ..append("", 1) };
        execute(STORAGE, Command::Write(WriteItem { id: WriteId { session: 1, number }, write })).await;
    }
    let found = load().await.unwrap_or_default();
    client.handle.stage().claim(
        found.units == 4 && found.split_at.is_none(),
        "a large partition is not split",
        || format!("{found:?}"),
    );
}

/// Requests of routers to global admission control: milliseconds before them, the router, and the tokens that it wants and gets.
const GRANTS: [(u64, u32, u64, u64); 8] = [
    (0, 1, 60, 60),
    // 40 are left for a demand of 120.
    (0, 2, 60, 20),
    (0, 1, 10, 2),
    (500, 2, 10, 10),
    // The other router has asked for nothing in the last second.
    (1200, 1, 300, 100),
    (500, 2, 30, 4),
    (700, 2, 30, 30),
    (0, 2, 0, 0),
];

async fn grants(client: Client) {
    for (wait, router, wanted, expected) in GRANTS {
        sleep(millis(wait)).await;
        let granted = rpc::call("admission:7000", &Replenish { router, wanted }, millis(500)).await;
        client.handle.stage().claim(
            granted == Ok(expected),
            "routers share the tokens by their demand",
            || format!("router {router} wanted {wanted} and got {granted:?}, not {expected}"),
        );
    }
}

/// What clients do, and the tokens that a router without any asks for.
async fn operations(mut client: Client, granted: impl Fn() -> u64) {
    for (index, expected) in (0..).zip([2, 1, 2, 8, 8]) {
        sleep(millis(2500)).await;
        let before = granted();
        let [first, second] = ["a", "d"].map(|key| client.append(key));
        match index {
            0 | 1 => _ = client.get("a", index == 0).await,
            2 => _ = client.write(first).await,
            3 => _ = client.transact_write(vec![first, second]).await,
            _ => _ = client.transact_get(&["a", "d"]).await,
        }
        let used = granted() - before;
        client.handle.stage().claim(used == expected, "each operation takes its tokens", || {
            format!("operation {index} took {used} tokens, not {expected}")
        });
    }
    // The demand of the last second tells how many tokens to ask for at a time.
    sleep(millis(3000)).await;
    for (reads, questions) in [(40, 23), (20, 4), (20, 8)] {
        let start = client.handle.world().now();
        read_often(&mut client, reads, questions).await;
        sleep(start + millis(1050) - client.handle.world().now()).await;
    }
    // Without global admission control, routers give themselves eight times as much.
    let world = client.handle.world();
    world.id("admission").into_iter().for_each(|node| world.power_off(node));
    sleep(millis(3000)).await;
    read_often(&mut client, 30, 2).await;
}

/// Reads items one after the other, and checks how often the router asks for tokens meanwhile.
async fn read_often(client: &mut Client, reads: u64, questions: u64) {
    let world = client.handle.world();
    let count = || sent(world, ["GetItem", "Replenish"]);
    let before = count();
    for number in 0..reads {
        client.get(["a", "d"][number as usize % 2], true).await;
    }
    let after = count();
    let found = [0, 1].map(|kind| after[kind] - before[kind]);
    client.handle.stage().claim(found == [reads, questions], "a router asks for few tokens at a time", || {
        format!("{reads} reads took {found:?} requests to the router and to global admission control, not {questions}")
    });
}
