//! The tests of the shard controller of 2024, the first half of lab 5A (4A before).

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Work;
use stormglass_shardkv::message::{Config, Gid};
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis};
use super::cluster::Cluster;
use super::lab::LAB;
use super::plan::Plan;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lab_controller_leave_join",
            "TestBasic, TestMulti: groups join and leave, one or three at a time",
            leave_join,
        ),
        Story::new("shardkv/lab_controller_history", "TestBasic: old configurations can be queried", history),
        Story::new("shardkv/lab_controller_move", "TestBasic: shards are moved manually", moves),
        Story::new(
            "shardkv/lab_controller_concurrent",
            "TestBasic, TestMulti: ten clerks join and remove groups concurrently",
            concurrent,
        ),
        Story::new(
            "shardkv/lab_controller_minimal",
            "TestMinimalAgain, MinimalTransfer: the fewest shards move",
            minimal,
        ),
        Story::new(
            "shardkv/lab_controller_agrees",
            "TestMulti, AgreeConfig: the next leader has the same configurations",
            agrees,
        ),
    ]
}

fn cluster(stage: &Stage) -> Cluster {
    let cluster = Cluster::new(stage, Plan { groups: Vec::new(), ..Plan::followers() });
    stage.world().links(Profile::LabReliable.requests());
    cluster
}

async fn script(cluster: Cluster, work: impl Work<Admin>) {
    cluster.script("admin", move |client| work(Admin::new(client)));
    cluster.finish(LAB).await;
}

async fn leave_join(stage: Stage) {
    let many = stage.world().stream("plan").below(2) == 0;
    let cluster = cluster(&stage);
    script(cluster.clone(), move |mut admin| async move {
        let sets: [Vec<Gid>; 2] = if many { [vec![1, 2, 3], vec![4, 5, 6]] } else { [vec![1], vec![2]] };
        admin.join(&sets[0]).await;
        cluster.check(&admin.query().await, &sets[0]);
        admin.join(&sets[1]).await;
        cluster.check(&admin.query().await, &sets.concat());
        admin.leave(&sets[0]).await;
        cluster.check(&admin.query().await, &sets[1]);
        admin.leave(&sets[1]).await;
        cluster.check(&admin.query().await, &[]);
    })
    .await;
}

async fn history(stage: Stage) {
    let cluster = cluster(&stage);
    script(cluster.clone(), move |mut admin| async move {
        let mut known: Vec<Config> = vec![admin.query().await];
        for gid in [1, 2, 3] {
            admin.join(&[gid]).await;
            known.push(admin.query().await);
        }
        admin.leave(&[2]).await;
        known.push(admin.query().await);
        for member in cluster.controllers.iter() {
            cluster.world.crash(member.node);
            for config in &known {
                let found = admin.history(config.num).await;
                cluster.stage.claim(found == *config, "old configurations do not change", || {
                    format!("configuration {} was {config:?} and is {found:?}", config.num)
                });
            }
            cluster.world.restart(member.node);
        }
    })
    .await;
}

async fn moves(stage: Stage) {
    let cluster = cluster(&stage);
    script(cluster.clone(), move |mut admin| async move {
        admin.join(&[503]).await;
        admin.join(&[504]).await;
        let wanted = |shard: usize| if shard < 5 { 503 } else { 504 };
        for shard in 0..10 {
            let before = admin.query().await;
            admin.move_shard(shard, wanted(shard)).await;
            let after = admin.query().await;
            let grew = before.shards[shard] == wanted(shard) || after.num > before.num;
            cluster.stage.claim(grew, "a move creates a configuration", || {
                format!("{} after {}", after.num, before.num)
            });
        }
        let config = admin.query().await;
        let moved = (0..10).all(|shard| config.shards[shard] == wanted(shard));
        cluster.stage.claim(moved, "shards are where they were moved", || format!("{:?}", config.shards));
    })
    .await;
}

async fn concurrent(stage: Stage) {
    let many = stage.world().stream("plan").below(2) == 0;
    let cluster = cluster(&stage);
    let each = if many { 3 } else { 1 };
    for clerk in 0..10u64 {
        cluster.script(&format!("clerk{clerk}"), move |client| async move {
            let mut admin = Admin::new(client);
            let stays: Vec<Gid> = (0..each).map(|n| 1 + clerk * each + n).collect();
            let goes: Vec<Gid> = stays.iter().map(|gid| gid + 1000).collect();
            admin.join(&goes).await;
            admin.join(&stays).await;
            admin.leave(&goes).await;
        });
    }
    cluster.finish(LAB).await;
    let checked = cluster.clone();
    script(cluster, move |mut admin| async move {
        let all: Vec<Gid> = (1..=10 * each).collect();
        checked.check(&admin.query().await, &all);
    })
    .await;
}

/// The lab's MinimalTransfer checks groups that do not exist. Here property K8 checks every join and leave.
async fn minimal(stage: Stage) {
    let cluster = cluster(&stage);
    script(cluster.clone(), move |mut admin| async move {
        let mut inside: Vec<Gid> = Vec::new();
        for gid in admin.client.steps(1..=6u64) {
            admin.join(&[gid]).await;
            inside.push(gid);
            cluster.check(&admin.query().await, &inside);
        }
        admin.join(&[21, 22, 23]).await;
        inside.extend([21, 22, 23]);
        for gid in admin.client.steps(1..=6u64) {
            if inside.contains(&gid) {
                admin.leave(&[gid]).await;
                inside.retain(|inside| *inside != gid);
                cluster.check(&admin.query().await, &inside);
            }
        }
    })
    .await;
}

async fn agrees(stage: Stage) {
    let cluster = cluster(&stage);
    let all = cluster.clone();
    script(cluster.clone(), move |mut admin| async move {
        admin.join(&[1, 2, 3]).await;
        admin.join(&[4, 5, 6, 7]).await;
        admin.leave(&[2, 5]).await;
        let before = admin.query().await;
        let leads = |member: &&super::cluster::Member| member.queue.leads();
        if let Some(leader) = cluster.controllers.iter().find(leads) {
            cluster.world.crash(leader.node);
        }
        sleep(millis(1000)).await;
        let after = admin.query().await;
        cluster.stage.claim(before == after, "the next leader has the same configuration", || {
            format!("{before:?}, then {after:?}")
        });
    })
    .await;
    // The crashed server restarts and applies what it has missed.
    for member in all.controllers.iter().filter(|member| !all.world.is_up(member.node)) {
        all.world.restart(member.node);
    }
    sleep(Duration::from_secs(1)).await;
}
