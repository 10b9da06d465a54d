//! Tests the spikes and contention of cluster tests, their final reads, and the graceful stop of embedded libraries.
#![expect(clippy::disallowed_methods, reason = "an embedded library runs on tokio")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use stormglass::cluster::{Cluster, Feature, KvOp, OpError, StoreOp, Workload};
use stormglass::sim::time::sleep;
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};
use tokio::sync::Mutex;

use super::cluster_workloads::{SECOND, idle_servers, search};
use super::run;

/// Returns the tally of the first seeds of a story.
fn campaign(story: &str, options: &[&str]) -> Value {
    let (folder, story) = (tempfile::tempdir().unwrap(), format!("story/cluster_load/{story}"));
    let fuzz = ["stormglass", "fuzz", &story, "--from=1", "--seeds=20", "--jobs=1", "--json=result.json"];
    let ran = run(folder.path(), &[&fuzz[..], options].concat());
    let result = fs::read(folder.path().join("result.json")).expect(&ran.text);
    serde_json::from_slice::<Value>(&result).unwrap()["stories"][0].take()
}

/// Runs a correct map, which answers an operation if `admit` accepts it for that server.
async fn run_map(cluster: Cluster, admit: impl Fn(u64, &KvOp) -> Result<(), OpError> + 'static) {
    let map = RefCell::new(BTreeMap::new());
    let call = async move |server, op| {
        admit(server, &op)?;
        Ok(match op {
            KvOp::Get { key } => map.borrow().get(&key).cloned(),
            KvOp::Put { key, value } => map.borrow_mut().insert(key, value),
        })
    };
    cluster.run(Workload::kv(), call).await;
}

/// A set pause prevents spikes.
#[story(from = 1, seeds = 10, native = true, catches = ["default-pause"])]
async fn flood(stage: Stage) {
    let cluster = stage.cluster().nodes("n", 1, |_| std::future::pending::<()>());
    let cluster = if stage.bug().is_none() { cluster.pause(SECOND / 5) } else { cluster };
    refuse_floods(stage, cluster).await;
}

/// Fails if the servers get 20 operations within 10 ms during the storm.
async fn refuse_floods(stage: Stage, cluster: Cluster) {
    let calls = RefCell::new(Vec::new());
    let admit = move |_, _: &KvOp| {
        let (now, mut calls) = (stage.world().now(), calls.borrow_mut());
        calls.retain(|at| now - *at < SECOND / 100);
        calls.extend((SECOND..5 * SECOND).contains(&now).then_some(now));
        stage.claim(calls.len() < 20 || stage.context().is_rehearsal(), "the queue is short", String::new);
        Ok(())
    };
    run_map(cluster, admit).await;
}

#[test]
fn a_dense_load_has_spikes() {
    assert!(
        campaign("flood", &["--bug=default-pause", "--setting=conditions.load=dense"])["safety_violated"]
            .as_u64()
            >= Some(10)
    );
}

/// With the bug, ten microseconds pass between the comparison and the write. The set pause leaves only contention.
#[story(from = 1, seeds = 2, native = true, catches = ["not-atomic"])]
async fn race(stage: Stage) {
    let (map, is_atomic) = (RefCell::new(BTreeMap::new()), stage.bug().is_none());
    let call = async move |_, op| match op {
        StoreOp::Get { key } => Ok(map.borrow().get(&key).cloned().into()),
        StoreOp::Cas { key, from, .. } if map.borrow().get(&key) != from.as_ref() => Ok(false.into()),
        StoreOp::Put { key, value } | StoreOp::Cas { key, value, .. } => {
            if !is_atomic {
                sleep(Duration::from_micros(10)).await;
            }
            map.borrow_mut().insert(key, value);
            Ok(true.into())
        }
        _ => unreachable!(),
    };
    idle_servers(&stage).pause(SECOND / 5).run(Workload::store([Feature::Cas]), call).await;
}

#[test]
fn contention_shows_a_short_race() {
    assert!(
        campaign("race", &["--bug=not-atomic", "--setting=conditions.load=lockstep"])["safety_violated"]
            .as_u64()
            >= Some(3)
    );
}

/// Only the leader answers, so the other clients need not repeat the final reads. The first key finds that leader.
#[story(from = 1, seeds = 3, native = true)]
async fn a_server_is_read_back_once(stage: Stage) {
    let (world, reads) = (stage.world(), Rc::new(RefCell::new(BTreeMap::<String, u64>::new())));
    let (counted, latest) = (reads.clone(), Cell::new(Duration::ZERO));
    let admit = move |server, op: &KvOp| {
        if server != 2 {
            return Err(OpError::Refused);
        }
        // The last long silence is the recovery time.
        if world.now() - latest.replace(world.now()) >= SECOND {
            counted.take();
        }
        if let KvOp::Get { key } = op {
            *counted.borrow_mut().entry(key.clone()).or_default() += 1;
        }
        Ok(())
    };
    run_map(idle_servers(&stage), admit).await;
    let reads = reads.take();
    assert!(reads.len() > 2 && reads.values().filter(|count| **count > 1).count() == 1, "{reads:?}");
}

/// A map that is saved only when it is dropped.
struct Cache(Mutex<BTreeMap<String, String>>);

impl Cache {
    async fn open(_: u64) -> Result<Cache, OpError> {
        Ok(Cache(Mutex::new(serde_json::from_slice(&fs::read("saved").unwrap_or(b"{}".into()))?)))
    }

    async fn call(&self, op: KvOp) -> Result<Option<String>, OpError> {
        tokio::time::sleep(SECOND / 20).await;
        Ok(match op {
            KvOp::Get { key } => self.0.lock().await.get(&key).cloned(),
            KvOp::Put { key, value } => self.0.lock().await.insert(key, value),
        })
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        fs::write("saved", serde_json::to_vec(self.0.get_mut()).unwrap()).unwrap();
    }
}

#[story(from = 1, seeds = 1)]
async fn dropped(stage: Stage) {
    stage.condition("cancellation", "off");
    let weather = Weather::lasting(2 * SECOND, 2 * SECOND).partitions().links().with(Kind::Restarts);
    stage.cluster().weather(weather).embedded("n", 1, Cache::open).run(Workload::kv(), Cache::call).await;
}

#[test]
fn a_lone_library_is_stopped_gracefully_and_gets_no_network_faults() {
    let tally = campaign("dropped", &[]);
    assert_eq!(tally["holds"], 20, "{tally}");
    assert_eq!(Vec::from_iter(tally["tested"]["faults"].as_object().unwrap().keys()), ["graceful stop"]);
}

#[story(from = 1, seeds = 3, catches = ["forgets", "fails"])]
async fn closed(stage: Stage) {
    let (forgets, fails) = (stage.bug() == Some("forgets"), stage.bug() == Some("fails"));
    let cluster =
        stage.cluster().weather(Weather::default().without(Kind::Crashes).without(Kind::PowerLosses));
    let cluster = cluster.embedded("n", 1, Cache::open).close(async move |mut cache| {
        tokio::time::sleep(2 * SECOND).await;
        cache.0.get_mut().retain(|_, _| !forgets);
        if fails { Err("cannot flush".into()) } else { Ok(()) }
    });
    cluster.run(Workload::kv(), Cache::call).await;
}

#[test]
fn a_faulty_close_fails_the_run() {
    search("cluster_load/closed", "forgets", 1).has(1, &["NOT LINEARIZABLE"]);
    search("cluster_load/closed", "fails", 1).has(1, &["cannot flush"]);
}
