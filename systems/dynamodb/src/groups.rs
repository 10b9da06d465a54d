//! The way to the replicated groups, for routers and auto-admins.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use stormglass_base::retry::{Retry, Tries};
use stormglass_base::rsm::{Client, Reply};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::below;
use stormglass_sim::reachable;

use crate::message::{
    Command, DescribeLoad, Effect, Execute, FinishSplit, GetMap, Item, NotServed, PartitionMap, ReadItem,
    Split,
};

/// A replicated group as its clients see it. Several requests can be in progress at a time.
#[derive(Debug)]
pub(super) struct Group {
    addresses: Vec<String>,
    /// Clients without a request; each knows the leader that it used last.
    idle: RefCell<Vec<Client>>,
}

impl Group {
    fn new(addresses: &[String]) -> Group {
        Group { addresses: addresses.to_vec(), idle: RefCell::default() }
    }

    /// Repeats a request until the leader answers it. Returns `None` on timeout.
    pub(super) async fn call<T, R: Request<Reply = Reply<T>>>(&self, request: &R, retry: Retry) -> Option<T> {
        let idle = self.idle.borrow_mut().pop();
        let mut client = idle.unwrap_or_else(|| Client::new(self.addresses.clone()));
        let answer = client.read(request, retry).await;
        self.idle.borrow_mut().push(client);
        answer
    }

    /// Sends a request to one of the servers after the other, until one answers. Begins with any.
    async fn call_any<T, R: Request<Reply = Reply<T>>>(&self, request: &R, timeout: Duration) -> Option<T> {
        let first = below(self.addresses.len() as u64) as usize;
        for server in self.addresses.iter().cycle().skip(first).take(self.addresses.len()) {
            if let Ok(Reply::Done(answer)) = rpc::call(server, request, timeout).await {
                return Some(answer);
            }
        }
        None
    }
}

/// All groups, and the partition map as it was last read.
#[derive(Debug)]
pub(super) struct Groups {
    pub(super) metadata: Group,
    storage: Vec<Group>,
    map: RefCell<PartitionMap>,
    retry: Retry,
    /// The number of times that the map was read.
    version: Cell<u64>,
    /// Whether a request is carrying out a split.
    is_splitting: Cell<bool>,
}

impl Groups {
    /// Creates it from the addresses of all servers. `retry` limits each request.
    pub(super) fn new(metadata: &[String], storage: &[Vec<String>], retry: Retry) -> Groups {
        let storage = storage.iter().map(|addresses| Group::new(addresses)).collect();
        let (map, version, is_splitting) = Default::default();
        Groups { metadata: Group::new(metadata), storage, map, retry, version, is_splitting }
    }

    /// Repeats a request to the metadata service until it is answered. Returns `None` on timeout.
    pub(super) async fn metadata<T, R: Request<Reply = Reply<T>>>(&self, request: &R) -> Option<T> {
        self.metadata.call(request, self.retry).await
    }

    /// Repeats a request to a storage group until it is answered. Returns `None` on timeout.
    pub(super) async fn storage<T, R: Request<Reply = Reply<T>>>(
        &self,
        group: u32,
        request: &R,
    ) -> Option<T> {
        self.storage.get(group as usize)?.call(request, self.retry).await
    }

    /// Sends a command that carries a partition, each time with a longer time limit. Returns `None` if there is no answer.
    pub(super) async fn transfer(&self, group: u32, command: Command) -> Option<Effect> {
        let (storage, request) = (self.storage.get(group as usize)?, Execute(command));
        for factor in [1, 2, 4, 8, 16, 32] {
            let reply = factor * self.retry.reply;
            let retry = Retry { reply, patience: Some(reply), ..self.retry };
            if let Some(answer) = storage.call(&request, retry).await {
                return answer.ok();
            }
        }
        None
    }

    /// Carries out a split. All steps can be repeated, also by several servers at a time. Returns `None` if a group does not
    /// answer.
    pub(super) async fn carry_out(&self, split: &Split) -> Option<()> {
        let Split { at, source, target } = split;
        // No group serves these keys between the first step and the last, so first see whether the new group can.
        self.storage(*target, &DescribeLoad).await?;
        if let Effect::Moved(Some(partition)) = self.transfer(*source, Command::Split(at.clone())).await? {
            self.transfer(*target, Command::Install(partition)).await?;
            self.transfer(*source, Command::Forget(at.clone())).await?;
        }
        self.metadata(&FinishSplit(at.clone())).await
    }

    /// Reads the partition map, unless another task has done so since `version`.
    async fn read_map(&self, version: u64) -> Option<()> {
        if self.version.get() == version {
            *self.map.borrow_mut() = self.metadata(&GetMap).await?;
            self.version.set(version + 1);
        }
        Some(())
    }

    /// Executes a command at the partition of a key. Returns `None` on timeout.
    pub(super) async fn execute(&self, key: &str, command: Command) -> Option<Result<Effect, NotServed>> {
        let request = Execute(command);
        self.of_key(key, async |group: &Group| group.call(&request, self.retry).await).await
    }

    /// Reads an item. Returns `None` on timeout.
    pub(super) async fn read(&self, key: &str, is_consistent: bool) -> Option<Result<Item, NotServed>> {
        let request = ReadItem { key: key.to_owned(), is_consistent };
        let read = async |group: &Group| {
            if is_consistent {
                return group.call(&request, self.retry).await;
            }
            group.call_any(&request, self.retry.reply).await
        };
        self.of_key(key, read).await
    }

    /// Sends a request to the group that serves a key, and reads the map again as long as that is another one.
    async fn of_key<T>(
        &self,
        key: &str,
        send: impl AsyncFn(&Group) -> Option<Result<T, NotServed>>,
    ) -> Option<Result<T, NotServed>> {
        let mut tries = Tries::start(self.retry);
        let (mut previous, mut waits) = (None, 0);
        loop {
            let (version, group) = (self.version.get(), self.map.borrow().group_of(key));
            if let Some(group) = group {
                // A split takes a few messages, during which no group serves the key.
                if previous.replace(group) == Some(group) {
                    if !tries.pause().await {
                        return None;
                    }
                    waits += 1;
                    let split = self.map.borrow().split.clone().filter(|_| waits > WAITS);
                    if let Some(split) = split
                        && !self.is_splitting.replace(true)
                    {
                        reachable!("dynamodb: a router continues a split");
                        let done = self.carry_out(&split).await;
                        self.is_splitting.set(false);
                        done?;
                        // Otherwise the next request that has waited would do it again.
                        self.map.borrow_mut().finish_split(&split.at);
                    }
                }
                match send(self.storage.get(group as usize)?).await {
                    Some(Err(NotServed::WrongPartition)) => {}
                    answer => return answer,
                }
            }
            self.read_map(version).await?;
        }
    }
}

/// How often a router waits for a split before it continues it itself: its auto-admin may have failed.
const WAITS: u32 = 3;
