//! Parts that the labs' tests share: checks of configurations, groups that are down, and counts of successful
//! gets.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_shardkv::message::{Config, Gid};
use stormglass_shardkv::spec::Phase;
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis};
use super::client::Client;
use super::cluster::Cluster;

/// The time limit of a lab test.
pub(super) const LAB: Duration = Duration::from_secs(120);

/// The time without another successful get after which the gets are counted.
const SILENCE: Duration = Duration::from_secs(2);

impl Cluster {
    /// Checks that the configuration has exactly these groups, and that each shard is assigned to one of
    /// them, evenly.
    pub(super) fn check(&self, config: &Config, gids: &[Gid]) {
        let found: Vec<Gid> = config.groups.keys().copied().collect();
        let mut expected = gids.to_vec();
        expected.sort_unstable();
        self.stage.claim(found == expected, "the configuration has the groups that joined", || {
            format!("configuration {} has groups {found:?}, not {expected:?}", config.num)
        });
        let strangers = config.shards.iter().filter(|gid| !gids.contains(gid)).count();
        self.stage.claim(
            gids.is_empty() || strangers == 0,
            "every shard is assigned to a group of the configuration",
            || format!("configuration {} has shards {:?}", config.num, config.shards),
        );
        let sizes = gids.iter().map(|gid| config.shards.iter().filter(|owner| *owner == gid).count());
        let spread = sizes.clone().max().unwrap_or(0) - sizes.min().unwrap_or(0);
        self.stage.claim(spread <= 1, "shards are balanced", || {
            format!("configuration {} has shards {:?}", config.num, config.shards)
        });
        for (gid, servers) in &config.groups {
            self.stage.claim(
                *servers == self.addresses(*gid),
                "a configuration has the addresses that were given",
                || format!("group {gid} is at {servers:?}"),
            );
        }
    }

    /// Calls `act` for the server with this number of each group.
    pub(super) fn each_group(&self, number: usize, act: impl Fn(&Cluster, stormglass_sim::NodeId)) {
        for gid in &self.plan.groups {
            act(self, self.group(*gid)[number].node);
        }
    }

    /// Returns the number of bytes on the disks of all groups.
    pub(super) fn stored(&self) -> u64 {
        self.plan
            .groups
            .iter()
            .flat_map(|gid| self.group(*gid))
            .map(|member| self.world.disk(member.node, |disk| disk.used()))
            .sum()
    }

    /// Checks that each shard exists only in the group that serves it.
    pub(super) fn check_garbage(&self, config: &Config) {
        for (shard, owner) in config.shards.iter().enumerate() {
            for gid in self.plan.groups.iter().filter(|gid| *gid != owner) {
                let held = self.probe.ghost(|ghost| ghost.held(shard, *gid).phase).unwrap_or(Phase::Absent);
                self.stage.claim(held == Phase::Absent, "garbage", || {
                    format!("group {gid} still has shard {shard}, which is group {owner}'s")
                });
            }
        }
    }

    /// Checks that no log is longer than twice the snapshot interval, plus a few entries that are not applied
    /// yet.
    pub(super) fn check_logs(&self) {
        let most = self.plan.snapshots.map_or(u64::MAX, |entries| 2 * entries + 8);
        for member in self.plan.groups.iter().flat_map(|gid| self.group(*gid)) {
            let Some(status) = member.queue.status() else { continue };
            let length = status.last_index + 1 - status.first_index;
            self.stage.claim(length <= most, "snapshots keep the logs short", || {
                format!("{} has {length} entries in its log", self.world.name(member.node))
            });
            self.stage.claim(
                self.plan.snapshots.is_some() || status.snapshot == 0,
                "there are no snapshots unless configured",
                || format!("{} took a snapshot at {}", self.world.name(member.node), status.snapshot),
            );
        }
    }
}

/// Gets that were started at the same time, each by its own client.
pub(super) struct Gets {
    begun: Vec<usize>,
    done: Rc<Cell<usize>>,
    cluster: Cluster,
}

impl Gets {
    /// Starts a get for each key. If `directory` is set, the clerks always use that configuration.
    pub(super) fn begin(cluster: &Cluster, keys: &[String], directory: Option<&Config>) -> Gets {
        let (done, mut begun) = (Rc::new(Cell::new(0)), Vec::new());
        for (shard, key) in keys.iter().enumerate() {
            if !cluster.stage.step_enabled("gets") {
                continue;
            }
            begun.push(shard);
            let (key, done, fixed) = (key.clone(), done.clone(), directory.cloned());
            cluster.client(move |mut client| async move {
                match fixed {
                    None => drop(client.get(&key).await),
                    Some(config) => {
                        client.clerk = client.cluster.clerk_with_config(config);
                        // A get that is always refused is given up after the others were counted.
                        if stormglass_sim::time::timeout(SILENCE * 3, client.get(&key)).await.is_err() {
                            return;
                        }
                    }
                }
                done.set(done.get() + 1);
            });
        }
        Gets { begun, done, cluster: cluster.clone() }
    }

    /// Waits until no more gets succeed, then checks that exactly those have succeeded whose shards are
    /// served. If messages are lost, some may still be missing.
    pub(super) async fn count(&self, serve: impl Fn(usize) -> bool, lossy: bool) {
        loop {
            let before = self.done.get();
            sleep(SILENCE).await;
            if self.done.get() == before {
                break;
            }
        }
        let expected = self.begun.iter().filter(|shard| serve(**shard)).count();
        let done = self.done.get();
        self.cluster.stage.claim(
            done == expected || lossy && done < expected,
            "exactly the gets of served shards succeed",
            || format!("{done} of {} gets succeeded, not {expected}", self.begun.len()),
        );
    }
}

/// Checks that with this group down, only the shards of the others can be read, and the rest when it is back.
pub(super) async fn check_shut(client: &Client, config: &Config, gid: Gid, profile: Profile) {
    let (cluster, keys) = (client.cluster.clone(), client.keys());
    cluster.shut(gid);
    let gets = Gets::begin(&cluster, &keys, None);
    let counted = gets.count(|shard| config.shards[shard] != gid, profile == Profile::LabUnreliable);
    client.perform(format!("gets with group {gid} down"), counted).await;
    cluster.restart(gid);
}

/// Starts clients that each append to a key.
pub(super) fn appenders(cluster: &Cluster, clients: usize, appends: usize, pace: Duration) {
    for number in 0..clients {
        cluster.client(move |mut client| async move {
            let key = client.keys()[number % client.cluster.plan.shards].clone();
            for _ in client.steps(0..appends) {
                client.append(&key).await;
                sleep(pace).await;
            }
            client.get(&key).await;
        });
    }
}

/// Makes joins (`true`) and leaves (`false`), with pauses between them.
pub(super) async fn rotate(admin: &mut Admin, steps: &[(bool, Gid)], pause: u64) {
    for (joins, gid) in admin.client.steps(steps.to_vec()) {
        if joins {
            admin.join(&[gid]).await;
        } else {
            admin.leave(&[gid]).await;
        }
        sleep(millis(pause)).await;
    }
}
