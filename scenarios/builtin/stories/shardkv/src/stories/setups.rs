//! Groups whose settings are unusual or wrong.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_base::rsm::Reply;
use stormglass_harness::{Stage, Story};
use stormglass_raft as raft;
use stormglass_raft::protocol::ReadProof;
use stormglass_shardkv::client::{ChangeOutcome, WriteError};
use stormglass_shardkv::message::{ConfigChange, Get, Query};
use stormglass_shardkv::protocol::{LeaseConfig, Limits};
use stormglass_shardkv::server::{ControllerConfig, GroupConfig, run};
use stormglass_shardkv::spec::Probe;
use stormglass_sim::NodeId;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::admin::{Admin, Operator, millis};
use super::cluster::{Cluster, Member, REPLY};
use super::plan::{Design, Plan};
use super::scripted::{expect, scripted, until};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/too_few_shards",
            "A move waits for a group that lacks the shard, and ends once the group is set up rightly",
            too_few_shards,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/own_settings",
            "A group keeps its own limits and pace, even for a shard that exceeds them",
            own_settings,
        )
        .requires_fair_schedule(),
        Story::new("shardkv/proofs_of_reads", "Reads are confirmed in the way that is configured", proofs)
            .requires_fair_schedule(),
        Story::new(
            "shardkv/mixed_peers",
            "Servers of different groups and of the controller do not elect each other",
            mixed_peers,
        ),
    ]
}

/// Starts group 2 with one server, whose configuration `adjust` changes at each start.
fn start_second(cluster: &Cluster, adjust: impl Fn(GroupConfig) -> GroupConfig + 'static) -> NodeId {
    let (usual, plan) = (cluster.group_config(2), cluster.plan.clone());
    cluster.world.node("g2s1", move || {
        let group = adjust(usual.clone());
        let server = plan.dress(group.server(plan.protocol(1), [(1, "g2s1:7000".into())].into()));
        async move { drop(run(group, server).await) }
    })
}

/// Group 2 runs with one shard in place of two when it is to receive the second, and when a controller takes it back.
async fn too_few_shards(stage: Stage) {
    let draw = stage.world().stream("plan");
    let design = [Design::Store, Design::Followers(1)][draw.below(2) as usize];
    let lease = (draw.below(3) > 0).then_some(LeaseConfig { duration: millis(4000), drift_ppm: 1000 });
    scripted(
        &stage,
        Plan { design, lease, shards: 2, ..Plan::store() }.members(1),
        async move |mut client| {
            let (cluster, keys, is_wrong) = (client.cluster.clone(), client.keys(), Rc::new(Cell::new(true)));
            let wrong = is_wrong.clone();
            // A group that follows the controller would notice its mistake and stop.
            let node = start_second(&cluster, move |group| {
                if wrong.get() {
                    GroupConfig { shards: 1, controller: Vec::new(), probe: Probe::disabled(), ..group }
                } else {
                    group
                }
            });
            let restart = |wrong| {
                is_wrong.set(wrong);
                cluster.world.crash(node);
                cluster.world.restart(node);
            };
            if design != Design::Store {
                let mut admin = Admin::new(client);
                admin.join(&[1]).await;
                admin.client.set_all(&keys).await;
                admin.join(&[2]).await;
                sleep(millis(1500)).await;
                restart(false);
                return admin.client.check_and_append(&keys).await;
            }
            let operator = Operator::new(client.second());
            client.set_all(&keys).await;
            for joins in [true, false] {
                restart(true);
                let outcome = if joins { operator.join(&[2]).await } else { operator.leave(&[2]).await };
                expect(
                    &cluster.stage,
                    "a change whose shard cannot move stays open",
                    outcome,
                    ChangeOutcome::Unknown,
                );
                if lease.is_some() {
                    // The holder of the lease has no rival, so it must not say that another controller is at work.
                    let outcome = operator.change(&ConfigChange::Move(0, 1)).await;
                    let claim = "a controller that cannot complete an open change says so";
                    expect(&cluster.stage, claim, outcome, ChangeOutcome::Unknown);
                }
                restart(false);
                operator.recover().await;
                client.check_and_append(&keys).await;
            }
        },
    )
    .await;
}

