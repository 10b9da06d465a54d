//! What transactions cost while nothing fails, and while no server runs. Repeated or delayed work makes no result wrong.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_spanner::message::{Ending, Op};
use stormglass_spanner::protocol::group_of;
use stormglass_spanner::spec::Ghost;

use super::cluster::{Client, Cluster, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "spanner/costs",
            "A transaction takes its round trips or twice the uncertainty, and each message is sent once",
            costs,
        )
        .requires_fair_schedule(),
        Story::new(
            "spanner/outage",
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
    let uncertainty = [millis(1), millis(50)][world.stream("plan").below(2) as usize];
    let cluster = Cluster::new(&stage, Plan::new(2, 3, uncertainty, millis(2000)));
    world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.servers().iter().for_each(|node| world.skew(*node, ClockFault::Offset(0)));
    // Clients and servers learn which servers lead.
    let client = cluster.client_named("first", move |mut client| async move {
        for _ in 0..25 {
            client.transact(&[client.append("a"), client.append("b"), client.append("c")]).await;
        }
        let meter = stored_costs!(client.handle.stage()).start();
        measure(&mut client, 2 * uncertainty).await;
        let requests = ["Read", "Commit", "PrepareTransaction", "Prepared", "SnapshotRead", "Abort"];
        meter.check("each message is sent once", &requests);
        read_past(&mut client, Duration::from_secs(1)).await;
    });
    world.skew(client, ClockFault::Offset(0));
    stage.clients_finish(Duration::from_secs(60)).await;

    // Two groups of three: heartbeats every 100 ms, and a longer lease every 500 ms, each to two servers.
    let claim = "servers without work only extend leases";
    stored_costs!(&stage).idle(claim, Duration::from_secs(15), Duration::from_secs(5)).await;
    // Leaders go on to promise that later timestamps will be higher.
    cluster.client_named("reader", |mut client| async move {
        read_past(&mut client, Duration::from_secs(2)).await;
    });
    stage.clients_finish(Duration::from_secs(10)).await;
    let work = cluster.probe.ghost(Ghost::work).unwrap_or_default();
    stage.claim(work == (0, 0), "leaders forget transactions that have ended", || {
        format!("{work:?} are known")
    });
    let forgotten = cluster.probe.ghost(|ghost| ghost.counts().forgotten).unwrap_or_default();
    stage.claim((1..=8).contains(&forgotten), "old decisions are forgotten", || format!("{forgotten} times"));
    cluster.finish(Duration::from_secs(20)).await;
}

/// Reads a key as it was some time ago, at servers that are drawn.
pub(super) async fn read_past(client: &mut Client, ago: Duration) {
    let world = client.handle.world();
    let before = sent(&world)[4];
    for _ in 0..6 {
        // Without an answer more messages are sent.
        _ = client.client.read_past(&["a".to_owned()], ago).await;
    }
    let sent = sent(&world)[4] - before;
    client.handle.stage().claim(sent == 6, "any server can read the past", || {
        format!("{sent} messages for 6 reads of a snapshot from {ago:?} ago")
    });
}

/// Checks the time of transactions in one group and in two, with and without reads. A message takes 5 ms.
async fn measure(client: &mut Client, wait: Duration) {
    let keys = [0, 1].map(|group| {
        let key = super::KEYS.iter().find(|key| group_of(key, 2) == group);
        (*key.unwrap_or(&"")).to_owned()
    });
    let read = |group: usize| Op::Read { key: keys[group].clone() };
    for _ in 0..COUNT {
        let [first, second] = [client.append(&keys[0]), client.append(&keys[1])];
        // To the leader and back, and from there to the others and back: during that time the commit waits.
        timed(client, &[first], "one group", wait).await;
        // Both groups replicate one after the other. The commit request has arrived 15 ms before the last vote.
        let [first, other] = [client.append(&keys[0]), second];
        timed(client, &[first, other], "two groups", wait).await;
        let [first, other] = [client.append(&keys[0]), client.append(&keys[1])];
        timed(client, &[read(0), read(1), first, other], "two groups and reads", wait).await;
        timed(client, &[read(0)], "a read", Duration::ZERO).await;
    }
}

/// Checks the time of a transaction, which must commit and not end before its commit wait.
async fn timed(client: &mut Client, ops: &[Op], name: &str, wait: Duration) {
    sleep(millis(100)).await;
    let (world, begun) = (client.handle.world(), client.handle.world().now());
    let ending = client.transact(ops).await;
    let took = world.now() - begun;
    let claim = "a transaction takes its round trips";
    let is_right = matches!(ending, Some(Ending::Committed { .. })) && took >= wait;
    client.handle.stage().claim(is_right, claim, || format!("{ops:?} took {took:?}: {ending:?}"));
    let costs = stored_costs!(client.handle.stage()).setup(format_args!("{name}, commit wait {wait:?}"));
    costs.check_time(claim, took);
}

/// Returns the number of messages of each kind so far.
pub(super) fn sent(world: &stormglass_sim::World) -> [u64; 6] {
    let kinds = world.counters().kinds;
    ["Read", "Commit", "PrepareTransaction", "Prepared", "SnapshotRead", "Abort"]
        .map(|kind| kinds.get(kind).map_or(0, |tally| tally.messages))
}

async fn outage(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let plan = Plan::new(2, 1, millis(5), millis(1000));
    let cluster = Cluster::new(&stage, plan);
    cluster.client_named("client", |client| async move { client.compete(&super::KEYS[..3], 120).await });
    sleep(millis(1500 + draw.below(500))).await;
    cluster.servers().iter().for_each(|server| world.crash(*server));
    // A transaction may ask both groups at the same time.
    let requests = || {
        ["g0s1", "g1s1"].map(|server| {
            let link = ("client".to_owned(), server.to_owned());
            world.counters().links.get(&link).map_or(0, |tally| tally.messages)
        })
    };
    let before = requests();
    sleep(Duration::from_secs(20)).await;
    let now = requests();
    let most = (now[0] - before[0]).max(now[1] - before[1]);
    stored_costs!(&stage).check("a client repeats its request, but not too often", "requests", most);
    cluster.servers().iter().for_each(|server| world.restart(*server));
    cluster.finish(Duration::from_secs(15)).await;
}
