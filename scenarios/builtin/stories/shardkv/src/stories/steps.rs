//! The steps of a move, sent by hand: too early, twice, too late, and to the wrong group.

use std::fmt::Debug;

use stormglass_base::rsm::Reply;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::message::StepResult::{self, Done, Gone, Never, Stale};
use stormglass_shardkv::message::{Config, Delete, Freeze, Gid, Install, Num, Part, Received};
use stormglass_shardkv::protocol::Limits;
use stormglass_sim::net::rpc::Request;

use super::cluster::Cluster;
use super::controllers;
use super::plan::Plan;
use super::scripted::{expect, scripted};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/steps_out_of_turn",
            "A group distinguishes duplicate, late and invalid steps",
            out_of_turn,
        )
        .requires_fair_schedule(),
    ]
}

/// Shard 0 begins to move from group 1 to group 2 for configuration 2, and moves for configuration 3. Shard 1 is empty.
async fn out_of_turn(stage: Stage) {
    let draw = stage.world().stream("plan");
    let limits = Limits { part: 20 + draw.below(30) as usize, ..Limits::default() };
    let plan = Plan { limits, groups: vec![1, 2], shards: 2, ..controllers::plan(&stage) };
    scripted(&stage, plan.snapshots(2 + draw.below(20)), async |mut client| {
        let (cluster, key) = (client.cluster.clone(), client.keys().remove(0));
        impossible(&cluster).await;
        client.set_to(&key, &"v".repeat(100)).await;
        let parts = cluster.freeze(1, 0, 2).await;
        step(&cluster, 1, install(2, &parts[0]), Stale).await;
        step(&cluster, 1, delete(3), Never).await;
        step(&cluster, 2, install(2, &parts[0]), Done(after(&parts[0]))).await;

        let again = cluster.freeze(1, 0, 3).await;
        expect(&cluster.stage, "a frozen shard does not change", &again, &parts);
        step(&cluster, 1, freeze(2), Stale).await;
        step(&cluster, 1, delete(2), Stale).await;
        step(&cluster, 2, install(3, &parts[1]), Done(Received::Until(0))).await;
        step(&cluster, 2, install(3, &parts[parts.len() - 1]), Done(Received::Until(0))).await;
        step(&cluster, 2, install(2, &parts[1]), Stale).await;
        for part in &parts {
            step(&cluster, 2, install(3, part), Done(after(part))).await;
            step(&cluster, 2, install(3, &parts[0]), Done(after(part))).await;
        }
        step(&cluster, 1, delete(3), Done(())).await;
        too_late(&cluster, &parts[0]).await;
        // The move for configuration 2 ended after one part.
        let taken = || cluster.probe.ghost(|ghost| ghost.counts().parts);
        expect(&cluster.stage, "each part is taken once", taken(), Some(1 + parts.len() as u64));

        let (before, part) = (taken(), cluster.freeze(1, 1, 3).await.remove(0));
        step(&cluster, 2, Install { shard: 1, num: 3, part }, Done(Received::Whole)).await;
        expect(&cluster.stage, "a small shard arrives in one piece", taken(), before);
        let config = Config { shards: vec![2, 2], groups: cluster.named(&[2]), ..cluster.first() };
        client.clerk = cluster.clerk_with_config(config);
        client.check_and_append(&client.keys()).await;
    })
    .await;
}

/// Sends steps for a shard that does not exist, that is elsewhere, or that is not frozen, and bytes that are no shard.
async fn impossible(cluster: &Cluster) {
    let part = Part { from: 0, total: 3, bytes: vec![0xff; 3].into() };
    step(cluster, 1, Freeze { shard: 2, ..freeze(2) }, Never).await;
    step(cluster, 2, Install { shard: 2, ..install(2, &part) }, Never).await;
    step(cluster, 1, Delete { shard: 2, num: 2 }, Never).await;
    step(cluster, 2, freeze(2), Never).await;
    step(cluster, 2, delete(2), Never).await;
    step(cluster, 1, delete(2), Never).await;
    step(cluster, 1, install(2, &part), Stale).await;
    step(cluster, 2, install(2, &part), Never).await;
}

/// Sends steps after shard 0 has moved for configuration 3.
async fn too_late(cluster: &Cluster, part: &Part) {
    step(cluster, 1, delete(3), Done(())).await;
    step(cluster, 1, freeze(2), Stale).await;
    step(cluster, 1, freeze(3), Gone).await;
    step(cluster, 1, freeze(4), Never).await;
    step(cluster, 1, install(3, part), Stale).await;
    step(cluster, 2, install(2, part), Stale).await;
    step(cluster, 2, freeze(3), Stale).await;
    step(cluster, 2, delete(3), Never).await;
}

/// Sends a step, sometimes after the group has lost its power, and checks the answer.
async fn step<T, R>(cluster: &Cluster, gid: Gid, request: R, expected: StepResult<T>)
where
    T: PartialEq + Debug,
    R: Request<Reply = Reply<StepResult<T>>> + Debug,
{
    if cluster.world.stream("power").below(12) == 0 && cluster.stage.fault_enabled("power loss") {
        cluster.group(gid).iter().for_each(|member| cluster.world.power_off(member.node));
        cluster.restart(gid);
    }
    let found = cluster.ask(gid, &request).await;
    cluster.stage.claim(found == expected, "the answer to a step tells the state of the shard", || {
        format!("group {gid} answered {request:?} with {found:?} instead of {expected:?}")
    });
}

/// Returns what a group has received once it has this part.
fn after(part: &Part) -> Received {
    let end = part.from + part.bytes.len() as u64;
    if end == part.total { Received::Whole } else { Received::Until(end) }
}

fn freeze(num: Num) -> Freeze {
    Freeze { shard: 0, num, from: 0 }
}

fn install(num: Num, part: &Part) -> Install {
    Install { shard: 0, num, part: part.clone() }
}

fn delete(num: Num) -> Delete {
    Delete { shard: 0, num }
}
