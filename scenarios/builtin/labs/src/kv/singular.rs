//! The tests of 6.5840's replicated store other than the generic one, both with the clients of 2024, which
//! put and append, and with those of 2025, which put at versions.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile::{LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::{Instant, sleep, timeout};

use super::cluster::CALM;
use super::{Implementation, Suite};
use crate::millis;

const INSTALLED: &str = "a snapshot was installed";

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
    let fast = "An operation takes at most a third of the heartbeat interval";
    let short = "The sizes of log and snapshot depend on the data, not on the number of operations";
    let minority = "Operations complete with a majority of servers, and only then";
    let laggard = "A server that was cut off catches up by a snapshot";
    let compacted = "a log was compacted";
    let speed = |snapshots| move |stage, service| speed(stage, service, snapshots);
    let claim = "Fifty appends to one key appear once each, in their clients' order";
    let appends =
        (!suite.implementation.versioned).then(|| suite.story("unreliable_one_key", claim, one_key));
    let stories = [
        suite.story(&suite.name("speed"), fast, speed(false)),
        suite.story(&suite.name("snapshot_speed"), fast, speed(true)).sometimes(compacted),
        suite.story(&suite.name("one_partition"), minority, one_partition),
        suite
            .story(&suite.name("snapshot_rpc"), laggard, snapshot_rpc)
            .sometimes(compacted)
            .sometimes(INSTALLED),
        suite.story(&suite.name("snapshot_size"), short, snapshot_size).sometimes(compacted),
    ];
    appends.into_iter().chain(stories).collect()
}

/// `TestUnreliableOneKey4A`.
async fn one_key(stage: Stage, service: Implementation) {
    const APPENDS: usize = 10;
    let cluster = service.cluster(&stage, 3, false);
    for _ in 0..5 {
        cluster.client(async move |mut client| {
            for _ in client.steps(0..APPENDS) {
                let value = client.fresh();
                client.append("k", &value).await;
            }
        });
    }
    cluster.network(LabUnreliable);
    cluster.finish().await;
    cluster.client(async move |mut client| {
        let value = client.get("k").await.value;
        for writer in 0..5 {
            let elements = (1..=APPENDS).map(|n| format!("c{writer}.{n},"));
            let places: Vec<Option<usize>> = elements
                .map(|element| value.find(&element).filter(|at| value.rfind(&element) == Some(*at)))
                .collect();
            let right = places.is_sorted() && places.iter().all(Option::is_some);
            client.stage.claim(right, "each append appears once, in its client's order", || {
                format!("the appends of client {writer} are at {places:?} in {value:?}")
            });
        }
    });
    cluster.finish().await;
}

