//! The generic test of 6.5840's replicated store in all its settings, once with the clients of 2024 (4A and
//! 4B, until 2023 3A and 3B), which append, and once with those of 2025 (4B and 4C), which compete for
//! versions.
//!
//! The tests of 2025 wait for their clients before they partition or crash anything. Here operations overlap
//! with faults in both designs, as they did in 2024, and the history includes the operations in progress.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile::{self, LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::protocol::PutError;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::{Plan, millis};

use super::cluster::{Client, Cluster};

/// The time in which clients must finish once there are no more faults.
pub(super) const CALM: Duration = Duration::from_secs(30);
/// The number of bytes of commands after which a snapshot is due, in settings with snapshots. The shortest
/// test writes several times as much.
const SNAPSHOT: u64 = 250;
/// The size of a log segment in bytes. The log is cut by whole segments.
const SEGMENT: u64 = 128;
/// The maximum size of the log in bytes, by the labs' factor.
const LOG: u64 = 8 * SNAPSHOT;

/// A setting of the generic test.
#[derive(Clone, Copy)]
struct Setting {
    clients: u64,
    servers: u64,
    network: Profile,
    crash: bool,
    partitions: bool,
    snapshots: bool,
    /// Whether clients draw their keys from a shared set. Otherwise each client of 2024 has its own key, and
    /// those of 2025 share one.
    random_keys: bool,
    versioned: bool,
}

impl Setting {
    /// Returns all keys that the clients write.
    fn keys(&self) -> Vec<String> {
        match (self.versioned, self.random_keys) {
            (true, true) => (0..10).map(|at| format!("k{at}")).collect(),
            (true, false) => vec!["k0".into()],
            (false, _) => (0..self.clients).map(|client| client.to_string()).collect(),
        }
    }

    const PLAIN: Setting = Setting {
        clients: 1,
        servers: 5,
        network: LabReliable,
        crash: false,
        partitions: false,
        snapshots: false,
        random_keys: false,
        versioned: false,
    };
}

/// The labs' table of settings: the number of clients and of servers, the network, and which of crashes,
/// partitions, snapshots and random keys there are.
macro_rules! settings {
    ($($name:literal: $clients:literal $servers:literal $network:ident $($flag:ident)*;)+) => {
        [$((
            concat!("kvraft/lab_", $name),
            concat!("kvraft/lab_versioned_", $name),
            Setting { clients: $clients, servers: $servers, network: $network, $($flag: true,)* ..Setting::PLAIN },
        )),+]
    };
}

pub(super) fn stories() -> Vec<Story> {
    let settings = settings! {
        "basic": 1 5 LabReliable;
        "concurrent": 5 5 LabReliable;
        "unreliable": 5 5 LabUnreliable;
        "many_partitions_one_client": 1 5 LabReliable partitions;
        "many_partitions_many_clients": 5 5 LabReliable partitions;
        "persist_one_client": 1 5 LabReliable crash;
        "persist_concurrent": 5 5 LabReliable crash;
        "persist_concurrent_unreliable": 5 5 LabUnreliable crash;
        "persist_partition": 5 5 LabReliable crash partitions;
        "persist_partition_unreliable": 5 5 LabUnreliable crash partitions;
        "persist_partition_unreliable_linearizable": 15 7 LabUnreliable crash partitions random_keys;
        "snapshot_recover": 1 5 LabReliable crash snapshots;
        "snapshot_recover_many_clients": 20 5 LabReliable crash snapshots;
        "snapshot_unreliable": 5 5 LabUnreliable snapshots;
        "snapshot_unreliable_recover": 5 5 LabUnreliable crash snapshots;
        "snapshot_unreliable_recover_partition": 5 5 LabUnreliable crash partitions snapshots;
        "snapshot_unreliable_recover_partition_linearizable":
            15 7 LabUnreliable crash partitions snapshots random_keys;
    };
    let mut stories = Vec::new();
    for versioned in [false, true] {
        for (classic, versions, setting) in settings {
            let setting = Setting { versioned, ..setting };
            let (name, claim) = if versioned {
                (
                    versions,
                    "A key's version counts the puts that returned Ok, and some of those that returned maybe",
                )
            } else {
                (classic, "Each append appears once, in its client's order, whatever fails")
            };
            let mut story = Story::new(name, claim, move |stage| generic(stage, setting));
            if setting.crash {
                story = story.sometimes("a server restarted");
            }
            if setting.snapshots {
                story = story.sometimes("a log was compacted");
            }
            if setting.snapshots && setting.crash {
                story = story.sometimes("a snapshot was restored");
            }
            stories.push(story);
        }
    }
    stories
}

