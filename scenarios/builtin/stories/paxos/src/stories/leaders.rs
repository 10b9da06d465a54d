//! Stories of servers that want to lead, and of those that no longer do.

use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_kvraft::message::ReadPath;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::group::{Client, Group, Plan, any_path, millis};

const RECOVERY: Duration = Duration::from_secs(10);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("paxos/duel", "Of several servers that want to lead, one soon succeeds", duel),
        Story::new(
            "paxos/old_leader",
            "A leader that is cut off is replaced, and what it proposed is decided everywhere or nowhere",
            old_leader,
        )
        .sometimes("paxos: a new leader fills a gap"),
        Story::new(
            "paxos/lease",
            "A leader serves reads locally only while no other leader can be elected",
            lease,
        ),
    ]
}

/// All messages take equally long, so that only the back-off separates the attempts. Servers lose their leader again and
/// again, all at the same time.
async fn duel(stage: Stage) {
    let world = stage.world();
    world.links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    let group = Group::new(&stage, Plan::of(3 + stage.server_count(0, world.stream("plan").below(3))));
    group.client(ReadPath::Quorum, |client| async move { client.work(3, 60, millis(100)).await });
    for _ in 0..3 {
        sleep(millis(500)).await;
        let leader = group.leader();
        group.power_off(leader);
        group.elects_other_than(leader, RECOVERY).await;
        group.restart(leader);
    }
    stage.clients_finish(RECOVERY).await;
    group.keeps_its_leader().await;
    group.finish(RECOVERY).await;
}

/// The leader is paused, crashes, or can send or receive nothing, while clients have many commands in progress and messages
/// are lost. Another server leads before the fault ends.
async fn old_leader(stage: Stage) {
    let world = stage.world();
    let draw = world.stream("plan");
    let group = Group::new(&stage, Plan::of(3 + 2 * stage.server_count(0, draw.below(2))));
    let lossy = LinkConfig { loss: Ratio::percent(draw.below(30)), ..LinkConfig::default() };
    world.links(lossy);
    for _ in 0..4 {
        group.client(any_path(draw), |client| async move { client.work(3, 30, millis(100)).await });
    }
    for _ in 0..4 {
        sleep(about(draw, millis(300))).await;
        // These give up early, and must then know whether their write may be executed.
        let patience = Some(millis(150 + draw.below(250)));
        let retry = Retry { reply: millis(600), patience, ..Retry::default() };
        for _ in 0..6 {
            let work = |client: Client| async move { client.work(3, 2, millis(1)).await };
            group.client_with(any_path(draw), retry, work);
        }
        sleep(millis(10 + draw.below(40))).await;
        let old = group.leader();
        let (one, all) = (group.nodes()[old], [group.nodes(), group.clients.nodes()].concat());
        let others: Vec<_> = all.into_iter().filter(|node| *node != one).collect();
        match draw.below(5) {
            _ if !stage.fault_enabled("leader") => continue,
            0 => group.power_off(old),
            1 => world.pause(one),
            2 => world.partition_one_way(&[one], &others),
            3 => world.partition_one_way(&others, &[one]),
            _ => group.isolate(old),
        }
        group.elects_other_than(old, RECOVERY).await;
        sleep(about(draw, millis(100))).await;
        world.heal();
        group.reconnect(old);
        world.resume(one);
        if !world.is_up(one) {
            group.restart(old);
        }
    }
    world.links(LinkConfig::default());
    group.finish(3 * RECOVERY).await;
}

/// Clocks drift apart as far as the servers expect, and answers to the leader are slow. The leader is cut off from the other
/// servers, at once or first in one direction, and these elect another as soon as they can. Clients still reach the old leader.
/// Those that only read stay there as long as it answers.
async fn lease(stage: Stage) {
    const DRIFT: i64 = 160_000;
    // 0.84 / 1.16 is just above 0.72.
    let plan = Plan { lease: millis(600), drift_ppm: 280_000, heartbeat: millis(20), ..Plan::of(3) };
    let (world, group) = (stage.world(), Group::new(&stage, plan));
    let (draw, nodes) = (world.stream("plan"), group.nodes());
    let retry =
        Retry { reply: millis(50), backoff: Backoff { first: millis(5), most: millis(20) }, patience: None };
    for _ in 0..3 {
        let write = |client: Client| async move { client.work(2, 90, millis(40)).await };
        group.client_with(ReadPath::Lease, retry, write);
        let read = |client: Client| async move { client.read(2, 250, millis(20)).await };
        group.client_with(ReadPath::Lease, retry, read);
    }
    for _ in 0..4 {
        sleep(about(draw, millis(300))).await;
        let old = group.leader();
        let others: Vec<usize> = (0..3).filter(|at| *at != old).collect();
        for (at, node) in nodes.iter().enumerate() {
            let drift = if at == old { -DRIFT } else { DRIFT };
            world.skew(*node, ClockFault::Drift(if draw.below(4) > 0 { drift } else { 0 }));
        }
        let delay = LinkConfig::with_latency(Latency::Constant(millis(1 + 200 * draw.below(2))));
        others.iter().for_each(|at| world.link(nodes[*at], nodes[old], delay.clone()));
        sleep(millis(300)).await;
        if stage.fault_enabled("leader") {
            if draw.below(2) == 0 {
                world.partition_one_way(&[nodes[old]], &[nodes[others[0]], nodes[others[1]]]);
                sleep(millis(250)).await;
            }
            group.isolate(old);
        }
        if draw.below(3) == 0 && stage.fault_enabled("restart") {
            others.iter().for_each(|at| {
                group.crash(*at);
                group.restart(*at);
            });
        }
        sleep(millis(900)).await;
        group.reconnect(old);
        world.links(LinkConfig::default());
    }
    nodes.into_iter().for_each(|node| world.skew(node, ClockFault::Drift(0)));
    group.finish(3 * RECOVERY).await;
}