/// `TestSpeed4A`, `4B` and `4C`, with 150 operations instead of 1000.
async fn speed(stage: Stage, service: Implementation, snapshots: bool) {
    const OPERATIONS: u32 = 150;
    let cluster = service.cluster(&stage, 3, snapshots);
    cluster.client(async move |mut client| {
        client.get("x").await;
        let (start, mut expected) = (Instant::now(), String::new());
        for n in 0..OPERATIONS {
            let value = client.fresh();
            if service.versioned {
                let put = client.put_at("x", &value, u64::from(n)).await;
                client
                    .stage
                    .claim(put.is_ok(), "a put at the current version succeeds", || format!("{put:?}"));
                expected = value;
            } else {
                client.append("x", &value).await;
                expected.push_str(&value);
            }
        }
        let (took, most) = (start.elapsed(), Duration::from_millis(100) / 3 * OPERATIONS);
        client.stage.claim(
            took <= most,
            "an operation takes at most a third of the heartbeat interval",
            || format!("{OPERATIONS} operations took {took:?}; {most:?} are allowed"),
        );
        client.check("x", &expected).await;
    });
    cluster.network(LabReliable);
    cluster.finish().await;
    cluster.short_log();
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
async fn one_partition(stage: Stage, service: Implementation) {
    let mut cluster = service.cluster(&stage, 5, false);
    // Here a lost message costs a timeout, while the labs report the loss at once. Short timeouts make up for that.
    cluster.reply_timeout = Some(millis(150));
    let turns: Rc<Turns> = Rc::default();
    let turn = turns.clone();
    let first = cluster.client(async move |mut client| {
        turn.majority.set(true);
        client.set("1", "13").await;
        turn.wait(|turns| &turns.split).await;
        client.check("1", "13").await;
        client.set("1", "14").await;
        client.check("1", "14").await;
        turn.written.set(true);
        turn.wait(|turns| &turns.over).await;
        client.check("1", "14").await;
        if turn.begun.get() == 2 {
            client.check("2", "15").await;
        }
    });
    for n in 0..2 {
        let turn = turns.clone();
        cluster.client(async move |mut client| {
            turn.wait(|turns| &turns.split).await;
            turn.begun.set(turn.begun.get() + 1);
            match (n, service.versioned) {
                (0, false) => client.put("2", "15").await,
                (0, true) => _ = client.put_at("2", "15", 0).await,
                _ => _ = client.get("1").await,
            }
            turn.done.set(turn.done.get() + 1);
        });
    }
    cluster.network(if service.versioned { LabUnreliable } else { LabReliable });
    sleep(millis(1500)).await;
    let leader = cluster.leader().await;
    let minority = [leader, (leader + 1) % 5];
    let majority: Vec<usize> = cluster.all().into_iter().filter(|at| !minority.contains(at)).collect();
    cluster.split(&[&minority, &majority]);
    for &client in cluster.clients.borrow().iter() {
        cluster.reach(client, if Some(client) == first { &majority } else { &minority });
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
    cluster.finish().await;
}

/// `TestSnapshotRPC4B` and `4C`.
async fn snapshot_rpc(stage: Stage, service: Implementation) {
    let cluster = service.cluster(&stage, 3, true);
    let in_client = cluster.clone();
    cluster.client(async move |mut client| {
        let node = in_client.clients.borrow()[0];
        client.set("a", "A").await;
        in_client.split(&[&[0, 1], &[2]]);
        in_client.reach(node, &[0, 1]);
        for n in 0..50 {
            let text = format!("{n}: padding, so that a snapshot is due");
            client.set(&n.to_string(), &text).await;
        }
        sleep(millis(1000)).await;
        client.set("b", "B").await;
        in_client.short_log();
        if in_client.statuses()[0].snapshot_bytes > 0 {
            in_client.infer(INSTALLED);
        }
        // One of these two was cut off. Without it there is no majority.
        in_client.split(&[&[0, 2], &[1]]);
        in_client.reach(node, &[0, 2]);
        for (key, value) in [("c", "C"), ("d", "D")] {
            client.set(key, value).await;
        }
        for (key, value) in [
            ("a", "A"),
            ("b", "B"),
            ("1", "1: padding, so that a snapshot is due"),
            ("49", "49: padding, so that a snapshot is due"),
        ] {
            client.check(key, value).await;
        }
        in_client.world.heal();
        client.set("e", "E").await;
        for (key, value) in [("c", "C"), ("e", "E"), ("1", "1: padding, so that a snapshot is due")] {
            client.check(key, value).await;
        }
    });
    cluster.network(LabReliable);
    cluster.finish().await;
    cluster.short_log();
}

/// `TestSnapshotSize4B` and `4C`, with 100 rounds.
async fn snapshot_size(stage: Stage, service: Implementation) {
    const MOST: u64 = 500;
    let cluster = service.cluster(&stage, 3, true);
    cluster.client(async move |mut client| {
        for _ in 0..100 {
            for value in ["0", "1"] {
                client.set("x", value).await;
                client.check("x", value).await;
            }
        }
    });
    cluster.network(LabReliable);
    cluster.finish().await;
    cluster.short_log();
    let largest = cluster.statuses().iter().map(|status| status.snapshot_bytes).max().unwrap_or(0);
    stage.claim((1..=MOST).contains(&largest), "the size of a snapshot depends on its data only", || {
        format!("the largest has {largest} bytes; {MOST} are allowed")
    });
}
