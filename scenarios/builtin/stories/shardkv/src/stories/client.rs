//! A client's clerk, which records the operation that it waits for.

use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kit::ClientHandle;
use stormglass_shardkv::client::{Clerk, WriteError};
use stormglass_shardkv::message::{Shard, Version, Versioned};
use stormglass_shardkv::protocol::{PutError, shard_of};
use stormglass_sim::chance::Ratio;
use stormglass_sim::rand::{below, chance};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

/// Returns the `nth` key of this shard.
pub(super) fn key_of(shard: Shard, shards: usize, nth: usize) -> String {
    let mut keys = (0..).map(|number| format!("k{number}")).filter(|key| shard_of(key, shards) == shard);
    keys.nth(nth).unwrap_or_default()
}

/// A client with its clerk and the cluster.
pub(super) struct Client {
    handle: ClientHandle,
    pub(super) clerk: Clerk,
    pub(super) cluster: Cluster,
}

impl Deref for Client {
    type Target = ClientHandle;

    fn deref(&self) -> &ClientHandle {
        &self.handle
    }
}

impl Client {
    /// Creates a client. Must be called on its node.
    pub(super) fn new(handle: ClientHandle, cluster: Cluster) -> Client {
        Client { handle, clerk: cluster.clerk(), cluster }
    }

    /// Returns a second client on the same node, for concurrent operations.
    pub(super) fn second(&self) -> Client {
        Client::new(self.handle.second(), self.cluster.clone())
    }

    /// Returns one key of each shard.
    pub(super) fn keys(&self) -> Vec<String> {
        (0..self.cluster.plan.shards).map(|shard| key_of(shard, self.cluster.plan.shards, 0)).collect()
    }

    /// Returns a value that no other write uses.
    pub(super) fn fresh(&mut self) -> String {
        format!("{}.{} ", self.name(), self.next_number())
    }

    /// Reads a key. Returns `None` if the clerk gave up, too; the operation then stays open in the history.
    pub(super) async fn get(&mut self, key: &str) -> Option<Versioned> {
        self.handle.perform(format!("get {key}"), self.clerk.get(key)).await.unwrap_or_default()
    }

    pub(super) async fn put(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        let description = format!("put {key} = {value:?} over version {version}");
        let outcome = self.handle.perform(description, self.clerk.put(key, value, version)).await;
        match outcome {
            Ok(()) => {
                let latest = self.cluster.probe.ghost(|ghost| ghost.version(key)).unwrap_or(Version::MAX);
                self.stage().claim(latest > version, "a put that succeeds was executed", || {
                    format!(
                        "a put of {key} over version {version} succeeded, and the key has version {latest}"
                    )
                });
            }
            Err(PutError::NotDone) => self.stage().sometimes("a put was given up for certain"),
            Err(PutError::Unknown) => self.stage().sometimes("a put was given up in doubt"),
            _ => {}
        }
        outcome
    }

    pub(super) async fn set(&mut self, key: &str) {
        let value = self.fresh();
        self.set_to(key, &value).await;
    }

    pub(super) async fn set_to(&mut self, key: &str, value: &str) {
        let outcome = self.handle.perform(format!("set of {key}"), self.clerk.set(key, value)).await;
        self.report(outcome);
    }

    pub(super) async fn append(&mut self, key: &str) {
        let value = self.fresh();
        let append = self.clerk.append(key, &value);
        let outcome = self.handle.perform(format!("append of {value:?} to {key}"), append).await;
        self.report(outcome);
    }

    /// Reads a key, then replaces the value by compare-and-set.
    pub(super) async fn cas(&mut self, key: &str) {
        let (from, to) = (self.get(key).await.map(|found| found.value), self.fresh());
        let description = format!("compare-and-set of {key} from {from:?} to {to:?}");
        let outcome = self.handle.perform(description, self.clerk.cas(key, from.as_deref(), &to)).await;
        self.report(outcome);
    }

    /// Reports how a write ended. Writes with an unknown outcome stay open in the history.
    fn report<T>(&self, outcome: Result<T, WriteError>) {
        match outcome {
            Err(WriteError::NotDone) => self.stage().sometimes("a write was given up for certain"),
            Err(WriteError::Unanswered) => self.stage().sometimes("a write was given up in doubt"),
            _ => {}
        }
    }

    pub(super) async fn set_all(&mut self, keys: &[String]) {
        for key in self.steps(keys.to_vec()) {
            self.set(&key).await;
        }
    }

    pub(super) async fn read_all(&mut self, keys: &[String]) {
        for key in self.steps(keys.to_vec()) {
            self.get(&key).await;
        }
    }

    /// Reads every key and appends to it, as most of the labs' tests do.
    pub(super) async fn check_and_append(&mut self, keys: &[String]) {
        for key in self.steps(keys.to_vec()) {
            self.get(&key).await;
            self.append(&key).await;
        }
    }

    /// Does `count` operations on the keys with pauses of `pace`, mostly appends, because they show a
    /// repeated execution.
    pub(super) async fn mix(mut self, keys: Vec<String>, count: usize, pace: Duration) {
        for _ in self.steps(0..count) {
            let key = &keys[below(keys.len() as u64) as usize];
            match below(20) {
                0..9 => self.append(key).await,
                9 => self.cas(key).await,
                10 => self.set(key).await,
                _ => drop(self.get(key).await),
            }
            sleep(pace).await;
        }
    }

    /// Does `count` gets and versioned puts. Puts use the version last seen, so that clients collide.
    pub(super) async fn compete(mut self, keys: Vec<String>, count: usize, pace: Duration) {
        let mut known = vec![0; keys.len()];
        for _ in self.steps(0..count) {
            self.compete_once(&keys, &mut known).await;
            sleep(pace).await;
        }
    }

    /// Does the same until `over` is set, with an average pause of `pace`.
    pub(super) async fn compete_until(mut self, keys: Vec<String>, over: Rc<Cell<bool>>, pace: Duration) {
        let mut known = vec![0; keys.len()];
        while !over.get() && self.step_enabled() {
            self.compete_once(&keys, &mut known).await;
            sleep(Duration::from_micros(1 + below(2 * pace.as_micros() as u64))).await;
        }
    }

    /// Reads a random key, or puts it at the version last seen.
    async fn compete_once(&mut self, keys: &[String], known: &mut [Version]) {
        let at = below(keys.len() as u64) as usize;
        if chance(Ratio::percent(30)) {
            known[at] = self.get(&keys[at]).await.map_or(0, |found| found.version);
            return;
        }
        let value = self.fresh();
        known[at] = match self.put(&keys[at], &value, known[at]).await {
            Ok(()) => known[at] + 1,
            Err(_) => self.get(&keys[at]).await.map_or(0, |found| found.version),
        };
    }
}
