//! The main story of the sharded store, a cluster test in which shards move. Groups either follow a replicated
//! controller, or are told by controllers that compete. The observer checks the store's invariants after every step.

use futures::FutureExt;
use futures::future::join_all;
use stormglass_base::retry::Retry;
use stormglass_harness::cluster::Cluster as ClusterTest;
use stormglass_harness::weather::Kind;
use stormglass_harness::{Stage, Story};
use stormglass_raft::protocol::ReadProof;
use stormglass_shardkv::message::ConfigChange;
use stormglass_shardkv::protocol::LeaseConfig;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::draw_losses;
use stormglass_stories_raft::generic::{self, Transient};

use super::admin::{Admin, millis};
use super::cluster::{Cluster, prompt};
use super::generic::Client;
use super::plan::Plan;
use super::unmounted::MOUNTED_AFTER;

pub(super) fn stories() -> [Story; 2] {
    let claim = "The store is linearizable under faults and changes of the configuration";
    let any_design =
        async |stage: Stage| swarm(&stage, stage.setting("controllers compete", [false, true])).await;
    let competing = async |stage| swarm(&stage, true).await;
    let stories = [
        Story::new("shardkv/swarm", claim, any_design)
            .sometimes("a shard was deleted")
            .sometimes("a group refused a request for another group's shard"),
        Story::new("shardkv/swarm_controllers", "The same with competing controllers", competing)
            .sometimes("a put ended as maybe"),
    ];
    stories.map(|story| story.sometimes("a shard moved").sometimes("shardkv: a controller recovers"))
}

async fn swarm(stage: &Stage, controllers_compete: bool) {
    let servers = Cluster::of_servers(stage, draw_plan(stage, controllers_compete));
    servers.probe.hide_operations();
    let (timeout, mut weather) =
        (generic::client_timeout(stage), generic::default_weather(stage).max_down(3));
    if servers.plan.lease.is_some() {
        weather = weather.running_clocks();
    }
    if servers.plan.has_wipes {
        weather = weather.with(Kind::Wipes);
    }
    let mut cluster = stage.cluster().weather(weather);
    cluster = if controllers_compete { compete(cluster, &servers) } else { follow(cluster, &servers) };
    for &gid in &servers.plan.groups {
        let name = format!("g{gid}");
        cluster = cluster.servers(&name, servers.group(gid).iter().map(|member| member.node)).idle(&name);
    }
    let known = servers.clone();
    let open = move || Client(known.clerk_with_retry(Retry { patience: timeout, ..prompt() }));
    if servers.plan.limits.clerks == 1 {
        // Clerks that stay would push each other out of so small a table, and most writes would be in doubt.
        generic::run(stage, cluster, move |_| Transient(open.clone())).await;
    } else {
        generic::run(stage, cluster, move |_| open()).await;
    }
    if controllers_compete {
        servers.inherit();
    } else {
        if servers.plan.is_controller_unmounted {
            sleep(MOUNTED_AFTER).await;
        }
        servers.script("admin", async |client| Admin::new(client).settles().await);
    }
    servers.finish(millis(60_000)).await;
}

fn draw_plan(stage: &Stage, controllers_compete: bool) -> Plan {
    let usual = if controllers_compete { Plan::store() } else { Plan::followers() };
    let mut plan = usual.members(stage.setting("servers per group", [1, 1, 1, 1, 1, 3]));
    plan.is_store_durable = true;
    // The store in which controllers compete is one server, which cannot survive the loss of its disk.
    match plan.members {
        _ if controllers_compete => {}
        1 => plan.is_controller_unmounted = stage.setting("unmounted controller", [false, false, true]),
        _ => (plan.has_wipes, plan.mistake) = draw_losses(stage),
    }
    plan.groups = (1..=stage.setting("groups", [2, 3])).collect();
    plan.shards = stage.setting("shards", [1, 2, 3, 6]);
    plan.snapshots = stage.setting("entries per snapshot", [None, Some(20), Some(3)]);
    plan.limits.clerks = stage.setting("clerks per shard", [32, 32, 1]);
    plan.limits.part = stage.setting("bytes per part", [4096, 64]);
    let lease = LeaseConfig { duration: millis(300), drift_ppm: 210_000 };
    plan.lease = (controllers_compete && stage.setting("lease", [false, true])).then_some(lease);
    // Raft's own leases would not survive the clocks that test those of the controllers.
    let fastest = if plan.lease.is_some() { ReadProof::Quorum } else { ReadProof::Lease };
    plan.reads = stage.setting("reads", [None, Some(ReadProof::Quorum), Some(fastest)]);
    plan
}

/// Adds the replicated controller, and operators who give it orders. The last is a join, so that some group remains.
fn follow(cluster: ClusterTest, servers: &Cluster) -> ClusterTest {
    let nodes = Vec::from_iter(servers.controllers.iter().map(|member| member.node));
    let order = |changes: u64, servers: Cluster| {
        async move |_| {
            let mut client = servers.controller_client();
            for _ in 0..changes {
                servers.decree(&mut client, servers.any_change()).await;
            }
            servers.decree(&mut client, ConfigChange::Join(servers.named(&[servers.any_group()]))).await;
            Ok(())
        }
    };
    cluster
        .servers("m", nodes)
        .setup(order(0, servers.clone()))
        .action("reconfigure", order(4, servers.clone()))
}

/// Adds the store of configurations, and machines on which operators run a controller at the same time.
fn compete(cluster: ClusterTest, servers: &Cluster) -> ClusterTest {
    let (world, first, servers) = (servers.world, servers.clone(), servers.clone());
    // After a crash, a controller completes the change that it may have left half-done.
    let recover = async |servers: Cluster| {
        servers.controller().recover().await;
        std::future::pending::<()>().await
    };
    let start = |name, servers: Cluster| world.node(name, move || recover(servers.clone()));
    let nodes = ["boss1", "boss2", "boss3"].map(|name| start(name, servers.clone()));
    let cluster = cluster.servers("boss", nodes).idle("boss").servers("store", servers.store);
    let cluster = cluster.setup(async move |_| first.controller().init(&first.first()).map(Ok).await);
    cluster.action("reconfigure", async move |_| {
        join_all(nodes.iter().map(|node| world.spawn_on(*node, servers.clone().control()))).await;
        Ok(())
    })
}
