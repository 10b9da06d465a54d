//! Reads at servers that may no longer lead.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_raft::protocol::ReadProof;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::background::{late, millis};
use super::cluster::{Plan, RaftCluster};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/old_leader_returns",
            "A former leader answers no stale reads, and its entries are refused",
            returns,
        )
        .sometimes("a read was served")
        .sometimes("leadership changed"),
        Story::new(
            "raft/lease",
            "A lease ends before another leader is elected, if clock drift stays within its bound",
            lease,
        )
        .sometimes("a read was served")
        .sometimes("leadership changed"),
    ]
}

/// The leader is paused, isolated, or partitioned away with one follower, while the others elect another.
/// Clients read at all leaders continuously.
async fn returns(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 5));
    let stream = cluster.stream();
    if stream.below(2) == 0 {
        cluster.world.links(late(30..=250, 20));
    }
    let work = (cluster.proposals(millis(12)), cluster.reads(ReadProof::Quorum, millis(6)));
    for _ in 0..5 {
        let leader = cluster.elected(&cluster.all(), RECOVERY).await;
        sleep(about(stream, millis(150))).await;
        match stream.below(4) {
            0 => {
                if stage.fault_enabled("pause") {
                    cluster.world.pause(cluster.node(leader));
                }
                sleep(millis(200 + stream.below(600))).await;
                cluster.world.resume(cluster.node(leader));
            }
            1 => {
                let with = (leader + 1) % 5;
                let others: Vec<usize> =
                    cluster.all().into_iter().filter(|at| ![leader, with].contains(at)).collect();
                if stage.fault_enabled("partition") {
                    cluster.split(&[&[leader, with], &others]);
                }
                sleep(millis(250 + stream.below(400))).await;
                cluster.world.heal();
            }
            2 => {
                if stage.fault_enabled("partition") {
                    cluster.isolate(leader);
                }
                sleep(millis(250 + stream.below(400))).await;
                cluster.reconnect(leader);
            }
            // The next leader may know a lower commit index than this one.
            _ => {
                if stage.fault_enabled("crash") {
                    cluster.crash(leader);
                }
                sleep(about(stream, millis(300))).await;
                cluster.restart(leader);
            }
        }
    }
    drop(work);
    cluster.world.links(LinkConfig::default());
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}

/// Clocks drift within a bound of 40 %, replies are slow, and pauses are longer than a lease.
async fn lease(stage: Stage) {
    let mut plan = Plan::of(&stage, 3);
    plan.protocol.drift_ppm = 400_000;
    plan.protocol.heartbeat = millis(20);
    let cluster = RaftCluster::new(&stage, plan);
    let stream = cluster.stream();
    let quick = LinkConfig::with_latency(Latency::Uniform(millis(1), millis(2)));
    cluster.world.links(quick.clone());
    let work = (cluster.proposals(millis(8)), cluster.reads(ReadProof::Lease, millis(4)));
    for _ in 0..6 {
        let leader = cluster.elected(&cluster.all(), RECOVERY).await;
        let drifts = stream.chance(Ratio::percent(60));
        for at in cluster.all() {
            let slow = if at == leader { -160_000 } else { 160_000 };
            cluster.world.skew(cluster.node(at), ClockFault::Drift(if drifts { slow } else { 0 }));
        }
        let delay = if stream.below(2) == 0 { millis(40 + stream.below(60)) } else { millis(1) };
        for at in cluster.all().into_iter().filter(|&at| at != leader) {
            let slow = LinkConfig::with_latency(Latency::Uniform(delay, delay + millis(2)));
            cluster.world.link(cluster.node(at), cluster.node(leader), slow);
        }
        sleep(millis(100 + stream.below(100))).await;
        if stream.below(3) == 0 {
            if stage.fault_enabled("pause") {
                cluster.world.pause(cluster.node(leader));
            }
            sleep(millis(150 + stream.below(300))).await;
            cluster.world.resume(cluster.node(leader));
        } else {
            // Only messages from the leader are lost, so that replies on their way still arrive.
            let others: Vec<_> =
                cluster.nodes().into_iter().filter(|node| *node != cluster.node(leader)).collect();
            if stage.fault_enabled("partition") {
                cluster.world.partition_one_way(&[cluster.node(leader)], &others);
            }
            sleep(millis(300 + stream.below(200))).await;
        }
        cluster.world.heal();
        cluster.world.links(quick.clone());
    }
    drop(work);
    for node in cluster.nodes() {
        cluster.world.skew(node, ClockFault::Drift(0));
    }
    cluster.settle(&cluster.all(), RECOVERY).await;
    cluster.report_events();
}
