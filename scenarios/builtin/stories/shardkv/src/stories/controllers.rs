//! Controllers without a server of their own: they compete, are delayed, and die half-way.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_shardkv::message::ConfigChange;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::admin::{Operator, brisk, millis, rough};
use super::cluster::Cluster;
use super::plan::Plan;

const CALM: Duration = Duration::from_secs(60);
pub(super) const GROUPS: [u64; 3] = [1, 2, 3];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/controller_under_load",
            "No write is lost while a controller moves shards",
            under_load,
        )
        .sometimes("a shard moved"),
        Story::new(
            "shardkv/freeze_among_writes",
            "A write that is applied after the freeze of its shard is refused",
            overtaken,
        ),
        Story::new(
            "shardkv/late_copies",
            "Late copies of a controller's messages change nothing",
            late_copies,
        ),
        Story::new(
            "shardkv/controllers_compete",
            "Configurations take effect one after the other, even if controllers compete or stop",
            compete,
        )
        .sometimes("shardkv: a controller recovers"),
        Story::new(
            "shardkv/controllers_die",
            "When a controller dies, the next one completes its change",
            die,
        )
        .sometimes("shardkv: a controller recovers"),
    ]
}

/// Returns a plan with three groups of one or three servers.
pub(super) fn plan(stage: &Stage) -> Plan {
    let members = if stage.world().stream("plan/members").below(3) == 0 { 3 } else { 1 };
    Plan { groups: GROUPS.to_vec(), shards: 6, ..Plan::store() }.members(members)
}

/// Starts a controller that changes the configuration `times` times.
pub(super) fn moves_on(cluster: &Cluster, times: usize, pace: Duration) -> NodeId {
    cluster.script("boss", move |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        operator.shuffle(&GROUPS, times, pace).await;
    })
}

pub(super) fn competitors(cluster: &Cluster, clients: usize, operations: usize) {
    for _ in 0..clients {
        cluster.client(move |client| async move {
            let keys = client.keys();
            client.compete(keys, operations, millis(15)).await;
        });
    }
}

async fn under_load(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(rough());
    moves_on(&cluster, 8, millis(100));
    competitors(&cluster, 3, 30);
    cluster.finish(CALM).await;
}

/// One shard moves back and forth while many clients write to it, so that the log has writes before and after
/// each freeze.
async fn overtaken(stage: Stage) {
    let cluster = Cluster::new(&stage, Plan { groups: vec![1, 2], shards: 1, ..Plan::store() });
    stage.world().links(brisk());
    cluster.script("boss", |client| async move {
        let mut operator = Operator::new(client);
        operator.init().await;
        operator.join(&[2]).await;
        for round in operator.client.steps(0..6) {
            _ = operator.change(&ConfigChange::Move(0, 1 + round % 2)).await;
            sleep(millis(40)).await;
        }
    });
    for _ in 0..5 {
        cluster.client(|mut client| async move {
            let key = client.keys()[0].clone();
            for _ in client.steps(0..20) {
                client.append(&key).await;
            }
            client.get(&key).await;
        });
    }
    cluster.finish(CALM).await;
}

/// Some copies of the controller's messages arrive late.
async fn late_copies(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(brisk());
    let operator = moves_on(&cluster, 12, millis(100));
    competitors(&cluster, 2, 30);
    let latency = Latency::TwoHumped {
        fast: (millis(1), millis(8)),
        slow: (millis(200), millis(1500)),
        slow_share: Ratio::percent(20),
    };
    let late = LinkConfig { duplicate: Ratio::percent(40), ..LinkConfig::with_latency(latency) };
    for server in cluster.servers() {
        stage.world().link(operator, server, late.clone());
    }
    cluster.finish(CALM).await;
}

async fn compete(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(rough());
    let store = cluster.store;
    let mut operators = Vec::new();
    for number in 0..3 {
        operators.push(cluster.script(&format!("boss{number}"), |client| async move {
            let mut operator = Operator::new(client);
            operator.init().await;
            operator.shuffle(&GROUPS, 5, millis(60)).await;
        }));
    }
    competitors(&cluster, 2, 25);
    let draw = stage.world().stream("trouble");
    for _ in stage.each("trouble", 0..6) {
        sleep(about(draw, millis(100))).await;
        let operator = operators[draw.below(3) as usize];
        if draw.below(2) == 0 {
            hold_up(cluster.world, operator, about(draw, millis(300))).await;
        } else if let Some(store) = store {
            cluster.world.partition(&[operator], &[store]);
            sleep(about(draw, millis(300))).await;
            cluster.world.heal();
        }
    }
    // A controller may have stopped half-way. Another one completes its change.
    cluster.script("heir", |client| async move {
        let operator = Operator::new(client);
        operator.recover().await;
    });
    cluster.finish(CALM).await;
}

/// Controllers die one after the other, at random moments.
async fn die(stage: Stage) {
    let cluster = Cluster::new(&stage, plan(&stage));
    stage.world().links(brisk());
    competitors(&cluster, 2, 25);
    cluster.script("heir", |client| async move {
        let mut successor = Operator::new(client);
        successor.init().await;
        let cluster = successor.client.cluster.clone();
        let draw = cluster.world.stream("deaths");
        for death in successor.client.steps(0..4) {
            let node = cluster.script(&format!("boss{death}"), |client| async move {
                Operator::new(client).shuffle(&GROUPS, 5, millis(20)).await;
            });
            sleep(about(draw, millis(150))).await;
            cluster.world.crash(node);
        }
        successor.complete_posted(async {}).await;
        let keys = successor.client.keys();
        successor.client.read_all(&keys).await;
    });
    cluster.finish(CALM).await;
}

/// Pauses a node for a while.
pub(super) async fn hold_up(world: World, node: NodeId, lasts: Duration) {
    world.pause(node);
    sleep(lasts).await;
    world.resume(node);
}
