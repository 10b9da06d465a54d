//! Two clients append to the same two keys, one in each group. Leases and the age at which transactions are aborted are so long that
//! a lock which is kept, or a task that is not woken, costs seconds.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_spanner::message::{Abort, Ending, Op, Read, Tid};
use stormglass_spanner::protocol::group_of;
use stormglass_spanner::spec::Ghost;
use stormglass_spanner::truetime::TrueTime;

use super::cluster::{Client, Cluster, Plan, millis};
use super::costs::{read_past, sent};

pub(super) fn story() -> Story {
    Story::new(
        "spanner/contended_costs",
        "Transactions that contend for the same keys wait only for each other, and each message is sent once",
        run,
    )
    .requires_fair_schedule()
}

/// The number of transactions of each client.
const COUNT: u64 = 20;

/// What the clients have done.
#[derive(Default)]
struct Progress {
    /// The number of clients that know all leaders.
    ready: Cell<u64>,
    begins: Cell<bool>,
    longest: Cell<Duration>,
}

async fn run(stage: Stage) {
    let world = stage.world();
    let plan = Plan::new(2, 3, millis(1), Duration::from_secs(8));
    let cluster = Cluster::new(&stage, Plan { max_age: Duration::from_secs(30), ..plan });
    world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.servers().iter().for_each(|node| world.skew(*node, ClockFault::Offset(0)));
    let progress = Rc::new(Progress::default());
    for name in ["first", "second"] {
        let progress = progress.clone();
        let client = cluster.client_named(name, move |client| compete(client, progress));
        world.skew(client, ClockFault::Offset(0));
    }
    let is_ready = || progress.ready.get() == 2;
    stage.converges(Duration::from_secs(20), "both clients are served", is_ready, String::new).await;
    sleep(millis(500)).await;
    let before = sent(&world);
    progress.begins.set(true);
    stage.clients_finish(Duration::from_secs(60)).await;
    // A participant may vote later than a client hears that its transaction is aborted.
    sleep(millis(500)).await;
    let after = sent(&world);
    let [_, commits, prepares, votes, _, aborts] = [0, 1, 2, 3, 4, 5].map(|kind| after[kind] - before[kind]);
    let is_right = [commits, prepares, votes] == [2 * COUNT; 3] && aborts <= 6 * COUNT;
    stage.claim(is_right, "each message is sent once", || {
        format!(
            "{commits} Commit, {prepares} Prepare, {votes} Prepared and {aborts} Abort for {} transactions",
            2 * COUNT
        )
    });
    let longest = progress.longest.get();
    stage.claim(longest <= millis(400), "transactions wait only for each other", || {
        format!("one took {longest:?}")
    });
    let longest = Rc::new(Cell::new(Duration::ZERO));
    for name in ["first reader", "second reader"] {
        let longest = longest.clone();
        cluster.client_named(name, move |client| read_and_append(client, longest));
    }
    stage.clients_finish(Duration::from_secs(60)).await;
    stage.claim(
        longest.get() <= millis(600),
        "those that are aborted release the locks of their reads",
        || format!("a transaction took {:?}", longest.get()),
    );
    release(&cluster).await;
    mix(&cluster).await;
    repeat(&cluster).await;
    cluster.finish(Duration::from_secs(20)).await;
}