/// A shard moves to a group with the smallest limits, which is far from the controller, and back.
async fn own_settings(stage: Stage) {
    let poll = millis([20, 1000][stage.world().stream("plan").below(2) as usize]);
    let plan = Plan { groups: vec![1], shards: 1, ..Plan::followers() }.members(1).snapshots(3);
    scripted(&stage, plan, async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        let (stage, world, controller) = (&cluster.stage, cluster.world, cluster.controllers[0].node);
        let limits = Limits { clerks: 0, bytes: 40, part: 0 };
        let node = start_second(&cluster, move |group| GroupConfig { poll, limits, ..group });
        world.link(node, controller, LinkConfig::with_latency(Latency::Constant(millis(50))));
        admin.join(&[1]).await;
        admin.client.set_to("k", &"v".repeat(100)).await;
        admin.join(&[2]).await;
        admin.move_shard(0, 2).await;
        admin.settles().await;
        for length in [90, 90, 70, 50] {
            let (clerk, claim) =
                (&mut admin.client.clerk, "a shard above its limit may shrink, and not grow");
            expect(stage, claim, clerk.set("k", &"w".repeat(length)).await, Ok(()));
            expect(stage, claim, clerk.append("k", "w").await, Err(WriteError::Full));
            if length == 70 && stage.fault_enabled("restart") {
                world.crash(node);
                world.restart(node);
            }
        }
        let has_caught_up = || cluster.probe.ghost(|ghost| ghost.adopted(2) == ghost.current()) == Some(true);
        admin.client.perform("adoption", until(has_caught_up)).await;
        let before = world.sent(node, controller).messages;
        sleep(poll * 4).await;
        let asked = world.sent(node, controller).messages - before;
        stage.claim(asked <= 5, "a group asks the controller at its interval", || {
            format!("{asked} times in four intervals")
        });
        admin.leave(&[2]).await;
        admin.client.check_and_append(&["k".into()]).await;
        admin.completes().await;
        admin.client.get("k").await;
    })
    .await;
}

/// A client reads, and then asks leaders that have just been cut off from their followers.
async fn proofs(stage: Stage) {
    let reads = [None, Some(ReadProof::Quorum), Some(ReadProof::Lease)]
        [stage.world().stream("plan").below(3) as usize];
    scripted(&stage, Plan { reads, groups: vec![1], shards: 1, ..Plan::followers() }, async move |client| {
        let (cluster, mut admin) = (client.cluster.clone(), Admin::new(client));
        let (stage, world, group) = (&cluster.stage, cluster.world, cluster.group(1));
        admin.join(&[1]).await;
        admin.client.set("k").await;
        let entries = || group.iter().filter_map(|it| it.queue.status()).map(|it| it.last_index).max();
        let before = entries();
        admin.client.get("k").await;
        expect(
            stage,
            "a read enters the log only if that is configured",
            entries() > before,
            reads.is_none(),
        );

        let cut_off = |members: &[Member]| {
            let leads = |it: &&Member| it.queue.leads();
            let (leaders, others): (Vec<_>, Vec<_>) = members.iter().partition(leads);
            world.partition(&[leaders[0].node], &others.iter().map(|it| it.node).collect::<Vec<_>>());
            format!("{}:7000", world.name(leaders[0].node))
        };
        let claim = "only a read by lease trusts the leader's clock";
        let reply = rpc::call(&cut_off(&group), &Get { key: "k".into() }, REPLY).await;
        expect(stage, claim, matches!(reply, Ok(Reply::Done(_))), reads == Some(ReadProof::Lease));
        let reply = rpc::call(&cut_off(&cluster.controllers), &Query { num: None }, REPLY).await;
        expect(stage, claim, matches!(reply, Ok(Reply::Done(_))), false);
    })
    .await;
}

/// One server of the controller and one of each of two groups are given each other as peers.
async fn mixed_peers(stage: Stage) {
    let (world, plan) = (stage.world(), Plan::followers());
    let servers = super::plan::members("s", 3, |id, peers| {
        let name = format!("s{id}");
        if id == 3 {
            let server = plan.dress(ControllerConfig::new(1).server(plan.protocol(id), peers));
            return (
                server.door.clone(),
                stormglass_kit::start_server(world, &name, server, raft::server::run),
            );
        }
        let server = plan.dress(GroupConfig::new(id, 1).server(plan.protocol(id), peers));
        (server.door.clone(), stormglass_kit::start_server(world, &name, server, raft::server::run))
    });
    sleep(plan.heartbeat * 20).await;
    let leader = servers.iter().find_map(|server| server.queue.status()?.leader);
    expect(&stage, "servers of different clusters elect no leader", leader, None);
}
