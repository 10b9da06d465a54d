//! Shards move between groups that follow a controller, while clients read and write.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_shardkv::message::{Get, NotServed};
use stormglass_shardkv::protocol::Limits;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Admin, brisk, millis, rough};
use super::client::key_of;
use super::cluster::Cluster;
use super::plan::Plan;
use super::scripted::{expect, until};

pub(super) const CALM: Duration = Duration::from_secs(60);
pub(super) const GROUPS: [u64; 3] = [100, 101, 102];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/moves_under_load",
            "Each shard is served by one group, and no write is lost when it moves",
            under_load,
        )
        .sometimes("a shard moved")
        .sometimes("a group refused a request for another group's shard"),
        Story::new(
            "shardkv/late_delete",
            "A group that still has a copy of a shard does not serve it",
            late_delete,
        ),
        Story::new(
            "shardkv/resend_across_a_move",
            "A write is executed once, even if its resend reaches another group",
            resend,
        ),
        Story::new(
            "shardkv/fast_configurations",
            "Each configuration is carried out before the next, however fast they change",
            fast,
        ),
        Story::new(
            "shardkv/everybody_leaves",
            "A shard without a group is kept until a group joins",
            all_groups_leave,
        ),
        Story::new(
            "shardkv/forgotten_clerks",
            "A write is executed once, even if its shard remembers too few clerks",
            forgotten,
        )
        .sometimes("shardkv: a clerk was forgotten while it sent"),
        Story::new(
            "shardkv/snapshots_during_moves",
            "A server that restarts from a snapshot does not serve frozen shards",
            snapshots,
        ),
    ]
}

/// Returns a plan with groups of one or three servers.
pub(super) fn plan(stage: &Stage) -> Plan {
    let more = if stage.world().stream("plan").below(3) == 0 { 2 } else { 0 };
    Plan::followers().members(stage.server_count(1, more))
}

async fn under_load(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(rough());
    for _ in 0..3 {
        cluster.client(|client| async move {
            let keys = client.keys();
            client.mix(keys, 30, millis(20)).await;
        });
    }
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..1]).await;
        admin.shuffle(&GROUPS, 8, millis(120)).await;
    });
    cluster.crashes(Cluster::servers, 3, millis(200), millis(100)).await;
    cluster.finish(CALM).await;
}

/// The old group does not receive the confirmation of its transfers, and keeps the shard.
async fn late_delete(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(brisk());
    let key = || key_of(0, 10, 0);
    cluster.script("admin", move |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..2]).await;
        admin.settles().await;
        let silence = Rule::new(Fate::Drop).kind("Install reply").first(4);
        admin.client.cluster.world.rule(silence);
        for gid in [101, 100, 101] {
            admin.move_shard(0, gid).await;
            sleep(millis(300)).await;
        }
    });
    for number in 0..3 {
        cluster.client(move |mut client| async move {
            for _ in client.steps(0..40) {
                if number == 0 {
                    client.append(&key()).await;
                } else {
                    client.get(&key()).await;
                }
                sleep(millis(25)).await;
            }
        });
    }
    cluster.finish(CALM).await;
}

/// Answers to clients are lost while shards move.
async fn resend(stage: Stage) {
    let versions = stage.world().stream("plan").below(2) == 0;
    let cluster =
        Cluster::new(&stage, if versions { super::controllers::plan(&stage) } else { plan(&stage) });
    stage.world().links(brisk());
    let lossy = LinkConfig { loss: Ratio::percent(25), ..brisk() };
    if versions {
        super::controllers::moves_on(&cluster, 8, millis(150));
    } else {
        cluster.script("admin", |client| async move {
            let mut admin = Admin::new(client);
            admin.join(&GROUPS[..2]).await;
            admin.shuffle(&GROUPS, 10, millis(150)).await;
        });
    }
    for _ in 0..2 {
        cluster.client(move |client| async move {
            let keys = client.keys()[..3].to_vec();
            let pace = millis(10);
            if versions { client.compete(keys, 15, pace).await } else { client.mix(keys, 15, pace).await }
        });
    }
    for server in cluster.servers() {
        for client in cluster.clients.nodes().iter().skip(1) {
            stage.world().link(server, *client, lossy.clone());
        }
    }
    cluster.finish(CALM).await;
}

