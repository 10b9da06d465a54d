//! What transactions cost that want the same items, while nothing fails.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_dynamodb::message::{Complete, Outcome, Scan};
use stormglass_dynamodb::spec::Probe;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::{ClockFault, sleep};

use super::KEYS;
use super::by_hand::ask;
use super::client::Client;
use super::cluster::{Cluster, Plan, millis};

pub(super) fn story() -> Story {
    Story::new(
        "dynamodb/contended_costs",
        "Transactions on the same items succeed after few attempts, and leave nothing to do",
        run,
    )
    .requires_fair_schedule()
}

/// Of how many complete transactions the ledger keeps the tokens.
const TOKENS: usize = 20;

/// The number of transactions of each client.
const COUNT: u64 = 20;

async fn run(stage: Stage) {
    let plan = Plan { tokens: TOKENS, ..Plan::small() };
    let (world, cluster) = (stage.world(), Cluster::new(&stage, &plan));
    world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    let (attempts, longest) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(Duration::ZERO)));
    for name in ["first", "second"] {
        let (attempts, longest) = (attempts.clone(), longest.clone());
        cluster.client_named(name, move |client| compete(client, attempts, longest));
    }
    stage.clients_finish(Duration::from_secs(30)).await;
    let (attempts, longest) = (attempts.get(), longest.get());
    stage.claim(
        attempts <= 4 * COUNT && longest <= millis(80),
        "transactions succeed after few attempts",
        || format!("{} transactions needed {attempts} attempts, of which one took {longest:?}", 2 * COUNT),
    );
    let kinds = world.counters().kinds;
    let sent = ["Begin", "Decide", "Complete"].map(|kind| kinds.get(kind).map_or(0, |tally| tally.messages));
    stage.claim(sent == [attempts; 3], "each message is sent once", || {
        format!("{sent:?} messages to the ledger for {attempts} attempts")
    });

    set_back(&cluster).await;
    let nodes = [cluster.storage.concat(), cluster.metadata.clone()].concat();
    for name in ["auditor", "second auditor"] {
        let probe = cluster.probe.clone();
        cluster.client_named(name, async move |client| check_ledger(client, &probe).await);
        stage.clients_finish(Duration::from_secs(10)).await;
        // Servers know the same after a restart, from a snapshot and a log.
        for node in &nodes {
            world.power_off(*node);
            world.restart(*node);
        }
        sleep(Duration::from_secs(1)).await;
    }
    let changes = || nodes.iter().map(|node| world.disk(*node, |disk| disk.revision())).sum::<u64>();
    sleep(Duration::from_secs(2)).await;
    let before = changes();
    sleep(Duration::from_secs(5)).await;
    stage.claim(changes() == before, "nothing is left to do", || {
        "servers write to their disks long after the last transaction".to_owned()
    });
    cluster.finish(&KEYS).await;
}

/// The clock of a router is set back by some seconds. It learns from its first transaction that is too old.
async fn set_back(cluster: &Cluster) {
    for (name, refused) in [("alone", 0), ("late", 1)] {
        cluster.client_of(1, name, async move |mut client| {
            let mut attempts = 0;
            for number in 0..10 {
                let writes = ["a", "d"].map(|key| client.append(key));
                while client.transact_write(writes.to_vec()).await != Some(Outcome::Written) {
                    attempts += 1;
                }
                let router = client.handle.world().id("router2").filter(|_| number == 2);
                let world = client.handle.world();
                router.into_iter().for_each(|node| world.skew(node, ClockFault::Step(-3_000_000_000)));
            }
            client.handle.stage().claim(attempts <= refused, "a clock that is behind matters once", || {
                format!("{attempts} transactions were refused, although no other client wrote")
            });
        });
        cluster.stage.clients_finish(Duration::from_secs(10)).await;
        cluster.client_of(0, &format!("after {name}"), async |mut client| {
            let writes = ["a", "d"].map(|key| client.append(key)).to_vec();
            client.transact_write(writes).await;
        });
        cluster.stage.clients_finish(Duration::from_secs(10)).await;
    }
}

/// The ledger knows the last transactions, and no others.
async fn check_ledger(client: Client, probe: &Probe) {
    let ids = probe.ghost(|ghost| ghost.completed().to_vec()).unwrap_or_default();
    // A copy of the message changes nothing.
    if let Some(id) = ids.last() {
        ask("metadata1:7000", Complete { id: *id }).await;
    }
    let found = ask("metadata1:7000", Scan { also: ids.clone() }).await.unwrap_or_default();
    let known: BTreeSet<_> = found.into_iter().filter_map(|(id, entry)| entry.map(|_| id)).collect();
    let expected: BTreeSet<_> = ids.iter().rev().take(TOKENS).copied().collect();
    client.handle.stage().claim(known == expected, "the ledger knows the last transactions", || {
        format!("it knows {known:?}; the last {TOKENS} of {} are {expected:?}", ids.len())
    });
}

async fn compete(mut client: Client, attempts: Rc<Cell<u64>>, longest: Rc<Cell<Duration>>) {
    // Leaders are elected, and the routers find them.
    sleep(Duration::from_secs(1)).await;
    client.transact_get(&KEYS).await;
    let world = client.handle.world();
    for _ in 0..COUNT {
        loop {
            let (begun, writes) = (world.now(), ["a", "d"].map(|key| client.append(key)).to_vec());
            let outcome = client.transact_write(writes).await;
            attempts.set(attempts.get() + 1);
            longest.set(longest.get().max(world.now() - begun));
            sleep(millis(below(100))).await;
            if outcome == Some(Outcome::Written) {
                break;
            }
        }
    }
}
