//! The generic test of 6.5840's replicated store in all its settings, once with the clients of 2024 (4A and
//! 4B, until 2023 3A and 3B), which append, and once with those of 2025 (4B and 4C), which compete for
//! versions.
//!
//! The tests of 2025 wait for their clients before they partition or crash anything. Here operations overlap
//! with faults in both designs, as they did in 2024, and the history includes the operations in progress.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_harness::weather::Profile::{self, LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, LOG, SNAPSHOT};
use super::recorded::Client;
use super::{Implementation, PutError, Suite};
use crate::millis;

/// A setting of the generic test.
#[derive(Clone, Copy)]
struct Setting {
    clients: u64,
    servers: usize,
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
            $name,
            Setting { clients: $clients, servers: $servers, network: $network, $($flag: true,)* ..Setting::PLAIN },
        )),+]
    };
}

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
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
    let versioned = suite.implementation.versioned;
    let claim = if versioned {
        "A key's version counts the puts that returned Ok, and some of those that returned maybe"
    } else {
        "Each append appears once, in its client's order, whatever fails"
    };
    let story = |(name, setting): (&str, Setting)| {
        let setting = Setting { versioned, ..setting };
        let mut story =
            suite.story(&suite.name(name), claim, move |stage, service| generic(stage, service, setting));
        if setting.crash {
            story = story.sometimes("a server restarted");
        }
        if setting.snapshots {
            story = story.sometimes("a log was compacted");
        }
        if setting.snapshots && setting.crash {
            story = story.sometimes("a snapshot was restored");
        }
        story
    };
    settings.into_iter().map(story).collect()
}

/// Counts of versioned puts by their result.
#[derive(Default)]
struct Tally {
    ok: Cell<u64>,
    maybe: Cell<u64>,
    /// The version of the key that [`outweigh`] writes.
    weight: Cell<u64>,
}

impl Tally {
    fn count(&self, result: Result<(), PutError>) {
        match result {
            Ok(()) => self.ok.set(self.ok.get() + 1),
            Err(PutError::Maybe) => self.maybe.set(self.maybe.get() + 1),
            Err(_) => {}
        }
    }
}

async fn generic(stage: Stage, service: Implementation, setting: Setting) {
    let cluster = service.cluster(&stage, setting.servers, setting.snapshots);
    let (over, tally) = (Rc::new(Cell::new(false)), Rc::new(Tally::default()));
    for n in 0..setting.clients {
        let (over, tally) = (over.clone(), tally.clone());
        cluster.client(async move |client| {
            if setting.versioned {
                race(client, setting, &over, &tally).await;
            } else {
                append(client, setting, n, &over).await;
            }
        });
    }
    cluster.network(setting.network);
    for round in 0..2 {
        storm(&cluster, setting, round).await;
    }
    over.set(true);
    cluster.finish().await;
    if setting.snapshots {
        outweigh(&cluster, setting, &tally).await;
    }
    cluster.short_log();
    cluster.client(async move |mut client| {
        for key in client.steps(setting.keys()) {
            let version = client.get(&key).await.version;
            if setting.versioned && !setting.random_keys {
                check_version(&client.stage, setting, &tally, version + tally.weight.get());
            }
        }
    });
    cluster.finish().await;
}

fn check_version(stage: &Stage, setting: Setting, tally: &Tally, version: u64) {
    let (ok, maybe) = (tally.ok.get(), tally.maybe.get());
    let calm = setting.network == LabReliable && !setting.crash && !setting.partitions;
    let holds = (ok..=ok + maybe).contains(&version) && (!calm || version == ok);
    stage.claim(holds, "the version counts the puts that returned Ok, and some that returned maybe", || {
        format!("{ok} puts returned Ok and {maybe} maybe, but the version is {version}")
    });
}

/// Writes more bytes than the log may have. If the log is short afterwards, snapshots have replaced its beginning.
async fn outweigh(cluster: &Cluster, setting: Setting, tally: &Rc<Tally>) {
    let tally = tally.clone();
    cluster.client(async move |mut client| {
        for _ in client.steps(0..LOG / SNAPSHOT) {
            let value = client.fresh() + &"x".repeat(SNAPSHOT as usize);
            if setting.versioned {
                tally.count(client.put_at("weight", &value, tally.weight.get()).await);
                tally.weight.set(client.get("weight").await.version);
            } else {
                client.put("weight", &value).await;
            }
        }
    });
    cluster.finish().await;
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
        cluster.infer("a server restarted");
        if cluster.statuses().iter().any(|status| status.snapshot_bytes > 0) {
            cluster.infer("a snapshot was restored");
        }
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
async fn append(mut client: Client, setting: Setting, number: u64, over: &Cell<bool>) {
    let own = number.to_string();
    let mut expected = String::new();
    while !over.get() && client.step_enabled() {
        let key = if setting.random_keys { below(setting.clients).to_string() } else { own.clone() };
        let value = client.fresh();
        if setting.random_keys && below(20) == 0 {
            client.put(&key, &value).await;
        } else if below(2) == 0 {
            client.append(&key, &value).await;
            expected.push_str(&value);
        } else {
            let found = client.get(&key).await.value;
            let right = setting.random_keys || found == expected;
            client.stage.claim(right, "a key with one writer has the value that it wrote", || {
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
        tally.count(client.put_at(&key, &value, known[at]).await);
        known[at] = client.get(&key).await.version;
        pause(setting).await;
    }
}
