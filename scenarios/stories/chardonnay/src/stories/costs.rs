//! What transactions cost while nothing fails, and while no server runs. Repeated or delayed work makes no result wrong.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::transactions::{Ending, Op};
use stormglass_chardonnay::client::Transaction;
use stormglass_chardonnay::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_kit::{Sizes, check_outage, idle_traffic};
use stormglass_sim::NodeId;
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

/// The requests that are counted.
const REQUESTS: [&str; 6] = ["SnapshotRead", "Lock", "PrepareTransaction", "Decide", "Finish", "ReadEpoch"];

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
        let (world, stage) = (client.handle.world(), client.handle.stage().clone());
        let (begun, before) = (world.now(), sent(&world));
        measure(&mut client).await;
        sleep(millis(200)).await;
        let sent: Vec<u64> = sent(&world).iter().zip(before).map(|(after, before)| after - before).collect();
        // The epoch is read twice in a transaction, at three servers. Each range reads it every three epochs, too.
        let expected = [5, 3, 3, 2, 3].map(|each| each * COUNT);
        let epochs = 6 * 3 * COUNT;
        let renewals = 2 * 3 * (1 + (world.now() - begun).as_millis() as u64 / 300);
        let is_right = sent[..5] == expected && (epochs..=epochs + renewals).contains(&sent[5]);
        stage.claim(is_right, "each message is sent once", || {
            format!(
                "{REQUESTS:?}: {sent:?} were sent, not {expected:?}, {epochs} and at most {renewals} more"
            )
        });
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

/// What servers do without clients in 5 s, which are 45 epochs: each is stored three times, and every third one extends the leases of
/// both ranges. The rest are heartbeats of three logs.
async fn idle(cluster: &Cluster) {
    let world = cluster.stage.world();
    sleep(Duration::from_secs(5)).await;
    let seen = || {
        let kinds = world.counters().kinds;
        let sent = |kind| kinds.get(kind).map_or(0, |tally| tally.messages);
        let changes = |server: &NodeId| world.disk(*server, |disk| disk.revision());
        let renewals = cluster.probe.ghost(Ghost::counts).unwrap_or_default().renewals;
        [sent("Advance"), sent("ReadEpoch"), renewals, cluster.epochs.iter().map(changes).sum()]
    };
    let before = seen();
    let idle = idle_traffic(&cluster.stage, Duration::ZERO, Duration::from_secs(5)).await;
    let mut found = seen();
    found.iter_mut().zip(before).for_each(|(after, before)| *after -= before);
    let expected = [88..=92, 84..=96, 28..=32, 396..=414];
    let is_right = expected.iter().zip(found).all(|(expected, found)| expected.contains(&found));
    cluster.stage.claim(
        is_right && (980..=1060).contains(&idle.messages),
        "servers without work only keep their leases",
        || format!("{} messages in 5 s; epochs, readers, renewals, writes: {found:?}", idle.messages),
    );
}

/// The key to which a transaction appends depends on what it has read. Its dry run finds it, so that all locks are taken at once.
async fn follow(cluster: &Cluster) {
    cluster.client_named("follower", |mut client| async move {
        let world = client.handle.world();
        // No other client appends these numbers.
        for number in 700_000..700_008 {
            // The dry run reads what was committed in earlier epochs.
            sleep(millis(250)).await;
            let before = sent(&world)[1];
            let program = async |transaction: &mut Transaction<'_>| {
                let length = transaction.read("a").await?.len();
                transaction.append(["b", "c"][length % 2], number).await?;
                transaction.append("a", number).await
            };
            let result = client.client.execute(program).await;
            let locks = sent(&world)[1] - before;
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
    let mean = total.get() / 20;
    cluster.stage.claim(mean <= millis(230), "transactions wait only for each other", || {
        format!("{mean:?} on average")
    });
}

/// Checks the time of transactions in one range and in two, and of a read. A message takes 5 ms.
async fn measure(client: &mut Client) {
    for _ in 0..COUNT {
        // The epoch, the read and the lock, and then each of prepare and decide with its replication.
        let one = [client.append("a")];
        timed(client, &one, millis(70)..=millis(90)).await;
        // One more key to read in the dry run, and another range to lock.
        let two = [Op::Read { key: "a".to_owned() }, client.append("e")];
        timed(client, &two, millis(90)..=millis(110)).await;
        // The next epoch begins within 100 ms.
        let reads = [Op::Read { key: "a".to_owned() }, Op::Read { key: "e".to_owned() }];
        timed(client, &reads, millis(20)..=millis(135)).await;
    }
}

/// Checks that a transaction takes as long as expected.
async fn timed(client: &mut Client, ops: &[Op], expected: std::ops::RangeInclusive<Duration>) {
    sleep(millis(100)).await;
    let (world, begun) = (client.handle.world(), client.handle.world().now());
    let ending = client.transact(ops).await;
    let took = world.now() - begun;
    let is_right = matches!(ending, Some(Ending::Committed { .. })) && expected.contains(&took);
    client.handle.stage().claim(is_right, "a transaction takes its round trips", || {
        format!("{ops:?} took {took:?}, not {expected:?}: {ending:?}")
    });
}

/// Returns the number of messages of each kind so far.
fn sent(world: &stormglass_sim::World) -> [u64; 6] {
    let kinds = world.counters().kinds;
    REQUESTS.map(|kind| kinds.get(kind).map_or(0, |tally| tally.messages))
}

async fn outage(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan::new(1));
    cluster.client_named("client", |client| async move { client.compete(&KEYS[..3], 60).await });
    sleep(millis(1000 + stage.world().stream("plan").below(500))).await;
    check_outage(&stage, &cluster.servers(), 30..=450, Duration::from_secs(15)).await;
    cluster.finish(Duration::from_secs(15)).await;
}
