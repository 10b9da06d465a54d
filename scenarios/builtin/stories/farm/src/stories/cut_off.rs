//! The failure for which leases exist: machines that still run, and that clients still reach, are taken for failed. They must
//! stop to answer before others change what they have read.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_farm::message::Op;
use stormglass_harness::{Stage, Story};
use stormglass_sim::NodeId;
use stormglass_sim::chance::Stream;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "farm/cut_off",
        "Machines that are cut off from their peers but not from clients are removed, and serve no stale data",
        run,
    )
    .requires_fair_schedule()
    .sometimes("the manager was cut off")
    .sometimes("another machine was cut off")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 3, true));
    let stream = world.stream("moment");
    cluster.settles(Duration::from_secs(20)).await;
    let cut = choose(&cluster, stream);
    let is_manager = cut.contains(&cluster.configuration().manager);
    stage.sometimes(if is_manager { "the manager was cut off" } else { "another machine was cut off" });
    let (cut_nodes, rest): (Vec<_>, Vec<_>) =
        (0..).zip(&cluster.machines).partition(|(index, _)| cut.contains(index));
    let [cut_nodes, rest] =
        [cut_nodes, rest].map(|nodes| nodes.into_iter().map(|(_, node)| *node).collect::<Vec<_>>());

    // Leases end as late as they can: the clocks of these machines are slow, and those of the others are fast.
    cut_nodes.iter().for_each(|node| world.skew(*node, ClockFault::Drift(-100_000)));
    rest.iter().for_each(|node| world.skew(*node, ClockFault::Drift(100_000)));
    let is_over = Rc::new(Cell::new(false));
    for (number, key) in super::KEYS.iter().enumerate() {
        let over = is_over.clone();
        cluster.client_of(cut.clone(), &format!("neighbour{number}"), move |mut client| async move {
            while !over.get() {
                client.transact(&[Op::Read { key: (*key).into() }]).await;
                sleep(Duration::from_millis(2)).await;
            }
        });
    }
    for number in 0..2 {
        let others = (0..cluster.machines.len() as u32).filter(|machine| !cut.contains(machine));
        cluster.client_of(others, &format!("writer{number}"), |client| async move {
            client.compete(&super::KEYS[..3], 60).await;
        });
    }
    sleep(Duration::from_millis(300 + stream.below(500))).await;
    disturb(&cluster, stream, &cut_nodes, &rest).await;
    world.partition(&cut_nodes, &rest);
    if cut.len() > 1 {
        world.partition(&cut_nodes, &cluster.service);
    }
    let is_removed = || !cut.iter().any(|machine| cluster.configuration().machines.contains_key(machine));
    let progress = || format!("{:?}", cluster.configuration());
    // The paper promises this if the others have all regions. A machine that has just restarted may have been left out of the
    // configuration, or still copy its regions.
    let waits_from = world.now() + Duration::from_secs(4);
    let waits = || world.now() >= waits_from && cluster.may_need(&cut);
    let (limit, ends) = (Duration::from_secs(5), || is_removed() || waits());
    stage.converges(limit, "the machines are removed", ends, progress).await;
    if is_removed() {
        let before = cluster.counts().committed;
        let goes_on = || cluster.counts().committed > before + 3;
        stage.converges(Duration::from_secs(10), "transactions go on without them", goes_on, progress).await;
    }
    sleep(Duration::from_millis(stream.below(500))).await;
    world.heal();
    world.links(LinkConfig::default());
    cluster.machines.iter().for_each(|node| world.skew(*node, ClockFault::Drift(0)));
    is_over.set(true);
    cluster.finish(&super::KEYS[..3]).await;
}

/// Chooses one machine, or the manager and another one if the others have all regions.
fn choose(cluster: &Cluster, stream: Stream) -> Vec<u32> {
    let (configuration, count) = (cluster.configuration(), cluster.machines.len() as u32);
    let other = (configuration.manager + 1 + stream.below(u64::from(count) - 1) as u32) % count;
    let pair = vec![configuration.manager, other];
    let has_others = |region| configuration.replicas(region).any(|machine| !pair.contains(&machine));
    let mut regions = 0..configuration.regions.len() as u32;
    match stream.below(4) {
        0 => vec![configuration.manager],
        1 if count > 3 && regions.all(has_others) => pair,
        _ => vec![other],
    }
}

/// Makes the others change the configuration at once, and not when a lease has ended: the process of one of them restarts. If two
/// machines are cut off, the rest needs all that it has to go on.
/// Sometimes the last lease of the machine that is cut off arrives late.
async fn disturb(cluster: &Cluster, stream: Stream, cut: &[NodeId], rest: &[NodeId]) {
    let world = cluster.world();
    let manager = cluster.machines[cluster.configuration().manager as usize];
    let is_slow = stream.below(2) == 0;
    if is_slow {
        let config = LinkConfig::with_latency(Latency::Constant(Duration::from_millis(95)));
        cut.iter().for_each(|node| world.link(manager, *node, config.clone()));
        sleep(Duration::from_millis(115)).await;
    }
    if let Some(restarted) = rest.iter().find(|node| **node != manager)
        && cut.len() == 1
        && cluster.stage.fault_enabled("restart")
    {
        world.crash(*restarted);
        world.restart(*restarted);
    }
    // A machine asks again some 40 ms after the reply: before that, it is cut off.
    sleep(Duration::from_millis(if is_slow { 25 } else { stream.below(60) })).await;
}
