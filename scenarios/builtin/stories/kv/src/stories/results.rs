//! What a clerk and a lock return to their only client, on servers with unusual settings. The history does
//! not show all of it: the clerk records that itself, and *maybe* is always linearizable.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use futures::future::join;
use stormglass_base::retry::{Backoff, Retry, Unanswered};
use stormglass_harness::{Stage, Story};
use stormglass_kit::values;
use stormglass_kv::client::VersionedKv;
use stormglass_kv::log;
use stormglass_kv::message::Versioned;
use stormglass_kv::protocol::PutError;
use stormglass_kv::server::{self, Storage};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::cluster::{Client, Cluster};

const REPLY: Duration = Duration::from_millis(300);

const PAUSE: Duration = Duration::from_secs(4);

const PATIENCE: Duration = Duration::from_secs(10);

/// More than a few messages and disk writes take.
const MARGIN: Duration = Duration::from_millis(200);

const ALL: u64 = u64::MAX;

pub(super) fn story() -> Story {
    Story::new(
        "kv/results",
        "To a single client the store behaves like a map, and reports an uncertain outcome only when it must",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let [queue, group, clerks] = [(); 3].map(|()| [0, 1, 64][draw.below(3) as usize]);
    let is_durable = draw.below(4) > 0;
    let log = log::Config { directory: "var/lib/store".into(), compact_after: 1 << 23 };
    let storage = if is_durable { Storage::Durable(log) } else { Storage::Volatile };
    let address = ":81".into();
    let config = server::Config { address, storage, queue, group, clerks, ..server::Config::default() };
    let mut cluster = Cluster::with_server(&stage, config);
    let (server, backoff) = (cluster.server, Backoff { first: PAUSE, most: PAUSE });
    cluster.retry = Retry { reply: REPLY, backoff, patience: Some(PATIENCE) };
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    sleep(PAUSE).await;
    let has_log = world.disk(server, |disk| disk.content("var/lib/store/log").is_ok());
    check(&stage, "a log in the directory of the configuration", has_log, is_durable);
    cluster.client(move |clerk| async move {
        locks(&stage, &clerk).await;
        let mut map = BTreeMap::new();
        for _ in clerk.steps(0..30) {
            let (before, key) = (changes(world, server), values::KEYS[below(5) as usize]);
            let is_installed = put(&stage, &clerk, &mut map, key).await;
            check(&stage, "a get", clerk.get(key).await.as_ref(), map.get(key));
            // A record that is appended to a log changes its disk three times.
            let most = if is_durable && is_installed { 3 } else { 0 };
            let written = changes(world, server) - before;
            stage.claim(written <= most, "only a put that is installed writes to the disk", || {
                format!("a put and a get changed the disk {written} times, and {most} are expected")
            });
            if is_durable && below(8) == 0 && stage.fault_enabled("power loss") {
                world.power_off(server);
                world.restart(server);
                sleep(PAUSE).await;
            }
        }
        world.crash(server);
        let start = world.now();
        check(&stage, "a get without a server", VersionedKv::get(&clerk, "").await, Err(Unanswered));
        check_time(&stage, start, PATIENCE - PAUSE, PATIENCE);
    });
    cluster.finish(Duration::from_secs(600)).await;
}

fn changes(world: World, server: NodeId) -> u64 {
    world.disk(server, |disk| disk.revision())
}

/// Puts at a right or wrong version while none, one or all of the requests or replies are lost. Returns whether the
/// value must have been installed.
async fn put(stage: &Stage, clerk: &Client, map: &mut BTreeMap<&str, Versioned>, key: &'static str) -> bool {
    let (world, version) = (stage.world(), map.get(key).map_or(0, |found| found.version));
    let at = [version, version, version, 0, version + 1, version + (1 << 32)][below(6) as usize];
    let value = match below(12) {
        0..4 if at == version => String::new(),
        4 => clerk.fresh_value() + &" ".repeat(1 << 16),
        _ => values::value(&clerk.fresh_value()),
    };
    let (kind, lost) = (["Put", "Put reply"][below(2) as usize], [0, 0, 1, 1, ALL][below(5) as usize]);
    let rule = (lost > 0).then(|| world.rule(Rule::new(Fate::Drop).kind(kind).first(lost)));
    let (start, result) = (world.now(), clerk.put(key, &value, at).await);
    rule.into_iter().for_each(|rule| world.remove_rule(rule));
    let expected = match lost {
        ALL => Err(PutError::Unknown),
        _ if at == version && (lost == 0 || kind == "Put") => Ok(()),
        _ if at != version && version == 0 => Err(PutError::NoKey),
        0 => Err(PutError::Version),
        _ => Err(PutError::Maybe),
    };
    check(stage, &format!("a put at {at} of version {version}, {lost} times {kind} lost"), result, expected);
    let is_definite = matches!(expected, Err(PutError::Version | PutError::NoKey));
    check(stage, "whether the error is definite", result.is_err_and(PutError::is_definite), is_definite);
    match lost {
        0 => check_time(stage, start, Duration::ZERO, Duration::ZERO),
        1 => check_time(stage, start, REPLY + PAUSE / 2, REPLY + PAUSE),
        _ => check_time(stage, start, PATIENCE - PAUSE, PATIENCE),
    }
    let is_installed = at == version && (lost, kind) != (ALL, "Put");
    if is_installed {
        map.insert(key, Versioned { value, version: version + 1 });
    }
    is_installed
}

/// Holds two locks with similar names. A second task, which shares the clerk, waits for one of them.
async fn locks(stage: &Stage, clerk: &Client) {
    let wait = Backoff { first: PAUSE, most: 10 * PAUSE };
    let (lock, other) = (clerk.lock_with("Lock", wait), clerk.lock("lock"));
    // More messages are lost than a put sends within its time limit.
    stage.world().rule(Rule::new(Fate::Drop).kind("Put").first(6));
    let (grant, other_grant) = (lock.acquire().await, other.acquire().await);
    let holder = clerk.get("Lock").await.map(|found| found.value);
    check(stage, "the value of a lock", holder.as_deref(), Some(grant.id()));
    let start = stage.world().now();
    let release = async {
        sleep(MARGIN).await;
        lock.release(grant).await;
    };
    let (grant, ()) = join(lock.acquire(), release).await;
    check_time(stage, start, PAUSE / 2, PAUSE);
    lock.release(grant).await;
    other.release(other_grant).await;
}

fn check<T: PartialEq + Debug>(stage: &Stage, what: &str, found: T, expected: T) {
    stage.claim(found == expected, "a single client gets the results of a map", || {
        format!("{what}: {:.200} instead of {:.200}", format!("{found:?}"), format!("{expected:?}"))
    });
}

fn check_time(stage: &Stage, start: Duration, least: Duration, most: Duration) {
    let took = stage.world().now() - start;
    stage.claim((least..=most + MARGIN).contains(&took), "a client waits as long as it is told to", || {
        format!("an operation took {took:?}, and {least:?} to {most:?} are expected")
    });
}
