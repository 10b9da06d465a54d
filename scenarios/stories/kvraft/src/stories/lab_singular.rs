//! The tests of 6.5840's replicated store other than the generic one, both with the clients of 2024, which
//! put and append, and with those of 2025, which put at versions.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::weather::Profile::{LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::protocol::PutError;
use stormglass_sim::NodeId;
use stormglass_sim::time::{Instant, sleep, timeout};
use stormglass_stories_raft::millis;

use super::cluster::{Client, Cluster};
use super::lab::{CALM, cluster, short_log};

pub(super) fn stories() -> Vec<Story> {
    let fast = "An operation takes at most a third of the heartbeat interval";
    let short = "The sizes of log and snapshot depend on the data, not on the number of operations";
    let minority = "Operations complete with a majority of servers, and only then";
    let laggard = "A server that was cut off catches up by a snapshot";
    let both = |classic, versioned, claim, tell: fn(Stage, bool) -> Tale| {
        [(classic, false), (versioned, true)]
            .map(|(name, versioned)| Story::new(name, claim, move |stage| tell(stage, versioned)))
    };
    let mut stories = vec![Story::new(
        "kvraft/lab_unreliable_one_key",
        "Fifty appends to one key appear once each, in their clients' order",
        one_key,
    )];
    stories.extend(both("kvraft/lab_speed", "kvraft/lab_versioned_speed", fast, |stage, versioned| {
        told(speed(stage, versioned, false))
    }));
    stories.extend(
        both("kvraft/lab_snapshot_speed", "kvraft/lab_versioned_snapshot_speed", fast, |stage, versioned| {
            told(speed(stage, versioned, true))
        })
        .map(|story| story.sometimes("a log was compacted")),
    );
    stories.extend(both(
        "kvraft/lab_one_partition",
        "kvraft/lab_versioned_one_partition",
        minority,
        |stage, versioned| told(one_partition(stage, versioned)),
    ));
    stories.extend(
        both("kvraft/lab_snapshot_rpc", "kvraft/lab_versioned_snapshot_rpc", laggard, |stage, versioned| {
            told(snapshot_rpc(stage, versioned))
        })
        .map(|story| story.sometimes("a log was compacted").sometimes("a snapshot was installed")),
    );
    stories.extend(
        both("kvraft/lab_snapshot_size", "kvraft/lab_versioned_snapshot_size", short, |stage, versioned| {
            told(snapshot_size(stage, versioned))
        })
        .map(|story| story.sometimes("a log was compacted")),
    );
    stories
}

type Tale = LocalBoxFuture<'static, ()>;

/// Gives all test functions the same type.
fn told(tale: impl Future<Output = ()> + 'static) -> Tale {
    Box::pin(tale)
}

/// The labs' `PutAtLeastOnce`, or a put. No other client writes the key, so that it has this value
/// afterwards.
async fn set(client: &mut Client, versioned: bool, key: &str, value: &str) {
    if !versioned {
        _ = client.put(key, value).await;
        return;
    }
    loop {
        let version = client.get(key).await.map_or(0, |found| found.version);
        if let Ok(()) | Err(PutError::Maybe) = client.put_at(key, value, version).await {
            return;
        }
    }
}

/// Checks that the key has this value.
async fn check(stage: &Stage, client: &mut Client, key: &str, value: &str) {
    let found = client.get(key).await.map(|found| found.value);
    stage.claim(found.as_deref() == Some(value), "a get returns the value of the last put", || {
        format!("{key} was set to {value:?}, but a get returned {found:?}")
    });
}

/// `TestUnreliableOneKey4A`.
async fn one_key(stage: Stage) {
    const APPENDS: usize = 10;
    let cluster = cluster(&stage, 3, false);
    for _ in 0..5 {
        cluster.client(ReadPath::Log, |mut client| async move {
            for _ in client.steps(0..APPENDS) {
                let value = client.fresh();
                _ = client.append("k", &value).await;
            }
        });
    }
    cluster.network(LabUnreliable);
    cluster.finish(CALM).await;
    let asked = stage.clone();
    cluster.client(ReadPath::Log, move |mut client| async move {
        let value = client.get("k").await.map_or_else(String::new, |found| found.value);
        for client in 0..5 {
            let elements = (1..=APPENDS).map(|n| format!("c{client}.{n},"));
            let places: Vec<Option<usize>> = elements
                .map(|element| value.find(&element).filter(|at| value.rfind(&element) == Some(*at)))
                .collect();
            let right = places.is_sorted() && places.iter().all(Option::is_some);
            asked.claim(right, "each append appears once, in its client's order", || {
                format!("the appends of client {client} are at {places:?} in {value:?}")
            });
        }
    });
    cluster.finish(CALM).await;
}

