//! The controller of 2025. It is not a server: every client that wants to change the configuration runs one.
//! Several may run at once, and each may stop at any point.
//!
//! The controller first stores the next configuration, with a put that only one of several controllers can
//! win; the others have changed nothing. Then it moves each shard by the steps freeze, install and delete,
//! see [`protocol`](crate::protocol); each step may be repeated. Then it stores the configuration as
//! the current one, with a put at the version at which it read the previous one, so that it replaces nothing
//! newer. A controller that starts with [`recover`] completes what another has left unfinished. The other may
//! still be running; this does no harm, because each step has the number of its configuration.
//!
//! Controllers may share a lease, so that they work one after the other. A controller that gets the lease
//! recovers first, and one that loses it stops. Correctness does not depend on the lease, because a message
//! may be sent long after the last look at the clock.
//!
//! [`recover`]: Controller::recover

use futures::future::join_all;
use stormglass_base::retry::{Retry, Tries, Unanswered};
use stormglass_base::rsm::{CallOutcome, Client, Reply};
use stormglass_kv::client::VersionedKv;
use stormglass_kv::message::Version;
use stormglass_kv::protocol::PutError;
use stormglass_sim::net::rpc::Request;
use stormglass_sim::reachable;

use super::lease::HeldLease;
use crate::bugs::{self, Bug, Bugs};
use crate::message::{Config, Delete, Freeze, Gid, Install, Num, Received, Shard, StepResult};
use crate::protocol::LeaseConfig;
use crate::spec::Probe;

/// The key of the current configuration.
pub const CURRENT: &str = "current";

/// The key of the next configuration. It stays there after it has become the current one.
pub const NEXT: &str = "next";

/// The configuration of a controller.
#[derive(Debug, Clone, Default)]
pub struct ControllerConfig {
    /// Timeouts and pauses for requests to groups. A total timeout is ignored.
    pub retry: Retry,
    /// The lease that the controller holds while it works. Either all controllers share one, or none has one.
    pub lease: Option<LeaseConfig>,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// The outcome of an attempt to change the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// The requested configuration has become the current one.
    Changed,
    /// Another controller changes the configuration. Nothing was done.
    Lost,
    /// Another controller has taken over, the store does not answer, or a group is set up so that it cannot
    /// give or take a shard. The requested configuration may have been the current one, or may become it.
    Unknown,
    /// The configuration was refused, because a shard would have no group, or a group without servers.
    /// Nothing was done.
    Refused,
}

/// A controller that keeps configurations in the store `K`.
#[derive(Debug)]
pub struct Controller<K> {
    store: K,
    config: ControllerConfig,
}

impl<K: VersionedKv> Controller<K> {
    /// Creates a controller. It reads everything else from the store.
    pub fn new(store: K, config: ControllerConfig) -> Self {
        let retry = Retry { patience: None, ..config.retry };
        Controller { store, config: ControllerConfig { retry, ..config } }
    }

    /// Stores the first configuration, unless there is one. The groups in it must already serve their shards.
    pub async fn init(&self, first: &Config) {
        _ = self.store.put(CURRENT, &text(first), 0).await;
    }

    /// Returns the current configuration, or `None` if there is none or the store does not answer.
    pub async fn query(&self) -> Option<Config> {
        self.read(CURRENT).await.ok()?.map(|(config, _)| config)
    }

