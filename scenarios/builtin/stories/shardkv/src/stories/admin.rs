//! Administrators of the store: clients that change the configuration, through the replicated controller or
//! by a controller of their own.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_kit::about;
use stormglass_kv as kv;
use stormglass_shardkv::client::{ChangeOutcome, Controller, ControllerClient, ControllerError};
use stormglass_shardkv::message::{Config, ConfigChange, Gid, Num, Shard};
use stormglass_shardkv::spec::{Ghost, Observation, Phase};
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
pub(super) use stormglass_stories_raft::millis;

use super::client::Client;
use super::cluster::Cluster;
use super::scripted::until;

/// Returns a network whose messages take 1 to 8 ms.
pub(super) fn brisk() -> LinkConfig {
    LinkConfig::with_latency(Latency::Uniform(millis(1), millis(8)))
}

/// Returns the same network with some lost, duplicated and late messages.
pub(super) fn rough() -> LinkConfig {
    let latency = Latency::TwoHumped {
        fast: (millis(1), millis(8)),
        slow: (millis(30), millis(300)),
        slow_share: Ratio::percent(5),
    };
    LinkConfig { loss: Ratio::percent(3), duplicate: Ratio::percent(5), ..LinkConfig::with_latency(latency) }
}

/// A client of the replicated controller. The observer checks every answer.
pub(super) struct Admin {
    pub(super) client: Client,
    controller: ControllerClient,
}

impl Admin {
    pub(super) fn new(client: Client) -> Admin {
        let controller = client.cluster.controller_client();
        Admin { client, controller }
    }

    pub(super) async fn join(&mut self, gids: &[Gid]) {
        let rule = ConfigChange::Join(self.client.cluster.named(gids));
        self.change(format!("join of {gids:?}"), rule).await;
    }

    pub(super) async fn leave(&mut self, gids: &[Gid]) {
        self.change(format!("leave of {gids:?}"), ConfigChange::Leave(gids.to_vec())).await;
    }

    pub(super) async fn move_shard(&mut self, shard: Shard, gid: Gid) {
        self.change(format!("move of shard {shard} to {gid}"), ConfigChange::Move(shard, gid)).await;
    }

    async fn change(&mut self, what: String, rule: ConfigChange) {
        self.client.perform(what, self.client.cluster.decree(&mut self.controller, rule)).await;
    }

    pub(super) async fn query(&mut self) -> Config {
        self.ask("query".into(), None).await
    }

    pub(super) async fn history(&mut self, num: u64) -> Config {
        self.ask(format!("query of configuration {num}"), Some(num)).await
    }

    async fn ask(&mut self, what: String, num: Option<Num>) -> Config {
        let since = self.now();
        let answer = self.client.perform(what, self.controller.query(num)).await;
        let config = answer.expect("there is no total timeout");
        let claim = "a query returns the requested configuration, or the latest if there is none";
        let is_recent = config.num >= num.unwrap_or(since).min(since);
        self.client.stage().claim(is_recent, claim, || format!("{} for {num:?} after {since}", config.num));
        let told = config.clone();
        self.client.cluster.probe.observe(|| Observation::Queried { since, num, config: told });
        config
    }

    /// Returns the number of the latest configuration, as the observer knows it.
    fn now(&self) -> Num {
        self.client.cluster.probe.ghost(Ghost::current).unwrap_or_default()
    }

    /// Makes `times` random joins, leaves and moves among these groups. At least one group remains.
    pub(super) async fn shuffle(&mut self, gids: &[Gid], times: usize, pace: Duration) {
        let draw = self.client.cluster.world.stream("admin");
        let mut inside: BTreeSet<Gid> = self.query().await.groups.into_keys().collect();
        let shards = self.client.cluster.plan.shards as u64;
        for _ in self.client.steps(0..times) {
            let gid = gids[draw.below(gids.len() as u64) as usize];
            if draw.below(3) == 0 && inside.contains(&gid) {
                self.move_shard(draw.below(shards) as Shard, gid).await;
            } else if inside.insert(gid) {
                self.join(&[gid]).await;
            } else if inside.len() > 1 {
                inside.remove(&gid);
                self.leave(&[gid]).await;
            }
            sleep(about(draw, pace)).await;
        }
    }