/// `TestSpeed4A`, `4B` and `4C`, with 150 operations instead of 1000.
async fn speed(stage: Stage, versioned: bool, snapshots: bool) {
    const OPERATIONS: u32 = 150;
    let cluster = cluster(&stage, 3, snapshots);
    let asked = stage.clone();
    cluster.client(ReadPath::Log, move |mut client| async move {
        client.get("x").await;
        let (start, mut expected) = (Instant::now(), String::new());
        for n in 0..OPERATIONS {
            let value = client.fresh();
            if versioned {
                let put = client.put_at("x", &value, u64::from(n)).await;
                asked.claim(put.is_ok(), "a put at the current version succeeds", || format!("{put:?}"));
                expected = value;
            } else {
                _ = client.append("x", &value).await;
                expected.push_str(&value);
            }
        }
        let (took, most) = (start.elapsed(), Duration::from_millis(100) / 3 * OPERATIONS);
        asked.claim(took <= most, "an operation takes at most a third of the heartbeat interval", || {
            format!("{OPERATIONS} operations took {took:?}; {most:?} are allowed")
        });
        check(&asked, &mut client, "x", &expected).await;
    });
    cluster.network(LabReliable);
    cluster.finish(CALM).await;
    short_log(&cluster, snapshots);
}

/// Connects the client to these servers only.
fn reach(cluster: &Cluster, client: NodeId, servers: &[usize]) {
    for at in cluster.all() {
        if servers.contains(&at) {
            cluster.world.heal_between(client, cluster.node(at));
        } else {
            cluster.world.partition(&[client], &[cluster.node(at)]);
        }
    }
}

/// Flags and counts by which the clients of `one_partition` wait for each other.
#[derive(Default)]
struct Turns {
    split: Cell<bool>,
    /// Whether there is a client on the majority's side.
    majority: Cell<bool>,
    /// Whether the majority has read and written.
    written: Cell<bool>,
    /// Whether only the final reads remain.
    over: Cell<bool>,
    /// The number of operations that have begun in the minority.
    begun: Cell<usize>,
    /// The number of them that have ended.
    done: Cell<usize>,
}

impl Turns {
    async fn wait(&self, flag: impl Fn(&Turns) -> &Cell<bool>) {
        while !flag(self).get() {
            sleep(millis(5)).await;
        }
    }
}