    /// Changes the configuration to `next`, which must have the number after the current one and a group for
    /// every shard. With a lease, the controller first completes unfinished changes, as
    /// [`recover`](Self::recover) does.
    pub async fn change_to(&self, next: &Config) -> ChangeOutcome {
        let served = |gid: &Gid| next.groups.get(gid).is_some_and(|servers| !servers.is_empty());
        if !next.shards.iter().all(served) {
            return ChangeOutcome::Refused;
        }
        let change = async |lease: LeaseRef<'_, K>| {
            if lease.is_some() && self.complete(lease).await == ChangeOutcome::Unknown {
                return ChangeOutcome::Unknown;
            }
            self.change(next, lease).await
        };
        self.with_lease(change).await
    }

    /// Runs `work` while holding the lease, if there is one.
    async fn with_lease(&self, work: impl AsyncFnOnce(LeaseRef<'_, K>) -> ChangeOutcome) -> ChangeOutcome {
        let ControllerConfig { lease, bugs, probe, .. } = &self.config;
        let Some(lease) = lease else { return work(None).await };
        let Some(held) = HeldLease::acquire(&self.store, *lease, probe, *bugs).await else {
            return ChangeOutcome::Unknown;
        };
        let outcome = held.during(work(Some(&held))).await.unwrap_or(ChangeOutcome::Unknown);
        held.release().await;
        outcome
    }

    /// Posts `next` as the next configuration and carries it out.
    async fn change(&self, next: &Config, lease: LeaseRef<'_, K>) -> ChangeOutcome {
        let current = match self.read(CURRENT).await {
            Ok(Some((current, _))) => current,
            Ok(None) => return ChangeOutcome::Lost,
            Err(Unanswered) => return ChangeOutcome::Unknown,
        };
        if next.num != current.num + 1 {
            return ChangeOutcome::Lost;
        }
        // Whether a put without a clear result may have posted the configuration.
        let mut doubt = false;
        loop {
            let Ok(found) = self.store.get(NEXT).await else { return ChangeOutcome::Unknown };
            let version = found.as_ref().map_or(0, |found| found.version);
            // A value that is no configuration may be overwritten.
            let posted = found.and_then(|found| parse(&found.value));
            if let Some(posted) = posted.filter(|posted| posted.num >= next.num) {
                if posted == *next {
                    // This controller posted it without learning the result, or another requested the same
                    // configuration.
                    break;
                }
                if !bugs::replaces_posted(self.config.bugs, lease.is_some()) {
                    // Each number is posted only once. If the posted one is later, this controller's may have
                    // come before it.
                    return if doubt && posted.num > next.num {
                        ChangeOutcome::Unknown
                    } else {
                        ChangeOutcome::Lost
                    };
                }
            }
            wait_for(lease).await;
            match self.store.put(NEXT, &text(next), version).await {
                Ok(()) => break,
                // The next iteration reads which configuration was posted.
                Err(PutError::Maybe | PutError::Unknown) => doubt = true,
                Err(PutError::Version | PutError::NoKey) => {}
            }
        }
        self.carry_out(&current, next, lease).await
    }

    /// Returns the configuration that was posted last as the next one, whether it has taken effect or not.
    /// Returns `None` if the store does not answer.
    pub async fn posted(&self) -> Option<Config> {
        self.read(NEXT).await.ok()?.map(|(config, _)| config)
    }

    /// Completes a change that another controller has left unfinished, if there is one.
    pub async fn recover(&self) -> ChangeOutcome {
        self.with_lease(async |lease: LeaseRef<'_, K>| self.complete(lease).await).await
    }

    /// Carries out the next configuration if it is not the current one.
    async fn complete(&self, lease: LeaseRef<'_, K>) -> ChangeOutcome {
        let (Ok(current), Ok(next)) = self.read_both().await else { return ChangeOutcome::Unknown };
        let (Some((current, _)), Some((next, _))) = (current, next) else { return ChangeOutcome::Changed };
        if next.num > current.num && !self.config.bugs.has(Bug::LeavesItToOthers) {
            reachable!("shardkv: a controller recovers");
            return self.carry_out(&current, &next, lease).await;
        }
        ChangeOutcome::Changed
    }

    /// Reads the current configuration and the next one. The next one is read first: if the current one changes in
    /// between, the two are still at most one change apart.
    async fn read_both(&self) -> (Stored, Stored) {
        if self.config.bugs.has(Bug::RecoversAcrossAGap) {
            return (self.read(CURRENT).await, self.read(NEXT).await);
        }
        let next = self.read(NEXT).await;
        (self.read(CURRENT).await, next)
    }

    /// Moves all shards that change their group, and stores `next` as the current configuration.
    async fn carry_out(&self, current: &Config, next: &Config, lease: LeaseRef<'_, K>) -> ChangeOutcome {
        if self.config.bugs.has(Bug::PublishesFirst) {
            _ = self.publish(next, lease).await;
        }
        let moves = bugs::order_moves(self.config.bugs, current.moves(next).collect());
        // All shards move concurrently, so that a group that is down does not delay the others.
        let moves = moves.into_iter().filter_map(|(shard, from, to)| {
            // The old group is in the current configuration, in which every shard has a group.
            let (from, to) = (current.groups.get(&from)?, next.groups.get(&to)?);
            Some(self.move_shard(shard, next.num, from, to, lease))
        });
        if join_all(moves).await.contains(&false) {
            // Once the configuration is current, the group that still has the shard may be shut down.
            return ChangeOutcome::Unknown;
        }
        if self.publish(next, lease).await { ChangeOutcome::Changed } else { ChangeOutcome::Unknown }
    }

    /// Moves one shard between the groups with these servers. Returns `false` if one of them does not know
    /// the shard, as when it was started with another number of shards.
    async fn move_shard(
        &self,
        shard: Shard,
        num: Num,
        from: &[String],
        to: &[String],
        lease: LeaseRef<'_, K>,
    ) -> bool {
        let (mut source, mut destination) = (Client::new(from.to_vec()), Client::new(to.to_vec()));
        if self.config.bugs.has(Bug::FreezesAgain) {
            _ = self.call(&mut source, &Freeze { shard, num, from: 0 }, num, lease).await;
        }
        let mut from = 0;
        loop {
            let part = match self.call(&mut source, &Freeze { shard, num, from }, num, lease).await {
                Some(StepResult::Done(part)) => part,
                Some(StepResult::Never) => return false,
                // Others have completed the move.
                Some(StepResult::Stale | StepResult::Gone) | None => return true,
            };
            if self.config.bugs.has(Bug::DeletesFirst) {
                _ = self.call(&mut source, &Delete { shard, num }, num, lease).await;
            }
            match self.call(&mut destination, &Install { shard, num, part }, num, lease).await {
                Some(StepResult::Done(Received::Until(until))) => from = until,
                Some(StepResult::Done(Received::Whole) | StepResult::Stale | StepResult::Gone) => break,
                Some(StepResult::Never) => return false,
                None => return true,
            }
        }
        _ = self.call(&mut source, &Delete { shard, num }, num, lease).await;
        true
    }

    /// Stores a configuration as the current one, unless the current one is as new. Returns whether it is
    /// known to be stored or superseded.
    async fn publish(&self, next: &Config, lease: LeaseRef<'_, K>) -> bool {
        while let Ok(Some((current, version))) = self.read(CURRENT).await {
            let replaces = bugs::replaces_newer(self.config.bugs, lease.is_some()) && current != *next;
            if current.num >= next.num && !replaces {
                return true;
            }
            wait_for(lease).await;
            if self.store.put(CURRENT, &text(next), version).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Reads a configuration and its version.
    async fn read(&self, key: &str) -> Stored {
        let found = self.store.get(key).await?;
        Ok(found.and_then(|found| Some((parse(&found.value)?, found.version))))
    }

    /// Repeats a request to a group until it is answered, with growing timeouts. Returns `None` if
    /// configuration `num` has taken effect meanwhile: then others have completed the step, and the group may
    /// have been stopped.
    async fn call<T, R: Request<Reply = Reply<T>>>(
        &self,
        servers: &mut Client,
        request: &R,
        num: Num,
        lease: LeaseRef<'_, K>,
    ) -> Option<T> {
        let mut tries = Tries::start(self.config.retry);
        loop {
            let timeout = bugs::transfer_timeout(self.config.bugs, &tries).unwrap_or_else(|| tries.longer());
            wait_for(lease).await;
            if let CallOutcome::Done(answer) = servers.call(request, timeout).await {
                return Some(answer);
            }
            tries.pause().await;
            let current = self.read(CURRENT).await.ok().flatten();
            let completed = current.is_some_and(|(current, _)| current.num >= num);
            if completed && !self.config.bugs.has(Bug::WaitsForTheGone) {
                return None;
            }
        }
    }
}

/// A stored configuration and its version. An error means that the store does not answer.
type Stored = Result<Option<(Config, Version)>, Unanswered>;

/// The lease under which the controller works, if there is one.
type LeaseRef<'a, K> = Option<&'a HeldLease<'a, K>>;

/// Waits until the lease is valid.
async fn wait_for<K: VersionedKv>(lease: LeaseRef<'_, K>) {
    if let Some(lease) = lease {
        lease.wait_until_valid().await;
    }
}

/// Encodes a configuration for the store.
pub(super) fn text(config: &Config) -> String {
    serde_json::to_string(config).expect("plain data")
}

/// Decodes a configuration that is stored under [`CURRENT`] or [`NEXT`]. Returns `None` if the text is not
/// one.
#[must_use]
pub fn parse(text: &str) -> Option<Config> {
    serde_json::from_str(text).ok()
}
