//! What transactions cost while nothing fails, and while no server runs. Repeated or delayed work makes no result wrong.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::transactions::{Ending, Op};
use stormglass_chardonnay::client::Transaction;
use stormglass_chardonnay::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Sizes, idle_traffic, stored_costs};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::{Client, Cluster, KEYS, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/costs",
            "A transaction takes its round trips, each message is sent once, and decisions are forgotten",
            costs,
        )
        .requires_fair_schedule(),
        Story::new(
            "chardonnay/outage",
            "While no server runs, clients send few messages, and soon after their return all are answered",
            outage,
        )
        .requires_fair_schedule(),
    ]
}

/// The number of transactions of each kind.
const COUNT: u64 = 4;

async fn costs(stage: Stage) {
    let world = stage.world();
    let cluster = Cluster::new(&stage, Plan { period: millis(100), lease: 8, ..Plan::new(3) });
    world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    let sizes = Sizes::observe(world);
    // The client learns which servers lead.
    cluster.client_named("first", move |mut client| async move {
        for _ in 0..10 {
            client.transact(&[client.append("a"), client.append("e")]).await;
        }
        sleep(millis(200)).await;
        let meter = stored_costs!(client.handle.stage()).start();
        measure(&mut client).await;
        sleep(millis(200)).await;
        // The epoch is read twice in a transaction, at three servers. Each range reads it every three epochs, too.
        let requests = ["SnapshotRead", "Lock", "PrepareTransaction", "Decide", "Finish", "ReadEpoch"];
        meter.check("each message is sent once", &requests);
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    let known = cluster.probe.ghost(Ghost::known_decisions).unwrap_or_default();
    stage.claim(known <= 2, "decisions are forgotten", || format!("{known} are known"));
    // It has the transactions of the client that have ended since its last one.
    sizes.check(&stage, "Decide", 100);

    idle(&cluster).await;
    follow(&cluster).await;
    rivals(&cluster).await;
    cluster.finish(Duration::from_secs(20)).await;
}

/// Checks idle traffic over 5 s (45 epochs): three writes per epoch, lease renewals every third, heartbeats.
async fn idle(cluster: &Cluster) {
    let costs = stored_costs!(&cluster.stage).disks(&cluster.epochs);
    sleep(Duration::from_secs(5)).await;
    let renewals = || cluster.probe.ghost(Ghost::counts).unwrap_or_default().renewals;
    let before = renewals();
    let meter = costs.start();
    idle_traffic(&cluster.stage, Duration::ZERO, Duration::from_secs(5)).await;
    let claim = "servers without work only keep their leases";
    meter.check(claim, &["Advance", "ReadEpoch", "writes", "messages"]);
    costs.check(claim, "renewals", renewals() - before);
}

/// The key to which a transaction appends depends on what it has read. Its dry run finds it, so that all locks are taken at once.
async fn follow(cluster: &Cluster) {
    cluster.client_named("follower", |mut client| async move {
        let world = client.handle.world();
        let sent = || world.counters().kinds.get("Lock").map_or(0, |tally| tally.messages);
        // No other client appends these numbers.
        for number in 700_000..700_008 {
            // The dry run reads what was committed in earlier epochs.
            sleep(millis(250)).await;
            let before = sent();
            let program = async |transaction: &mut Transaction<'_>| {
                let length = transaction.read("a").await?.len();
                transaction.append(["b", "c"][length % 2], number).await?;
                transaction.append("a", number).await
            };
            let result = client.client.execute(program).await;
            let locks = sent() - before;
            // At first the client learns which servers lead.
            let is_right = matches!(result, Ok(Some(()))) && (number < 700_003 || locks == 1);
            client.handle.stage().claim(is_right, "a transaction takes its locks at once", || {
                format!("transaction {number} took {locks} messages, and returned {result:?}")
            });
        }
    });
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
}

/// Two clients append to the same key: each waits only as long as the other has its locks.
async fn rivals(cluster: &Cluster) {
    let total = Rc::new(Cell::new(Duration::ZERO));
    for name in ["left", "right"] {
        let total = total.clone();
        cluster.client_named(name, move |mut client| async move {
            let world = client.handle.world();
            for number in 0..15 {
                let begun = world.now();
                client.transact(&[client.append("a")]).await;
                // At first the client learns which servers lead.
                let took = if number < 5 { Duration::ZERO } else { world.now() - begun };
                total.set(total.get() + took);
            }
        });
    }
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
    stored_costs!(&cluster.stage).check_time("transactions wait only for each other", total.get() / 20);
}

/// Checks the time of transactions in one range and in two, and of a read. A message takes 5 ms.
async fn measure(client: &mut Client) {
    for _ in 0..COUNT {
        // The epoch, the read and the lock, and then each of prepare and decide with its replication.
        let one = [client.append("a")];
        timed(client, &one, "one range").await;
        // One more key to read in the dry run, and another range to lock.
        let two = [Op::Read { key: "a".to_owned() }, client.append("e")];
        timed(client, &two, "two ranges").await;
        // The next epoch begins within 100 ms.
        let reads = [Op::Read { key: "a".to_owned() }, Op::Read { key: "e".to_owned() }];
        timed(client, &reads, "only reads").await;
    }
}

/// Checks that a transaction commits, and its time.
async fn timed(client: &mut Client, ops: &[Op], setup: &str) {
    sleep(millis(100)).await;
    let meter = stored_costs!(client.handle.stage()).setup(setup).start();
    let ending = client.transact(ops).await;
    let claim = "a transaction takes its round trips";
    let is_committed = matches!(ending, Some(Ending::Committed { .. }));
    client.handle.stage().claim(is_committed, claim, || format!("{ops:?} ended with {ending:?}"));
    meter.check(claim, &["ms"]);
}

async fn outage(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::new(1));
    cluster.client_named("client", |client| async move { client.compete(&KEYS[..3], 60).await });
    sleep(millis(1000 + stage.world().stream("plan").below(500))).await;
    stored_costs!(&stage).outage(&cluster.servers(), Duration::from_secs(15)).await;
    cluster.finish(Duration::from_secs(15)).await;
}