/// `TestOnePartition4A` and `4B`, the second on an unreliable network since 2025. The labs' check of the
/// minority's Get cannot fail; this one can. Minority and majority write different keys here, so that both
/// can be read at the end.
async fn one_partition(stage: Stage, versioned: bool) {
    let cluster = cluster(&stage, 5, false);
    let turns: Rc<Turns> = Rc::default();
    // Here a lost message costs a timeout, while the labs report the loss at once. Short timeouts make up for
    // that.
    let backoff = Backoff { first: millis(20), most: millis(100) };
    let retry = Retry { reply: millis(150), backoff, patience: None };
    let (asked, turn) = (stage.clone(), turns.clone());
    cluster.client_with(ReadPath::Log, retry, move |mut client| async move {
        turn.majority.set(true);
        set(&mut client, versioned, "1", "13").await;
        turn.wait(|turns| &turns.split).await;
        check(&asked, &mut client, "1", "13").await;
        set(&mut client, versioned, "1", "14").await;
        check(&asked, &mut client, "1", "14").await;
        turn.written.set(true);
        turn.wait(|turns| &turns.over).await;
        check(&asked, &mut client, "1", "14").await;
        if turn.begun.get() == 2 {
            check(&asked, &mut client, "2", "15").await;
        }
    });
    for n in 0..2 {
        let turn = turns.clone();
        cluster.client_with(ReadPath::Log, retry, move |mut client| async move {
            turn.wait(|turns| &turns.split).await;
            turn.begun.set(turn.begun.get() + 1);
            match (n, versioned) {
                (0, false) => _ = client.put("2", "15").await,
                (0, true) => _ = client.put_at("2", "15", 0).await,
                _ => _ = client.get("1").await,
            }
            turn.done.set(turn.done.get() + 1);
        });
    }
    cluster.network(if versioned { LabUnreliable } else { LabReliable });
    sleep(millis(1500)).await;
    let leader = cluster.elected(&cluster.all(), CALM).await;
    let minority = [leader, (leader + 1) % 5];
    let majority: Vec<usize> = cluster.all().into_iter().filter(|at| !minority.contains(at)).collect();
    cluster.split(&[&minority, &majority]);
    let clients = cluster.clients.nodes();
    for (n, &client) in clients.iter().enumerate() {
        reach(&cluster, client, if n == 0 { &majority } else { &minority });
    }
    turns.split.set(true);
    sleep(millis(1000)).await;
    stage.claim(turns.done.get() == 0, "no operation completes in a minority", || {
        format!("{} operations have completed", turns.done.get())
    });
    let written = timeout(CALM, turns.wait(|turns| &turns.written)).await.is_ok();
    stage.claim(written || !turns.majority.get(), "operations complete in a majority", || {
        format!("the client has not finished after {CALM:?}")
    });
    cluster.world.heal();
    sleep(millis(1000)).await;
    let left = || turns.begun.get() - turns.done.get();
    let healed = Instant::now();
    while left() > 0 && healed.elapsed() < Duration::from_secs(3) {
        sleep(millis(5)).await;
    }
    stage.claim(left() == 0, "operations complete soon after the partition has healed", || {
        format!("{} operations have not completed after 4 s", left())
    });
    turns.over.set(true);
    cluster.finish(CALM).await;
}

/// `TestSnapshotRPC4B` and `4C`.
async fn snapshot_rpc(stage: Stage, versioned: bool) {
    let cluster = cluster(&stage, 3, true);
    let (asked, in_client) = (stage.clone(), cluster.clone());
    cluster.client(ReadPath::Log, move |mut client| async move {
        let node = in_client.clients.nodes()[0];
        set(&mut client, versioned, "a", "A").await;
        in_client.split(&[&[0, 1], &[2]]);
        reach(&in_client, node, &[0, 1]);
        for n in 0..50 {
            let text = format!("{n}: padding, so that a snapshot is due");
            set(&mut client, versioned, &n.to_string(), &text).await;
        }
        sleep(millis(1000)).await;
        set(&mut client, versioned, "b", "B").await;
        short_log(&in_client, true);
        // One of these two was cut off. Without it there is no majority.
        in_client.split(&[&[0, 2], &[1]]);
        reach(&in_client, node, &[0, 2]);
        for (key, value) in [("c", "C"), ("d", "D")] {
            set(&mut client, versioned, key, value).await;
        }
        for (key, value) in [
            ("a", "A"),
            ("b", "B"),
            ("1", "1: padding, so that a snapshot is due"),
            ("49", "49: padding, so that a snapshot is due"),
        ] {
            check(&asked, &mut client, key, value).await;
        }
        in_client.world.heal();
        set(&mut client, versioned, "e", "E").await;
        for (key, value) in [("c", "C"), ("e", "E"), ("1", "1: padding, so that a snapshot is due")] {
            check(&asked, &mut client, key, value).await;
        }
    });
    cluster.network(LabReliable);
    cluster.finish(CALM).await;
    short_log(&cluster, true);
}

/// `TestSnapshotSize4B` and `4C`, with 100 rounds.
async fn snapshot_size(stage: Stage, versioned: bool) {
    const MOST: usize = 500;
    let cluster = cluster(&stage, 3, true);
    let asked = stage.clone();
    cluster.client(ReadPath::Log, move |mut client| async move {
        for _ in 0..100 {
            for value in ["0", "1"] {
                set(&mut client, versioned, "x", value).await;
                check(&asked, &mut client, "x", value).await;
            }
        }
    });
    cluster.network(LabReliable);
    cluster.finish(CALM).await;
    short_log(&cluster, true);
    let largest = cluster.probe.ghost(|ghost| ghost.counts().largest_snapshot).unwrap_or_default();
    stage.claim((1..=MOST).contains(&largest), "the size of a snapshot depends on its data only", || {
        format!("the largest has {largest} bytes; {MOST} are allowed")
    });
}