    /// Waits until all shards are served as the configuration demands.
    pub(super) async fn settles(&mut self) {
        let config = self.query().await;
        let settled = async {
            while !self.client.cluster.is_settled(&config) {
                sleep(millis(10)).await;
            }
        };
        self.client.perform(format!("completion of configuration {}", config.num), settled).await;
    }

    /// Waits until all groups have adopted the latest configuration, and keep no copy of another group's shard.
    pub(super) async fn completes(&mut self) {
        self.settles().await;
        let cluster = &self.client.cluster;
        let is_done = |ghost: &Ghost, gid: Gid| {
            let is_frozen = |shard| ghost.held(shard, gid).phase == Phase::Frozen;
            ghost.adopted(gid) == ghost.current() && !(0..cluster.plan.shards).any(is_frozen)
        };
        let all = |ghost: &Ghost| cluster.plan.groups.iter().all(|gid| is_done(ghost, *gid));
        let done = until(|| cluster.probe.ghost(all).unwrap_or(true));
        self.client.perform("adoption of the latest configuration, and deletion of all copies", done).await;
    }
}

impl Cluster {
    /// Has the replicated controller make a change. The observer checks the answer.
    pub(super) async fn decree(&self, controller: &mut ControllerClient, rule: ConfigChange) {
        let since = self.probe.ghost(Ghost::current).unwrap_or_default();
        let told = match controller.change(rule.clone()).await {
            Ok(num) => Ok(num),
            Err(ControllerError::Refused(why)) => Err(why),
            Err(ControllerError::NotDone | ControllerError::Unknown) => {
                unreachable!("there is no total timeout")
            }
        };
        let claim = "each change has a configuration of its own";
        let is_new = !told.as_ref().is_ok_and(|num| *num <= since);
        self.stage.claim(is_new, claim, || format!("{rule:?} returned {told:?} after {since}"));
        self.probe.observe(|| Observation::Decreed { by: controller.last(), rule, since, told });
    }

    /// Returns a random change, which may be impossible.
    pub(super) fn any_change(&self) -> ConfigChange {
        match below(3) {
            0 => ConfigChange::Join(self.named(&[self.any_group()])),
            1 => ConfigChange::Leave(vec![self.any_group()]),
            _ => ConfigChange::Move(below(self.plan.shards as u64) as usize, self.any_group()),
        }
    }

    /// Runs a controller that twice completes any unfinished change of the configuration, and then tries a random one.
    pub(super) async fn control(self) {
        let controller = self.controller();
        for _ in 0..2 {
            controller.recover().await;
            let current = controller.query().await.unwrap_or_default();
            if let Ok(next) = current.after(&self.any_change(), self.bugs, 0) {
                controller.change_to(&next).await;
            }
        }
    }

    /// Starts a controller that completes what the others have left unfinished.
    pub(super) fn inherit(&self) {
        self.script("heir", |client| async move {
            let heir = Operator::new(client);
            let current = heir.complete_posted(async {}).await;
            heir.client.cluster.check_garbage(&current);
        });
    }

    /// Returns whether every shard is served by its group. The old group may still have a copy.
    pub(super) fn is_settled(&self, config: &Config) -> bool {
        let all = |shard: usize, owner: &Gid| {
            self.probe.ghost(|ghost| *owner == 0 || ghost.serving(shard) == Some(*owner)).unwrap_or(true)
        };
        config.shards.iter().enumerate().all(|(shard, owner)| all(shard, owner))
    }
}

/// A client with a controller of its own, which moves shards itself.
pub(super) struct Operator {
    pub(super) client: Client,
    pub(super) controller: Controller<kv::client::Clerk>,
}

impl Operator {
    pub(super) fn new(client: Client) -> Operator {
        let controller = client.cluster.controller();
        Operator { client, controller }
    }

    /// Stores the first configuration.
    pub(super) async fn init(&mut self) {
        let first = self.client.cluster.first();
        self.client.perform("first configuration", self.controller.init(&first)).await;
    }

    pub(super) async fn query(&self) -> Config {
        self.client.perform("query", self.controller.query()).await.unwrap_or_default()
    }

    pub(super) async fn recover(&self) {
        _ = self.client.perform("recovery", self.controller.recover()).await;
    }