/// Starts the labs' servers, with ten heartbeats per second.
pub(super) fn cluster(stage: &Stage, servers: u64, snapshots: bool) -> Cluster {
    let mut plan = Plan::of(stage, servers);
    plan.protocol.heartbeat = millis(100);
    plan.protocol.election = millis(300)..=millis(600);
    plan.segment = SEGMENT;
    plan.snapshots.bytes = snapshots.then_some(SNAPSHOT);
    Cluster::new(stage, plan, 1024)
}

/// Counts of versioned puts by their result.
#[derive(Default)]
struct Tally {
    ok: Cell<u64>,
    maybe: Cell<u64>,
}

async fn generic(stage: Stage, setting: Setting) {
    let cluster = cluster(&stage, setting.servers, setting.snapshots);
    let (over, tally) = (Rc::new(Cell::new(false)), Rc::new(Tally::default()));
    for n in 0..setting.clients {
        let (over, tally, told) = (over.clone(), tally.clone(), stage.clone());
        cluster.client(ReadPath::Log, move |client| async move {
            if setting.versioned {
                race(client, setting, &over, &tally).await;
            } else {
                append(&told, client, setting, n, &over).await;
            }
        });
    }
    cluster.network(setting.network);
    for round in 0..2 {
        storm(&cluster, setting, round).await;
    }
    over.set(true);
    cluster.finish(CALM).await;
    if setting.snapshots {
        outweigh(&cluster, setting.versioned, &tally).await;
    }
    short_log(&cluster, setting.snapshots);
    let keys = setting.keys();
    cluster.client(ReadPath::Log, move |mut client| async move {
        for key in client.steps(keys) {
            client.get(&key).await;
        }
    });
    cluster.finish(CALM).await;
    if setting.versioned && !setting.random_keys {
        let version = cluster.probe.ghost(|ghost| ghost.counts().effective).unwrap_or_default();
        let (ok, maybe) = (tally.ok.get(), tally.maybe.get());
        let calm = setting.network == LabReliable && !setting.crash && !setting.partitions;
        let holds = (ok..=ok + maybe).contains(&version) && (!calm || version == ok);
        stage.claim(
            holds,
            "the version counts the puts that returned Ok, and some that returned maybe",
            || format!("{ok} puts returned Ok and {maybe} maybe, but the version is {version}"),
        );
    }
}

/// Writes more bytes than the log may have. If the log is short afterwards, snapshots have replaced its beginning.
async fn outweigh(cluster: &Cluster, versioned: bool, tally: &Rc<Tally>) {
    let tally = tally.clone();
    cluster.client(ReadPath::Log, move |mut client| async move {
        let mut version = 0;
        for _ in client.steps(0..LOG / SNAPSHOT) {
            let value = client.fresh() + &"x".repeat(SNAPSHOT as usize);
            if !versioned {
                _ = client.put("weight", &value).await;
                continue;
            }
            match client.put_at("weight", &value, version).await {
                Ok(()) => tally.ok.set(tally.ok.get() + 1),
                Err(PutError::Maybe) => tally.maybe.set(tally.maybe.get() + 1),
                Err(_) => {}
            }
            version = client.get("weight").await.map_or(0, |found| found.version);
        }
    });
    cluster.finish(CALM).await;
}