/// A transaction waits for the lock of an older one, which is aborted.
async fn release(cluster: &Cluster) {
    let (stage, world) = (&cluster.stage, cluster.stage.world());
    let key = super::KEYS.iter().find(|key| group_of(key, 2) == 0).map_or("", |key| *key);
    let leader = format!("{}:7000", world.name(cluster.leader(0)));
    cluster.client_named("holder", move |_| async move {
        let now = TrueTime { uncertainty: Duration::ZERO }.now().latest;
        let tid = Tid { begun: now - 1_000_000_000, client: 1, number: 1 };
        let read = Read { tid, term: None, key: key.to_owned() };
        // If the leader has just failed, nothing waits.
        _ = rpc::call(leader.as_str(), &read, millis(100)).await;
        sleep(millis(500)).await;
        _ = rpc::call(leader.as_str(), &Abort { tid }, millis(100)).await;
    });
    let waited = Rc::new(Cell::new(Duration::ZERO));
    let took = waited.clone();
    cluster.client_named("waiter", move |mut client| async move {
        sleep(millis(100)).await;
        let (world, append) = (client.handle.world(), client.append(key));
        let begun = world.now();
        client.transact(&[append]).await;
        took.set(world.now() - begun);
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    let waited = waited.get();
    stage.claim(
        (millis(300)..=millis(700)).contains(&waited),
        "a lock is free when its holder is aborted",
        || format!("a transaction took {waited:?}, and the lock was free after some 400 ms"),
    );
}

/// Transactions of all kinds. If one kept a lock, or was not told that another one has ended, it would take 30 s. Later the leaders
/// know none that may still commit.
async fn mix(cluster: &Cluster) {
    for name in ["third", "fourth", "fifth", "sixth"] {
        cluster.client_named(name, |client| client.compete(&super::KEYS, 15));
    }
    cluster.stage.clients_finish(Duration::from_secs(15)).await;
    // Leaders report their work when they extend their leases.
    sleep(Duration::from_secs(5)).await;
    let (_, open) = cluster.ghost(Ghost::work);
    cluster.stage.claim(open == 0, "no transaction keeps its locks", || format!("{open} do"));
    cluster.client_named("seventh", |mut client| async move {
        for _ in 0..2 {
            client.transact(&[client.append("a")]).await;
            sleep(millis(300)).await;
        }
        // The last commit has a later timestamp than this, so all servers know that no earlier one follows.
        read_past(&mut client, millis(450)).await;
    });
    cluster.stage.clients_finish(Duration::from_secs(10)).await;
}

/// A long transaction reads a key to which others append all the time, each after a while. One of them is always older, until the long
/// one has been repeated: then it has the age of its first attempt. The others keep theirs, too, so that takes a few attempts.
async fn repeat(cluster: &Cluster) {
    let [hot, cold] = both();
    let is_over = Rc::new(Cell::new(false));
    for name in ["rival 1", "rival 2", "rival 3"] {
        let over = is_over.clone();
        cluster.client_named(name, move |mut client| async move {
            while !over.get() {
                let reads = (0..8).map(|number| Op::Read { key: format!("{name} {number}") });
                let ops: Vec<Op> = reads.chain([client.append(hot)]).collect();
                client.transact(&ops).await;
            }
        });
    }
    cluster.client_named("long", move |mut client| async move {
        sleep(millis(500)).await;
        let (mut aborted, hot) = (0, Op::Read { key: hot.to_owned() });
        loop {
            let reads = (0..20).map(|number| Op::Read { key: format!("long {number}") });
            let ops: Vec<Op> = [hot.clone()].into_iter().chain(reads).chain([client.append(cold)]).collect();
            if let Some(Ending::Committed { .. }) = client.transact(&ops).await {
                break;
            }
            aborted += 1;
        }
        is_over.set(true);
        client.handle.stage().claim(
            aborted <= 10,
            "a transaction that is repeated becomes the oldest",
            || format!("it was aborted {aborted} times"),
        );
    });
    cluster.stage.clients_finish(Duration::from_secs(20)).await;
}

/// Returns a key of each group.
fn both() -> [&'static str; 2] {
    [0, 1].map(|group| super::KEYS.iter().find(|key| group_of(key, 2) == group).map_or("", |key| *key))
}

async fn read_and_append(mut client: Client, longest: Rc<Cell<Duration>>) {
    let world = client.handle.world();
    for _ in 0..COUNT {
        let begun = world.now();
        let reads = both().map(|key| Op::Read { key: key.to_owned() });
        let ops = [reads, both().map(|key| client.append(key))].concat();
        client.transact(&ops).await;
        longest.set(longest.get().max(world.now() - begun));
    }
}

async fn compete(mut client: Client, progress: Rc<Progress>) {
    let (keys, world) = (both(), client.handle.world());
    for _ in 0..25 {
        client.transact(&keys.map(|key| client.append(key))).await;
    }
    progress.ready.set(progress.ready.get() + 1);
    while !progress.begins.get() {
        sleep(millis(1)).await;
    }
    for _ in 0..COUNT {
        let begun = world.now();
        client.transact(&keys.map(|key| client.append(key))).await;
        progress.longest.set(progress.longest.get().max(world.now() - begun));
    }
}