/// Shards remember only two or three clerks, and more write to one of them. Answers are lost, messages are
/// duplicated, and the shard moves.
async fn forgotten(stage: Stage) {
    let draw = stage.world().stream("plan");
    let (clerks, versions) = (2 + draw.below(2) as usize, draw.below(2) == 0);
    let limits = Limits { clerks, ..Limits::default() };
    let cluster = Cluster::new(&stage, Plan { limits, ..plan(&stage) });
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..2]).await;
        admin.shuffle(&GROUPS, 3, millis(400)).await;
    });
    for _ in 0..if versions { 6 } else { 4 } {
        cluster.client(move |client| async move {
            // A write of a dropped clerk stays open in the history. With too many of them on one key, the
            // checker cannot decide.
            let keys = (0..4).map(|nth| key_of(0, 10, nth)).collect();
            if versions {
                client.compete(keys, 12, millis(30)).await
            } else {
                client.mix(keys, 12, millis(30)).await
            }
        });
    }
    // A copy often arrives long before the original.
    let latency = Latency::TwoHumped {
        fast: (millis(1), millis(8)),
        slow: (millis(40), millis(200)),
        slow_share: Ratio::percent(30),
    };
    let copies = LinkConfig { duplicate: Ratio::percent(50), ..LinkConfig::with_latency(latency) };
    let lossy = LinkConfig { loss: Ratio::percent(35), ..copies.clone() };
    for server in cluster.servers() {
        for client in cluster.clients.nodes().iter().skip(1) {
            stage.world().link(*client, server, copies.clone());
            stage.world().link(server, *client, lossy.clone());
        }
    }
    cluster.finish(CALM).await;
}

async fn fast(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(rough());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..1]).await;
        sleep(millis(150)).await;
        admin.shuffle(&GROUPS, 15, millis(4)).await;
        admin.completes().await;
    });
    for _ in 0..2 {
        cluster.client(|client| async move {
            let keys = client.keys();
            client.mix(keys, 20, millis(30)).await;
        });
    }
    cluster.finish(CALM).await;
}

/// If the controller can spare a server, its first one is down all the time.
async fn all_groups_leave(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    if cluster.controllers.len() > 2 && stage.fault_enabled("crash") {
        stage.world().crash(cluster.controllers[0].node);
    }
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let keys = admin.client.keys();
        // The first group comes back to the shards that it has kept.
        for gid in GROUPS[..1].iter().copied().chain(GROUPS) {
            admin.join(&[gid]).await;
            admin.client.check_and_append(&keys[..4]).await;
            admin.leave(&[gid]).await;
        }
        let (cluster, last) = (admin.client.cluster.clone(), GROUPS[2]);
        let has_left = || cluster.probe.ghost(|ghost| ghost.adopted(last) == ghost.current()) == Some(true);
        admin.client.perform("adoption of the leave", until(has_left)).await;
        let found = cluster.ask(last, &Get { key: keys[0].clone() }).await;
        expect(&cluster.stage, "a group that has left serves nothing", found, Err(NotServed::WrongGroup));
        admin.join(&GROUPS[..2]).await;
        admin.client.read_all(&keys[..4]).await;
    });
    cluster.finish(CALM).await;
}

/// The new group is down, so that the old one keeps frozen shards, also in its snapshots.
async fn snapshots(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage).snapshots(3));
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        let (keys, cluster) = (admin.client.keys(), admin.client.cluster.clone());
        admin.join(&GROUPS[..1]).await;
        admin.client.set_all(&keys).await;
        cluster.shut(101);
        admin.join(&GROUPS[1..2]).await;
        sleep(millis(400)).await;
        cluster.shut(100);
        sleep(millis(100)).await;
        cluster.restart(100);
        sleep(millis(600)).await;
        cluster.restart(101);
        admin.client.check_and_append(&keys).await;
    });
    // Each client has one key, so that a shard of the group that is down does not delay the others.
    for shard in 0..4 {
        cluster.client(move |client| async move {
            let keys = client.keys()[shard..=shard].to_vec();
            client.mix(keys, 25, millis(40)).await;
        });
    }
    cluster.finish(CALM).await;
}