/// Runs one round of faults: a few random partitions into two sides, then a crash and restart of all servers.
/// The clients continue meanwhile.
async fn storm(cluster: &Cluster, setting: Setting, round: u64) {
    let stream = cluster.world.stream("storm");
    if !setting.partitions {
        sleep(millis(600)).await;
    }
    if setting.snapshots {
        // Even a single client must write enough for several snapshots.
        sleep(millis(600)).await;
    }
    for step in 0..if setting.partitions { 2 } else { 0 } {
        if cluster.stage.step_enabled(&format!("partition {round}.{step}")) {
            let (one, other): (Vec<usize>, Vec<usize>) =
                cluster.all().into_iter().partition(|_| stream.below(2) == 0);
            cluster.split(&[&one, &other]);
        }
        sleep(millis(600 + stream.below(200))).await;
    }
    cluster.world.heal();
    if setting.crash && cluster.stage.step_enabled(&format!("crash {round}")) {
        for at in cluster.all() {
            cluster.crash(at);
        }
        sleep(millis(300)).await;
        cluster.restart_all();
    }
    sleep(millis(300)).await;
}

/// Pauses in proportion to the number of clients, so that the total number of operations does not depend on
/// it.
async fn pause(setting: Setting) {
    sleep(millis(1 + below(16 * setting.clients))).await;
}

/// Runs a client of 2024: it appends to its own key and predicts every answer, or uses the keys of all
/// clients.
async fn append(stage: &Stage, mut client: Client, setting: Setting, number: u64, over: &Cell<bool>) {
    let own = number.to_string();
    let mut expected = String::new();
    while !over.get() && client.step_enabled() {
        let key = if setting.random_keys { below(setting.clients).to_string() } else { own.clone() };
        let value = client.fresh();
        if setting.random_keys && below(20) == 0 {
            _ = client.put(&key, &value).await;
        } else if below(2) == 0 {
            _ = client.append(&key, &value).await;
            expected.push_str(&value);
        } else {
            let found = client.get(&key).await.map_or_else(String::new, |found| found.value);
            let right = setting.random_keys || found == expected;
            stage.claim(right, "a key with one writer has the value that it wrote", || {
                format!("a get of {key} returned {found:?}, but {expected:?} had been appended")
            });
        }
        pause(setting).await;
    }
}

/// Runs a client of 2025: it puts at the version that it knows, and reads.
async fn race(mut client: Client, setting: Setting, over: &Cell<bool>, tally: &Tally) {
    let mut known = vec![0; if setting.random_keys { 10 } else { 1 }];
    while !over.get() && client.step_enabled() {
        let at = below(known.len() as u64) as usize;
        let (key, value) = (format!("k{at}"), client.fresh());
        match client.put_at(&key, &value, known[at]).await {
            Ok(()) => tally.ok.set(tally.ok.get() + 1),
            Err(PutError::Maybe) => tally.maybe.set(tally.maybe.get() + 1),
            Err(_) => {}
        }
        known[at] = client.get(&key).await.map_or(0, |found| found.version);
        pause(setting).await;
    }
}

/// Checks that logs are no longer than [`LOG`], and that there are snapshots only in settings with snapshots.
pub(super) fn short_log(cluster: &Cluster, snapshots: bool) {
    for at in cluster.all() {
        let Some(status) = cluster.status(at) else { continue };
        if snapshots {
            cluster.stage.claim(status.log_bytes <= LOG, "the log is kept short", || {
                format!("the log of s{} has {} bytes; {LOG} are allowed", status.id, status.log_bytes)
            });
        } else {
            cluster.stage.claim(status.snapshot == 0, "there are no snapshots unless configured", || {
                format!("s{} took one at {}", status.id, status.snapshot)
            });
        }
    }
}
