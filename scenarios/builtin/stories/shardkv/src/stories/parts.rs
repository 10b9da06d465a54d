//! Shards that move in parts, and groups that are unavailable when shards arrive.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_shardkv::protocol::Limits;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

use super::admin::{Admin, brisk, millis, rough};
use super::cluster::Cluster;
use super::moves::{CALM, GROUPS, plan};
use super::plan::Plan;

/// The time in which a group must have its shards once it has a leader.
const SOON: Duration = Duration::from_secs(1);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/shards_in_parts",
            "A shard that moves in parts is complete, despite restarts and duplicates",
            in_parts,
        )
        .sometimes("a shard arrived in parts"),
        Story::new(
            "shardkv/silent_group",
            "A group receives its shards while another receiver is down",
            silent,
        ),
    ]
}

/// Messages carry only a few bytes of a shard, and some are duplicated. Servers take snapshots often, and
/// restart.
async fn in_parts(stage: Stage) {
    let draw = stage.world().stream("plan/parts");
    let limits = Limits { part: 6 + draw.below(30) as usize, ..Limits::default() };
    let plan = Plan { limits, shards: 3, ..plan(&stage) }.snapshots(2 + draw.below(6));
    let cluster = Cluster::new(&stage, plan);
    stage.world().links(LinkConfig { duplicate: Ratio::percent(20), ..rough() });
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..1]).await;
        admin.shuffle(&GROUPS, 5, millis(400)).await;
    });
    for _ in 0..3 {
        cluster.client(|client| async move {
            let keys = client.keys();
            client.mix(keys, 25, millis(30)).await;
        });
    }
    cluster.crashes(Cluster::servers, 5, millis(250), millis(50)).await;
    cluster.finish(CALM).await;
    if cluster.probe.ghost(|ghost| ghost.counts().parts).is_some_and(|parts| parts > 0) {
        stage.sometimes("a shard arrived in parts");
    }
}

/// Two groups are to receive shards: one elects a leader at that time, the other is cut off.
async fn silent(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { shards: 6, ..Plan::followers() });
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let (cluster, keys) = (admin.client.cluster.clone(), admin.client.keys());
        admin.join(&GROUPS[..1]).await;
        admin.client.set_all(&keys).await;
        let silent: Vec<_> = cluster.group(GROUPS[2]).iter().map(|member| member.node).collect();
        let others: Vec<_> = cluster.servers().into_iter().filter(|node| !silent.contains(node)).collect();
        cluster.world.partition(&silent, &others);
        cluster.shut(GROUPS[1]);
        admin.join(&GROUPS[1..]).await;
        let config = admin.query().await;
        sleep(millis(200)).await;
        cluster.restart(GROUPS[1]);
        let leads = || cluster.group(GROUPS[1]).iter().any(|it| it.queue.leads());
        while !leads() {
            sleep(millis(10)).await;
        }
        let (probe, gid) = (cluster.probe.clone(), GROUPS[1]);
        let lacks = || {
            let served = |shard| probe.ghost(|ghost| ghost.serving(shard) == Some(gid)).unwrap_or(true);
            let mine = (0..config.shards.len()).filter(|shard| config.shards[*shard] == gid);
            mine.filter(|shard| !served(*shard)).collect::<Vec<usize>>()
        };
        let claim = "a group with a leader receives its shards";
        let waits = || format!("group {gid} has a leader, but not its shards {:?}", lacks());
        cluster.stage.converges(SOON, claim, || lacks().is_empty(), waits).await;
        cluster.world.heal();
        admin.client.check_and_append(&keys).await;
    });
    cluster.finish(CALM).await;
}
