//! Clients whose timeout is shorter than the faults.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::LinkConfig;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::admin::{Admin, brisk, millis};
use super::cluster::{Cluster, Member};
use super::moves::{CALM, GROUPS, plan};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/clients_give_up",
            "A client that gives up reports \"not executed\" only if that is certain",
            give_up,
        )
        .sometimes("a shard moved")
        .sometimes("a put was given up for certain")
        .sometimes("a put was given up in doubt")
        .sometimes("a write was given up for certain")
        .sometimes("a write was given up in doubt"),
    ]
}

/// Shards move. Groups crash, and leaders crash or cannot reach their clients. Half of the runs use versioned
/// puts.
async fn give_up(stage: Stage) {
    let versions = stage.world().stream("plan").below(2) == 0;
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(brisk());
    cluster.script("admin", |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&GROUPS[..2]).await;
        admin.shuffle(&GROUPS, 6, millis(200)).await;
    });
    for _ in 0..4 {
        cluster.client(move |mut client| async move {
            client.clerk =
                client.cluster.clerk_with_timeout(millis(60 + below(100)), millis(150 + below(250)));
            // Operations with an unknown outcome stay open. With too many of them on one key, the checker
            // cannot decide.
            let keys = client.keys()[..6].to_vec();
            if versions {
                client.compete(keys, 15, millis(50)).await
            } else {
                client.mix(keys, 15, millis(50)).await
            }
        });
    }
    // Answers are lost. No message is duplicated, so that a write that no group accepted is certainly not
    // executed.
    let lossy = LinkConfig { loss: Ratio::percent(10), ..brisk() };
    for server in cluster.servers() {
        for client in cluster.clients.nodes().iter().skip(1) {
            stage.world().link(server, *client, lossy.clone());
        }
    }
    let draw = stage.world().stream("faults");
    for _ in stage.each("faults", 0..4) {
        sleep(about(draw, millis(200))).await;
        let gid = GROUPS[draw.below(3) as usize];
        if draw.below(2) == 0 {
            cluster.shut(gid);
            sleep(millis(100 + draw.below(300))).await;
            cluster.restart(gid);
        } else {
            deafen(&cluster, gid, millis(100 + draw.below(300))).await;
        }
    }
    cluster.finish(CALM).await;
}

/// Blocks all messages to the leader of a group, but not from it, so that the others commit what it cannot. A
/// single server crashes instead.
async fn deafen(cluster: &Cluster, gid: u64, lasts: Duration) {
    let members = cluster.group(gid);
    let leads = |member: &&Member| member.queue.leads();
    let Some(leader) = members.iter().find(leads).map(|member| member.node) else { return };
    let others: Vec<_> = members.iter().map(|member| member.node).filter(|node| *node != leader).collect();
    if others.is_empty() {
        cluster.world.crash(leader);
    } else {
        cluster.world.partition_one_way(&others, &[leader]);
    }
    sleep(lasts).await;
    cluster.world.heal();
    if !cluster.world.is_up(leader) {
        cluster.world.restart(leader);
    }
}
