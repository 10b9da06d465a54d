//! What transactions cost while nothing fails, how soon one is aborted that cannot end, and what clients send while no server
//! runs.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{idle_traffic, stored_costs};
use stormglass_sim::NodeId;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_twopc::message::{Ending, Op};
use stormglass_twopc::protocol::participant_of;

use super::KEYS;
use super::cluster::{Client, Cluster};

pub(super) fn story() -> Story {
    Story::new(
        "twopc/costs",
        "Transactions send no unnecessary messages, and all complete soon after a failure",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage));
    let (servers, work) = (cluster.servers(), stage.clone());
    cluster.client_of(0, "alone", |client| operations(work, client, servers));
    stage.clients_finish(Duration::from_secs(20)).await;

    // No lock is left behind, and what is decided is not forgotten.
    is_silent(&stage, "servers without transactions are silent").await;
    cluster.servers().iter().for_each(|server| {
        world.crash(*server);
        world.restart(*server);
    });
    is_silent(&stage, "servers that restart without transactions are silent").await;

    // Transactions that want the same key follow one after the other.
    let meter = stored_costs!(&stage).start();
    for n in 0..5 {
        cluster.client_of(n % 2, &format!("queue{n}"), |client| client.commit(&["a"]));
    }
    stage.clients_finish(Duration::from_secs(20)).await;
    meter.check("a lock is soon free", &["ms"]);

    for n in 0..3 {
        cluster.client_of(n % 2, &format!("patient{n}"), |client| client.compete(&KEYS[..2], 12));
    }
    sleep(Duration::from_millis(500)).await;
    stored_costs!(&stage).outage(&cluster.servers(), Duration::from_secs(10)).await;
    rivals(&cluster).await;
    cluster.finish(Duration::from_secs(10)).await;
}

/// Transactions that want the same keys abort each other or wait, but no longer than the others need.
async fn rivals(cluster: &Cluster) {
    let (stage, longest) = (&cluster.stage, Rc::new(Cell::new(Duration::ZERO)));
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    for n in 0..3 {
        let longest = longest.clone();
        cluster.client_of(n % 2, &format!("rival{n}"), async move |mut client| {
            let world = client.handle.world();
            for _ in 0..20 {
                let keys = [KEYS[below(2) as usize], KEYS[below(2) as usize]];
                let read = Op::Read { key: keys[0].to_owned() };
                let steps = [read, client.append(keys[1]), client.append(keys[0])];
                let start = world.now();
                client.transact(&steps[below(2) as usize..]).await;
                longest.set(longest.get().max(world.now() - start));
            }
        });
    }
    stage.clients_finish(Duration::from_secs(30)).await;
    // A lost reply, a lock that is not given on or a deadlock would take 500 ms or more.
    stored_costs!(stage).check_time("transactions wait only for others", longest.get());
}

async fn is_silent(stage: &Stage, claim: &str) {
    let idle = idle_traffic(stage, Duration::ZERO, Duration::from_millis(1000)).await;
    stage.claim(idle.messages == 0, claim, || format!("{} messages were sent in a second", idle.messages));
}

/// One client runs transactions while no other does.
async fn operations(stage: Stage, mut client: Client, servers: Vec<NodeId>) {
    // The first answer has the coordinator's epoch.
    transact(&stage, &mut client, &["a"], &["a"]).await;
    let participants = servers.len() - 2;
    let used: BTreeSet<_> = KEYS.iter().map(|key| participant_of(key, participants)).collect();
    stage.claim(used.len() >= participants.min(2), "keys are spread over the participants", || {
        format!("all keys are at {used:?}")
    });
    let costs = stored_costs!(&stage).disks(&servers).setup(format_args!("{participants} participants"));
    for (name, reads, writes) in [
        ("a transaction on one key", &KEYS[..1], &KEYS[..1]),
        ("a transaction that reads", &KEYS[..2], &[][..]),
        ("a transaction on all keys", &[][..], &KEYS[..]),
    ] {
        costs.operation(name, 5, async |_| transact(&stage, &mut client, reads, writes).await).await;
    }
    // The last decision arrives everywhere.
    sleep(Duration::from_millis(100)).await;
}

/// Runs a transaction, which no other one can prevent from being committed.
async fn transact(stage: &Stage, client: &mut Client, reads: &[&str], writes: &[&str]) {
    let reads = reads.iter().map(|key| Op::Read { key: (*key).to_owned() });
    let ops: Vec<Op> = reads.chain(writes.iter().map(|key| client.append(key))).collect();
    let ending = client.transact(&ops).await;
    stage.claim(
        matches!(ending, Some(Ending::Committed { .. })),
        "a transaction without rivals commits",
        || format!("{ops:?} ended with {ending:?}"),
    );
}
