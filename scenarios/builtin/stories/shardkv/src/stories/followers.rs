//! The pace of groups that follow a controller: they neither idle while there is work, nor work while they must wait.

use std::cell::Cell;
use std::time::Duration;

use stormglass_base::rsm::{Reply, encode};
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::message::{Gid, Received, StepResult};
use stormglass_shardkv::protocol::Limits;
use stormglass_shardkv::spec::{Ghost, Phase};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Admin, millis};
use super::client::Client;
use super::cluster::Cluster;
use super::moves::GROUPS;
use super::plan::Plan;
use super::scripted::{ROUND_TRIP, expect, scripted, until, within};

/// The timeout of a group's messages. A pause between two of them is then longer than a round trip.
const PATIENCE: Duration = Duration::from_secs(1);

/// The time in which a group learns of a new configuration: twice the interval at which it asks.
const NOTICE: Duration = Duration::from_millis(200);

/// The time of a request to another cluster and of an entry in a log.
const STEP: Duration = ROUND_TRIP.saturating_mul(2);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/pace_of_parts",
            "The parts of a shard follow each other at once, and each lost one costs one timeout",
            pace_of_parts,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/backlog",
            "A group writes nothing while it waits for another, and then catches up at once",
            backlog,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/laggards",
            "A group that lags behind takes the shards of later configurations, and catches up",
            laggards,
        )
        .requires_fair_schedule(),
    ]
}

/// Returns a plan with one shard and two groups of one server.
fn plan() -> Plan {
    Plan { shards: 1, groups: GROUPS[..2].to_vec(), patience: PATIENCE, ..Plan::followers() }.members(1)
}

/// A shard of many parts moves, and moves back while some of them are lost. A third move is interrupted.
async fn pace_of_parts(stage: Stage) {
    let draw = stage.world().stream("plan");
    let (part, parts) = (50 + draw.below(50) as usize, 30);
    let plan = Plan { limits: Limits { part, ..Limits::default() }, ..plan() };
    let members = stage.server_count(1, 2 * draw.below(2));
    scripted(&stage, plan.members(members), async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        admin.join(&GROUPS[..1]).await;
        admin.join(&GROUPS[1..2]).await;
        // The key and the clerk's request take less than a part.
        admin.client.set_to("k", &"v".repeat(part * (parts as usize - 1))).await;
        for (gid, losses) in [(GROUPS[1], 0), (GROUPS[0], 4)] {
            for loss in 0..u64::from(losses) {
                let kind = ["Install", "Install reply"][draw.below(2) as usize];
                cluster.world.rule(Rule::new(Fate::Drop).kind(kind).nth(1 + 7 * loss + draw.below(2)));
            }
            admin.move_shard(0, gid).await;
            let (start, before) = (cluster.world.now(), cluster.requests("Install"));
            admin.completes().await;
            // Each loss costs a message, and in a larger group a search for the leader, as does the first part.
            let most = u64::from(parts + losses) + (members - 1) * u64::from(losses + 1);
            cluster.check_requests("each part is sent once, to the leader", "Install", before, most);
            // A larger group replicates each part, and a redirection doubles the next timeout.
            let replication =
                if members == 1 { Duration::ZERO } else { ROUND_TRIP * parts + PATIENCE * losses / 4 };
            let (took, most) = (
                cluster.world.now() - start,
                NOTICE + STEP * parts + replication + PATIENCE * 5 / 4 * losses,
            );
            cluster.stage.claim(took <= most, "a transfer waits only for answers", || {
                format!("{parts} parts with {losses} losses took {took:?}, and at most {most:?} are expected")
            });
        }
        if cluster.stage.step_enabled("interrupted move") {
            resume_without_controller(&mut admin).await;
        }
        admin.client.get("k").await;
    })
    .await;
}

/// The controller goes down during a move. Then the sender ceases to lead its group, and is elected again.
async fn resume_without_controller(admin: &mut Admin) {
    let cluster = admin.client.cluster.clone();
    let (world, [old, new, _]) = (cluster.world, GROUPS);
    cluster.shut(new);
    admin.move_shard(0, new).await;
    let is_frozen = || cluster.probe.ghost(|ghost| ghost.held(0, old).phase == Phase::Frozen) == Some(true);
    admin.client.perform("start of the move", until(is_frozen)).await;
    sleep(NOTICE).await;
    cluster.controllers.iter().for_each(|member| world.crash(member.node));

    let mut followers = cluster.group(old);
    followers.retain(|member| !member.queue.leads());
    // A server without peers leads until it crashes.
    if followers.is_empty() {
        cluster.shut(old);
    }
    for follower in followers {
        world.crash(follower.node);
        world.rule(Rule::new(Fate::Drop).kind("RequestVote").from(follower.node));
    }
    sleep(PATIENCE * 2).await;
    cluster.restart(old);
    cluster.restart(new);
    let has_arrived = || cluster.probe.ghost(|ghost| ghost.serving(0)) == Some(Some(new));
    admin.client.perform("end of the move without the controller", until(has_arrived)).await;
    cluster.controllers.iter().for_each(|member| world.restart(member.node));
    admin.completes().await;
}

