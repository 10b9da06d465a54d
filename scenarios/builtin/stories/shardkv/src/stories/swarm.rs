//! Stories that draw everything from the seed: the number of servers, the changes of the configuration, the
//! kinds of faults, and the clients' operations.

use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_raft::protocol::ReadProof;
use stormglass_sim::chance::{Ratio, Stream};

use super::admin::{Admin, Operator, millis};
use super::cluster::Cluster;
use super::plan::{Design, Plan};

const CALM: Duration = Duration::from_secs(60);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/swarm",
            "The store is linearizable under faults and changes of the configuration",
            followers,
        )
        .sometimes("a shard moved")
        .sometimes("a shard was deleted")
        .sometimes("a group refused a request for another group's shard"),
        Story::new("shardkv/swarm_controllers", "The same with competing controllers", store)
            .sometimes("a shard moved")
            .sometimes("a put ended as maybe")
            .sometimes("shardkv: a controller recovers"),
    ]
}

fn plan(stage: &Stage, draw: Stream, design: Design) -> Plan {
    let mut plan = if design == Design::Store { Plan::store() } else { Plan::followers() };
    plan = plan.members(stage.server_count(1, 2 * draw.below(2)));
    plan.shards = 1 + draw.below(8) as usize;
    let first = if design == Design::Store { 1 } else { 100 };
    plan.groups = (first..first + 2 + draw.below(3)).collect();
    plan.heartbeat = millis(40 + draw.below(80));
    if draw.chance(Ratio::percent(60)) {
        plan.snapshots = Some(draw.log_uniform(1.0, 40.0) as u64);
    }
    // With few clerks or little space per shard, clerks are dropped and shards become full.
    plan.limits.clerks = draw.log_uniform(2.0, 64.0) as usize;
    if draw.chance(Ratio::percent(25)) {
        plan.limits.bytes = draw.log_uniform(50.0, 1000.0) as u64;
    }
    // Lease reads need clocks with little drift. The faults of these stories do not affect clocks.
    plan.reads = [None, Some(ReadProof::Quorum), Some(ReadProof::Lease)][draw.below(3) as usize];
    plan
}

fn weather(plan: &Plan) -> Weather {
    Weather::lasting(Duration::from_secs(1), Duration::from_secs(4))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .crash_points()
        .disks()
        .pauses()
        .max_down(plan.members as usize)
}

/// Starts clients with random numbers of operations, pauses and keys.
fn clients(cluster: &Cluster, draw: Stream) {
    let versions = draw.below(2) == 0;
    for _ in 0..1 + draw.below(4) {
        let (operations, pace) = (5 + draw.below(21) as usize, millis(draw.below(120)));
        let some = 1 + draw.below(cluster.plan.shards as u64) as usize;
        cluster.client(move |client| async move {
            let keys = client.keys()[..some].to_vec();
            if versions {
                client.compete(keys, operations, pace).await
            } else {
                client.mix(keys, operations, pace).await
            }
        });
    }
}

async fn storm(cluster: &Cluster, weather: Weather) {
    let clients = cluster.clients.nodes().clone();
    stormglass_kit::warm_up(cluster.world).await;
    cluster.stage.storm(weather, &cluster.servers(), &clients).await;
    cluster.finish(CALM).await;
}

async fn followers(stage: Stage) {
    let draw = stage.world().stream("plan");
    let plan = plan(&stage, draw, Design::Followers(3));
    let (weather, gids) = (weather(&plan), plan.groups.clone());
    let cluster = Cluster::new(&stage, plan);
    clients(&cluster, draw);
    let (times, pace) = (1 + draw.below(10) as usize, millis(1 + draw.below(300)));
    cluster.script("admin", move |client| async move {
        let mut admin = Admin::new(client);
        admin.join(&gids[..1]).await;
        admin.shuffle(&gids, times, pace).await;
        admin.settles().await;
    });
    storm(&cluster, weather).await;
}

async fn store(stage: Stage) {
    let draw = stage.world().stream("plan");
    let plan = plan(&stage, draw, Design::Store);
    let (weather, gids) = (weather(&plan), plan.groups.clone());
    let cluster = Cluster::new(&stage, plan);
    clients(&cluster, draw);
    for number in 0..1 + draw.below(3) {
        let (times, pace, gids) = (1 + draw.below(6) as usize, millis(1 + draw.below(200)), gids.clone());
        cluster.script(&format!("boss{number}"), move |client| async move {
            let mut operator = Operator::new(client);
            operator.init().await;
            operator.shuffle(&gids, times, pace).await;
            operator.recover().await;
        });
    }
    storm(&cluster, weather).await;
    let checked = cluster.clone();
    cluster.script("heir", |client| async move {
        let operator = Operator::new(client);
        operator.recover().await;
        checked.check_garbage(&operator.query().await);
    });
    cluster.finish(CALM).await;
}
