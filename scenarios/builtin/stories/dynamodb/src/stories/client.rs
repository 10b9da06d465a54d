//! A client of a story, and the operations that it draws.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_dynamodb::client;
use stormglass_dynamodb::message::{Change, ItemWrite, Outcome};
use stormglass_dynamodb::spec::Probe;
use stormglass_kit::ClientHandle;
use stormglass_sim::rand::below;

use super::cluster::{append, millis};

/// A client that knows what it has read.
pub(super) struct Client {
    pub(super) handle: ClientHandle,
    client: client::Client,
    number: u64,
    known: BTreeMap<String, Vec<i64>>,
}

impl Client {
    pub(super) fn new(
        handle: ClientHandle,
        number: u64,
        routers: Vec<String>,
        patience: Option<Duration>,
        probe: Probe,
    ) -> Client {
        let backoff = Backoff { first: millis(20), most: millis(300) };
        let retry = Retry { reply: millis(400), backoff, patience };
        Client { handle, client: client::Client::new(routers, retry, probe), number, known: BTreeMap::new() }
    }

    /// Returns whether the last operation was refused for lack of throughput alone.
    pub(super) fn is_throttled(&self) -> bool {
        self.client.is_throttled()
    }

    /// Returns a write that appends a new number.
    pub(super) fn append(&self, key: &str) -> ItemWrite {
        append(key, (self.number * 1_000_000 + self.handle.next_number()) as i64)
    }

    /// Reads an item. Returns `None` if the client gives up, as in the other functions.
    pub(super) async fn get(&mut self, key: &str, is_consistent: bool) -> Option<Vec<i64>> {
        let read = self.client.get(key, is_consistent);
        let list = self.handle.perform(format!("read of {key:?}"), read).await.ok()?;
        self.known.insert(key.to_owned(), list.clone());
        Some(list)
    }

    pub(super) async fn write(&mut self, write: ItemWrite) -> Option<Outcome> {
        let description = format!("write {write:?}");
        self.handle.perform(description, self.client.write(write)).await.ok()
    }

    pub(super) async fn transact_write(&mut self, writes: Vec<ItemWrite>) -> Option<Outcome> {
        let description = format!("transaction {writes:?}");
        self.handle.perform(description, self.client.transact_write(writes)).await.ok()
    }

    pub(super) async fn transact_get(&mut self, keys: &[&str]) -> Option<Vec<Vec<i64>>> {
        let asked = keys.iter().map(|key| (*key).to_owned()).collect();
        let description = format!("read of {keys:?}");
        let lists = self.handle.perform(description, self.client.transact_get(asked)).await.ok()?;
        self.known.extend(keys.iter().map(|key| (*key).to_owned()).zip(lists.iter().cloned()));
        Some(lists)
    }

    /// Executes `count` operations on these keys. Only the last key is ever deleted.
    pub(super) async fn compete(mut self, keys: &[&str], count: usize) {
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            let first = below(keys.len() as u64) as usize;
            let key = keys[first];
            match below(8) {
                0 => _ = self.get(key, true).await,
                1 => _ = self.get(key, false).await,
                2 | 3 => {
                    let write = self.some_write(key, first + 1 == keys.len());
                    self.write(write).await;
                }
                4 => _ = self.transact_get(keys).await,
                _ => {
                    let others = 1 + below(keys.len() as u64) as usize;
                    let chosen = (0..others).map(|at| (first + at) % keys.len());
                    let writes = chosen.map(|at| self.some_write(keys[at], at + 1 == keys.len()));
                    let writes = writes.collect();
                    self.transact_write(writes).await;
                }
            }
        }
    }

    /// Draws a write: often an append, sometimes a check or a deletion, half of them on the condition that the item is as the
    /// client knows it.
    fn some_write(&self, key: &str, may_delete: bool) -> ItemWrite {
        let known = self.known.get(key).cloned().filter(|_| below(2) == 0);
        let change = match below(6) {
            0 if known.is_some() => Change::Check,
            1 | 2 if may_delete => Change::Delete,
            _ => self.append(key).change,
        };
        ItemWrite { key: key.to_owned(), expected: known, change }
    }
}
