//! The tests of lab 5A of 2025: a controller that moves shards itself, and groups that join and leave.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Work;
use stormglass_shardkv::message::Gid;
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::admin::{Operator, millis};
use super::cluster::{Cluster, Member};
use super::lab::{LAB, check_shut};
use super::plan::Plan;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lab_init_query",
            "The first configuration is the one that was stored",
            init_query,
        ),
        Story::new(
            "shardkv/lab_configurations",
            "shardcfg's TestBasic: groups join and leave, one or three at a time, and the fewest shards move",
            configurations,
        ),
        Story::new(
            "shardkv/lab_static_one_group",
            "A single group serves all shards, also after a change of its leader",
            static_one_group,
        ),
        Story::new(
            "shardkv/lab_join_basic",
            "A group that joins receives its share of the shards",
            join_basic,
        ),
        Story::new("shardkv/lab_delete_basic", "Shards that have moved are deleted", delete_basic),
        Story::new(
            "shardkv/lab_join_leave_basic",
            "A group leaves, stops, restarts and joins again",
            join_leave_basic,
        ),
        Story::new("shardkv/lab_many_join_leave_reliable", "Many groups join and leave", |stage| {
            many_join_leave(stage, Profile::LabReliable)
        }),
        Story::new("shardkv/lab_many_join_leave_unreliable", "The same on a lossy network", |stage| {
            many_join_leave(stage, Profile::LabUnreliable)
        }),
        Story::new(
            "shardkv/lab_shutdown",
            "The assignment of shards survives a restart of all groups",
            shutdown,
        ),
        Story::new(
            "shardkv/lab_progress_shutdown",
            "Running groups serve their shards while others are down",
            progress_shutdown,
        ),
        Story::new(
            "shardkv/lab_progress_join",
            "Shards that do not move are served while others move",
            progress_join,
        ),
    ]
}

pub(super) fn cluster(stage: &Stage, profile: Profile) -> Cluster {
    let cluster = Cluster::new(stage, Plan::store());
    stage.world().links(profile.requests());
    cluster
}

pub(super) async fn script(cluster: Cluster, work: impl Work<Operator>) {
    cluster.script("boss", move |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        work(operator).await;
    });
    cluster.finish(LAB).await;
}

async fn init_query(stage: Stage) {
    script(cluster(&stage, Profile::LabReliable), |operator| async move {
        let config = operator.query().await;
        operator.client.cluster.stage.claim(
            config == operator.client.cluster.first(),
            "the first configuration is the one that was stored",
            || format!("{config:?}"),
        );
    })
    .await;
}

async fn configurations(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { groups: (1..=6).collect(), ..Plan::store() }.members(1));
    stage.world().links(Profile::LabReliable.requests());
    script(cluster.clone(), move |operator| async move {
        let mut inside: Vec<Gid> = vec![1];
        let (join, leave) = (true, false);
        let steps: [(bool, &[Gid]); 7] = [
            (join, &[2]),
            (join, &[3, 4, 5]),
            (leave, &[1]),
            (join, &[6]),
            (leave, &[2, 3, 4]),
            (join, &[1, 2]),
            (leave, &[5, 6]),
        ];
        for (joins, gids) in steps {
            _ = if joins { operator.join(gids).await } else { operator.leave(gids).await };
            inside.retain(|gid| !gids.contains(gid));
            inside.extend(gids.iter().filter(|_| joins));
            cluster.check(&operator.query().await, &inside);
        }
    })
    .await;
}

fn leads(member: &Member) -> bool {
    member.queue.leads()
}

async fn static_one_group(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.client.read_all(&keys).await;
        if let Some(leader) = cluster.group(1).iter().find(|member| leads(member)) {
            cluster.world.crash(leader.node);
        }
        operator.client.read_all(&keys).await;
    })
    .await;
}

async fn join_basic(stage: Stage) {
    script(cluster(&stage, Profile::LabReliable), |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring([2]).await;
        let config = operator.query().await;
        for gid in [1, 2] {
            check_shut(&operator.client, &config, gid, Profile::LabReliable).await;
            operator.client.read_all(&keys).await;
        }
    })
    .await;
}

/// The size of a value in bytes. Six values move; if three servers kept them, they would exceed the limit
/// ninefold.
const VALUE: usize = 5000;

async fn delete_basic(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { snapshots: Some(4), groups: vec![1, 2], ..Plan::store() });
    stage.world().links(Profile::LabReliable.requests());
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.client.keys();
        for key in &keys {
            let value = operator.client.fresh().repeat(VALUE / 7);
            _ = operator.client.put(key, &value, 0).await;
        }
        operator.fill_logs(&keys).await;
        let before = cluster.stored();
        _ = operator.join(&[2]).await;
        operator.client.read_all(&keys).await;
        operator.fill_logs(&keys).await;
        cluster.check_garbage(&operator.query().await);
        let after = cluster.stored();
        cluster.stage.claim(after <= before + 10_000, "garbage", || {
            format!("the disks have {after} bytes, and had {before} before the move")
        });
    })
    .await;
}