    /// Recovers beside `meanwhile`, and returns the current configuration. Messages of a dead controller may still arrive, so only a
    /// configuration that was posted before must be carried out.
    pub(super) async fn complete_posted(&self, meanwhile: impl Future) -> Config {
        let posted = self.controller.posted().await.unwrap_or_default();
        futures::future::join(self.recover(), meanwhile).await;
        let current = self.query().await;
        self.client.stage().claim(current.num >= posted.num, "what was posted is carried out", || {
            format!("configuration {} is current, {} was posted", current.num, posted.num)
        });
        current
    }

    /// Changes the configuration, if the change is possible in the current one.
    pub(super) async fn change(&self, rule: &ConfigChange) -> ChangeOutcome {
        let current = self.query().await;
        let Ok(next) = current.after(rule, self.client.cluster.bugs, 0) else { return ChangeOutcome::Lost };
        let description = format!("change to configuration {} by {rule:?}", next.num);
        self.client.perform(description, self.controller.change_to(&next)).await
    }

    pub(super) async fn join(&self, gids: &[Gid]) -> ChangeOutcome {
        self.change(&ConfigChange::Join(self.client.cluster.named(gids))).await
    }

    pub(super) async fn leave(&self, gids: &[Gid]) -> ChangeOutcome {
        self.change(&ConfigChange::Leave(gids.to_vec())).await
    }

    /// Makes `times` random joins, leaves and moves among these groups. Group 1 remains. Other controllers
    /// may run at the same time.
    pub(super) async fn shuffle(&self, gids: &[Gid], times: usize, pace: Duration) {
        let draw = self.client.cluster.world.stream(&format!("boss/{}", self.client.name()));
        for _ in self.client.steps(0..times) {
            self.recover().await;
            let inside = self.query().await.groups;
            let gid = gids[draw.below(gids.len() as u64) as usize];
            let rule = if !inside.contains_key(&gid) {
                ConfigChange::Join(self.client.cluster.named(&[gid]))
            } else if gid == 1 || draw.below(3) == 0 {
                ConfigChange::Move(draw.below(self.client.cluster.plan.shards as u64) as Shard, gid)
            } else {
                ConfigChange::Leave(vec![gid])
            };
            _ = self.change(&rule).await;
            sleep(about(draw, pace)).await;
        }
    }
}

/// The steps of the tests of 2025.
impl Operator {
    /// Puts each of the lab's keys once, at version 0.
    pub(super) async fn put_all(&mut self) -> Vec<String> {
        let keys = self.client.keys();
        for key in self.client.steps(keys.clone()) {
            let value = self.client.fresh();
            _ = self.client.put(&key, &value, 0).await;
        }
        keys
    }

    /// Starts groups and lets them join one after the other.
    pub(super) async fn bring(&self, gids: impl IntoIterator<Item = Gid>) {
        for gid in gids {
            let before = self.query().await;
            self.client.cluster.start(gid);
            let ended = self.join(&[gid]).await;
            let after = self.query().await;
            self.client.cluster.stage.claim(
                ended == ChangeOutcome::Changed && after.num == before.num + 1,
                "a join changes the configuration",
                || format!("group {gid} joined at configuration {}, which became {}", before.num, after.num),
            );
            self.member(&after, gid, true);
        }
    }

    /// Lets groups leave one after the other, and stops them.
    pub(super) async fn dismiss(&self, gids: impl IntoIterator<Item = Gid>) {
        for gid in gids {
            _ = self.leave(&[gid]).await;
            self.member(&self.query().await, gid, false);
            self.client.cluster.shut(gid);
        }
    }

    /// Makes small writes that trigger snapshots, so that no large value remains in the logs. Reads would
    /// leave no entries.
    pub(super) async fn fill_logs(&mut self, keys: &[String]) {
        for _ in 0..2 {
            for key in keys {
                _ = self.client.put(key, "rejected", 9).await;
            }
        }
        sleep(millis(200)).await;
    }

    /// Checks whether a group has shards.
    pub(super) fn member(&self, config: &Config, gid: Gid, expected: bool) {
        let found = config.shards.contains(&gid);
        self.client.cluster.stage.claim(
            found == expected,
            "a group has shards if and only if it is in the configuration",
            || format!("group {gid} has shards in configuration {}: {found}, not {expected}", config.num),
        );
    }
}
