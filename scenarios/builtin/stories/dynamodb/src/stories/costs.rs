//! What operations cost while nothing fails, in messages, time and disk writes. Repeated or delayed work makes no result wrong.

use std::time::Duration;

use stormglass_dynamodb::message::{DescribeLoad, ItemWrite, Outcome, TransactWriteItems, WriteId};
use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::by_hand::{ask, sent};
use super::client::Client;
use super::cluster::{Cluster, Plan, append, millis};

/// A round trip.
const TRIP: Duration = millis(10);

pub(super) fn stories() -> [Story; 2] {
    [
        Story::new(
            "dynamodb/costs",
            "Operations take the messages and round trips that the papers describe",
            run,
        )
        .requires_fair_schedule(),
        Story::new(
            "dynamodb/leaders",
            "Routers send each request once, to the leader of the partition",
            leaders,
        )
        .requires_fair_schedule(),
    ]
}

/// The kinds of operations, and the requests that are counted for each.
const OPERATIONS: [(&str, &[&str]); 4] = [
    ("a read", &["ReadItem", "GetMap"]),
    ("a write", &["Execute", "Begin"]),
    ("a read of two items", &["ReadItem", "Execute"]),
    ("a transaction", &["Begin", "Execute", "Decide", "Complete"]),
];

/// The number of operations of each kind.
const COUNT: u32 = 10;

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan::small());
    stage.world().links(LinkConfig::with_latency(Latency::Constant(TRIP / 2)));
    cluster.client_named("client", async |mut client| {
        // Leaders are elected, and the routers find them.
        sleep(Duration::from_secs(1)).await;
        client.transact_get(&KEYS).await;
        for (index, (name, requests)) in OPERATIONS.into_iter().enumerate() {
            let meter =
                stored_costs!(client.handle.stage()).setup(format_args!("{name}, {COUNT} times")).start();
            for _ in 0..COUNT {
                operate(&mut client, index).await;
            }
            meter.check("operations take their round trips", &["ms"]);
            // The last message of a transaction leaves after its answer.
            sleep(TRIP).await;
            meter.check("each message is sent once", requests);
        }
        let failing = ItemWrite { expected: Some(vec![-1]), ..client.append("a") };
        let writes = vec![failing.clone(), client.append("d")];
        let outcomes = [client.write(failing).await, client.transact_write(writes).await];
        let is_right = outcomes == [Some(Outcome::ConditionFailed); 2];
        client.handle.stage().claim(is_right, "a condition that does not hold is reported", || {
            format!("a write and a transaction ended with {outcomes:?}")
        });
        invalid(&mut client).await;
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    // Two routers scan the ledger twice per second.
    let claim = "servers without work only scan the ledger";
    stored_costs!(&stage).idle(claim, Duration::from_secs(2), Duration::from_secs(10)).await;
}

/// Transactions that name an item twice, or whose token was used for another one.
async fn invalid(client: &mut Client) {
    let twice = ["b", "d", "b"].map(|key| client.append(key)).to_vec();
    let mut outcomes = vec![client.transact_write(twice).await];
    for key in ["b", "b", "c"] {
        let id = WriteId { session: 1, number: 1 };
        let request = TransactWriteItems { id, writes: vec![append(key, 7)] };
        let answer = rpc::call("router1:7000", &request, millis(500)).await;
        outcomes.push(answer.ok().and_then(Result::ok));
    }
    let expected = [Outcome::Invalid, Outcome::Written, Outcome::Written, Outcome::Invalid].map(Some);
    client.handle.stage().claim(outcomes == expected, "invalid transactions are reported", || {
        format!("they ended with {outcomes:?}")
    });
}

/// Groups of three: a router that knows the leader sends each request to it.
async fn leaders(stage: Stage) {
    let cluster = Cluster::new(&stage, &Plan { members: 3, ..Plan::small() });
    cluster.client_named("client", async |mut client| {
        let world = client.handle.world();
        sleep(Duration::from_secs(2)).await;
        let messages = || sent(world, ["Execute", "ReadItem"]);
        for round in 0..2 {
            let before = messages();
            for _ in 0..COUNT {
                operate(&mut client, 0).await;
                operate(&mut client, 1).await;
            }
            let sent = [0, 1].map(|kind| messages()[kind] - before[kind]);
            // In the first round the router looks for the leader.
            let is_right = round == 0 || sent == [u64::from(COUNT); 2];
            client.handle.stage().claim(is_right, "requests go to the leader", || {
                format!("{COUNT} writes and reads took {sent:?} messages")
            });
        }
        let mut leaders = 0;
        for id in 1..=3 {
            leaders += u32::from(ask(&format!("storage0-{id}:7000"), DescribeLoad).await.is_some());
        }
        client.handle.stage().claim(leaders == 1, "only the leader knows the load", || {
            format!("{leaders} storage nodes of a group describe its load")
        });
    });
    stage.clients_finish(Duration::from_secs(20)).await;
}

/// Executes an operation of [`OPERATIONS`].
async fn operate(client: &mut Client, index: usize) {
    let outcome = match index {
        0 => client.get("a", true).await.map(|_| Outcome::Written),
        1 => {
            let write = client.append("a");
            client.write(write).await
        }
        2 => client.transact_get(&["a", "d"]).await.map(|_| Outcome::Written),
        _ => {
            let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
            client.transact_write(writes).await
        }
    };
    let is_done = outcome == Some(Outcome::Written);
    client.handle.stage().claim(is_done, "nothing is in the way", || format!("the outcome was {outcome:?}"));
}