/// The group that is to receive the shard is down while the configuration changes many times.
async fn backlog(stage: Stage) {
    let changes = 15 + stage.world().stream("plan").below(10) as u32;
    scripted(&stage, plan(), async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        let (stage, [old, new, _]) = (&cluster.stage, GROUPS);
        admin.join(&[old]).await;
        admin.join(&[new]).await;
        admin.client.append("k").await;
        cluster.shut(new);
        for _ in 0..changes {
            admin.move_shard(0, new).await;
        }
        sleep(NOTICE).await;
        let (entries, before) = (log_length(&cluster, old), cluster.requests("Install"));
        sleep(PATIENCE * 8).await;
        // After three shorter ones, a pause lasts at least an eighth of the timeout.
        cluster.check_requests("a group pauses between its attempts", "Install", before, 8 * 8 + 4);
        expect(stage, "the log of a group that waits does not grow", log_length(&cluster, old), entries);

        cluster.restart(new);
        cluster.elected(&cluster.group(new)).await;
        let has_arrived = || cluster.probe.ghost(|ghost| ghost.serving(0)) == Some(Some(new));
        within(&admin.client, PATIENCE / 2, "a group that is back soon gets its shard", until(has_arrived))
            .await;
        let (start, latest) = (cluster.world.now(), admin.query().await.num);
        let has_caught_up = |gid: &Gid| cluster.probe.ghost(|ghost| ghost.adopted(*gid)) == Some(latest);
        admin.client.perform("adoption", until(|| [old, new].iter().all(has_caught_up))).await;
        let (took, most) = (cluster.world.now() - start, NOTICE + STEP * changes);
        stage.claim(took <= most, "a group adopts one waiting configuration after the other", || {
            format!("{changes} configurations took {took:?}, and at most {most:?} are expected")
        });
        admin.client.check_and_append(&["k".into()]).await;
    })
    .await;
}

/// The shard arrives at a group that has not heard of the move, and comes back to one that has not heard that it
/// arrived. Each learns the truth either between two parts or after the last one.
async fn laggards(stage: Stage) {
    let draw = stage.world().stream("plan");
    let plan = Plan { limits: Limits { part: 20, ..Limits::default() }, patience: millis(50), ..plan() };
    scripted(&stage, plan, async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        let (world, [old, new, _]) = (cluster.world, GROUPS);
        let node = |gid| cluster.group(gid)[0].node;
        let arrives = async |client: &mut Client, gid| {
            if draw.below(2) == 0 {
                let has_begun = |ghost: &Ghost| ghost.arrived(0, gid, ghost.current()) > Some(0);
                client.perform("first part", until(|| cluster.probe.ghost(has_begun) == Some(true))).await;
            } else {
                let serves = || cluster.probe.ghost(|ghost| ghost.serving(0)) == Some(Some(gid));
                client.perform("last part", until(serves)).await;
                client.check_and_append(&["k".into()]).await;
            }
        };
        admin.join(&[old]).await;
        admin.completes().await;
        let deaf = world.rule(Rule::new(Fate::Drop).kind("Poll reply").to(node(new)));
        admin.join(&[new]).await;
        admin.client.set_to("k", &"v".repeat(800)).await;
        let whole = encode(&Reply::Done(StepResult::Done(Received::Whole)));
        // From the answer to the last part on, all answers are lost.
        let (answers, is_lost) = (Rule::new(Fate::Drop).kind("Install reply"), Cell::new(false));
        let unconfirmed = world.rule(answers.to(node(old)).matching(move |reply| {
            is_lost.set(is_lost.get() || reply.payload.ends_with(&whole));
            is_lost.get()
        }));
        admin.move_shard(0, new).await;
        arrives(&mut admin.client, new).await;
        world.remove_rule(deaf);
        admin.move_shard(0, old).await;
        arrives(&mut admin.client, old).await;
        world.remove_rule(unconfirmed);
        admin.completes().await;
        admin.client.check_and_append(&["k".into()]).await;
    })
    .await;
}

fn log_length(cluster: &Cluster, gid: Gid) -> Option<u64> {
    cluster.group(gid)[0].queue.status().map(|status| status.last_index)
}
