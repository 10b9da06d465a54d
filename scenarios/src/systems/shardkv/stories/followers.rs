//! The pace of groups that follow a controller: they neither idle while there is work, nor work while they must wait.

use std::time::Duration;

use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;
use stormglass_systems::shardkv::message::Gid;
use stormglass_systems::shardkv::protocol::Limits;

use super::admin::Admin;
use super::cluster::Cluster;
use super::moves::GROUPS;
use super::plan::Plan;
use super::scripted::{ROUND_TRIP, expect, scripted, until};
use crate::{Stage, Story};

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
    ]
}

/// Returns a plan with one shard and two groups of one server.
fn plan() -> Plan {
    Plan { shards: 1, groups: GROUPS[..2].to_vec(), patience: PATIENCE, ..Plan::followers() }.members(1)
}

/// A shard of many parts moves, and moves back while some of them are lost.
async fn pace_of_parts(stage: Stage) {
    let draw = stage.world().stream("plan");
    let (part, parts) = (50 + draw.below(50) as usize, 30);
    let plan = Plan { limits: Limits { part, ..Limits::default() }, ..plan() };
    scripted(&stage, plan, async move |client| {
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
            let start = cluster.world.now();
            admin.settles().await;
            let (took, most) =
                (cluster.world.now() - start, NOTICE + STEP * parts + PATIENCE * 5 / 4 * losses);
            cluster.stage.claim(took <= most, "a transfer waits only for answers", || {
                format!("{parts} parts with {losses} losses took {took:?}, and at most {most:?} are expected")
            });
        }
        admin.client.get("k").await;
    })
    .await;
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
        let entries = log_length(&cluster, old);
        sleep(PATIENCE).await;
        expect(stage, "the log of a group that waits does not grow", log_length(&cluster, old), entries);

        cluster.restart(new);
        admin.settles().await;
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

fn log_length(cluster: &Cluster, gid: Gid) -> Option<u64> {
    cluster.group(gid)[0].queue.status().map(|status| status.last_index)
}