async fn join_leave_basic(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring([2]).await;
        check_shut(&operator.client, &operator.query().await, 1, Profile::LabReliable).await;
        operator.dismiss([1]).await;
        operator.client.read_all(&keys).await;
        cluster.restart(1);
        _ = operator.join(&[1]).await;
        operator.client.read_all(&keys).await;
        check_shut(&operator.client, &operator.query().await, 2, Profile::LabReliable).await;
    })
    .await;
}

/// The number of groups that join and leave; the lab has eight.
pub(super) const MANY: u64 = 5;

async fn many_join_leave(stage: Stage, profile: Profile) {
    script(cluster(&stage, profile), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring(2..2 + MANY).await;
        check_shut(&operator.client, &operator.query().await, 3, profile).await;
        operator.client.read_all(&keys).await;
        operator.dismiss(2..2 + MANY).await;
        operator.client.read_all(&keys).await;
    })
    .await;
}

async fn shutdown(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring([2, 3]).await;
        check_shut(&operator.client, &operator.query().await, 2, Profile::LabReliable).await;
        for gid in 1..=3 {
            cluster.shut(gid);
        }
        for gid in 1..=3 {
            cluster.restart(gid);
        }
        operator.client.read_all(&keys).await;
    })
    .await;
}

async fn progress_shutdown(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring(2..=5).await;
        for gid in [4, 5] {
            cluster.shut(gid);
        }
        let config = operator.query().await;
        let alive = |shard: &usize| ![4, 5].contains(&config.shards[*shard]);
        let alive: Vec<String> = (0..keys.len()).filter(alive).map(|shard| keys[shard].clone()).collect();
        let start = cluster.world.now();
        operator.client.read_all(&alive).await;
        let took = cluster.world.now() - start;
        cluster.stage.claim(
            took <= Duration::from_secs(2),
            "shards of running groups are read within 2 s",
            || format!("{took:?}"),
        );
    })
    .await;
}

async fn progress_join(stage: Stage) {
    let cluster = cluster(&stage, Profile::LabReliable);
    script(cluster.clone(), move |mut operator| async move {
        let keys = operator.put_all().await;
        operator.bring(2..=5).await;
        cluster.start(6);
        // Wait for a leader, because a shard that moves to a group without one is unavailable until its
        // election.
        while !cluster.group(6).iter().any(leads) {
            sleep(millis(10)).await;
        }
        let before = operator.query().await;
        let going = Rc::new(Cell::new(true));
        let (stop, other, shards) = (going.clone(), cluster.controller(), before.shards.clone());
        let named = cluster.named(&[6]);
        let mover = spawn(async move {
            let mut moved = vec![false; shards.len()];
            while stop.get() {
                for joins in [true, false] {
                    let Some(current) = other.query().await else { continue };
                    let rule = if joins {
                        stormglass_shardkv::message::ConfigChange::Join(named.clone())
                    } else {
                        stormglass_shardkv::message::ConfigChange::Leave(vec![6])
                    };
                    let Ok(next) = current.after(&rule, stormglass_shardkv::bugs::Bugs::NONE, 0) else {
                        continue;
                    };
                    for (shard, _, _) in current.moves(&next) {
                        moved[shard] = true;
                    }
                    _ = other.change_to(&next).await;
                    sleep(millis(50)).await;
                }
            }
            moved
        });
        let mut slowest = vec![Duration::ZERO; keys.len()];
        let (mut reads, start) = (0, cluster.world.now());
        while cluster.world.now() - start < Duration::from_secs(2) {
            let at = below(keys.len() as u64) as usize;
            let begun = cluster.world.now();
            operator.client.get(&keys[at]).await;
            slowest[at] = slowest[at].max(cluster.world.now() - begun);
            reads += 1;
            sleep(millis(8)).await;
        }
        going.set(false);
        let moved = mover.await.unwrap_or_default();
        cluster
            .stage
            .claim(reads >= 100, "reads continue while shards move", || format!("{reads} reads in 2 s"));
        for (shard, slowest) in slowest.iter().enumerate().filter(|(shard, _)| !moved[*shard]) {
            cluster.stage.claim(
                *slowest <= millis(500),
                "reads of a shard that does not move are fast",
                || format!("a read of shard {shard} took {slowest:?}"),
            );
        }
    })
    .await;
}
