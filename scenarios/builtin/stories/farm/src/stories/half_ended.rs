//! Failures at the end of a commit, when some machines know more of the transaction than others. Its client has the answer, so the
//! recovery must commit.

use std::time::Duration;

use stormglass_farm::machine;
use stormglass_farm::message::Configuration;
use stormglass_farm::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::KEYS;
use super::cluster::Cluster;

pub(super) fn stories() -> [Story; 2] {
    [
        Story::new(
            "farm/half_committed",
            "A transaction that one of two primaries has executed is committed, although its coordinator fails",
            half_committed,
        )
        .requires_fair_schedule(),
        Story::new(
            "farm/half_truncated",
            "A transaction that one of two regions has forgotten is committed in the other one, although its primary fails",
            half_truncated,
        )
        .requires_fair_schedule(),
    ]
}

/// Two objects in different regions, and the machine that coordinates a transaction on both.
struct Roles {
    keys: [&'static str; 2],
    coordinator: u32,
}

/// Starts machines whose messages take 5 ms, and finds roles that `fit`.
async fn start(stage: &Stage, fit: impl Fn(&Configuration, [u32; 2], u32) -> bool) -> (Cluster, Roles) {
    let choose = |config| machine::Config { regions: 4, replicas: 2, poll: Duration::ZERO, ..config };
    let cluster = Cluster::with(stage, 4, true, choose);
    cluster.settles(Duration::from_secs(20)).await;
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    let configuration = cluster.configuration();
    let pairs = KEYS.iter().flat_map(|first| KEYS.iter().map(move |second| [*first, *second]));
    let machines = || configuration.machines.keys().copied();
    let mut all = pairs.flat_map(|keys| machines().map(move |coordinator| Roles { keys, coordinator }));
    let roles = all.find(|roles| {
        let regions = roles.keys.map(|key| configuration.region_of(key));
        regions[0] != regions[1] && fit(&configuration, regions, roles.coordinator)
    });
    (cluster, roles.unwrap_or(Roles { keys: ["a", "b"], coordinator: 0 }))
}

/// Lets a client append to both objects. Waits until all backups have the transaction, and no primary executes it yet.
async fn commit_both(cluster: &Cluster, roles: &Roles) {
    let [first, second] = roles.keys;
    cluster.client_of([roles.coordinator], "client", move |mut client| async move {
        let ops = [client.append(first), client.append(second)];
        client.transact(&ops).await;
        // Later transactions in the first region alone.
        for _ in 0..4 {
            client.transact(&[client.append(first)]).await;
        }
    });
    for _ in 0..1000 {
        if cluster.ghost(Ghost::is_at_backups) {
            return;
        }
        sleep(Duration::from_millis(1)).await;
    }
}

async fn half_committed(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("moment"));
    let fit = |configuration: &Configuration, regions: [u32; 2], coordinator| {
        let primaries = regions.map(|region| configuration.primary(region));
        primaries[0] != primaries[1] && !primaries.contains(&Some(coordinator))
    };
    let (cluster, roles) = start(&stage, fit).await;
    let configuration = cluster.configuration();
    let second = roles.keys[1];
    let late = configuration.primary(configuration.region_of(second)).unwrap_or_default();
    commit_both(&cluster, &roles).await;
    let coordinator = cluster.machines[roles.coordinator as usize];
    world.partition_one_way(&[coordinator], &[cluster.machines[late as usize]]);
    sleep(Duration::from_millis(12 + stream.below(30))).await;
    world.crash(coordinator);
    world.heal();
    // They want the object that the second primary has locked.
    for machine in configuration.machines.keys().copied().filter(|machine| *machine != roles.coordinator) {
        cluster.client_of([machine], &format!("rival{machine}"), move |mut client| async move {
            for _ in 0..15 {
                client.transact(&[client.append(second)]).await;
            }
        });
    }
    sleep(Duration::from_millis(stream.below(2) * 1000)).await;
    world.restart(coordinator);
    cluster.finish(&KEYS).await;
}

/// A backup has not learned that records are truncated when it becomes the primary.
async fn half_truncated(stage: Stage) {
    let world = stage.world();
    let fit = |configuration: &Configuration, [first, second]: [u32; 2], coordinator| {
        let others: Vec<u32> = configuration.replicas(first).chain([coordinator]).collect();
        let is_apart = configuration.replicas(second).all(|machine| !others.contains(&machine));
        is_apart && coordinator != configuration.manager
    };
    let (cluster, roles) = start(&stage, fit).await;
    let configuration = cluster.configuration();
    let region = configuration.region_of(roles.keys[1]);
    let replicas: Vec<_> =
        configuration.replicas(region).map(|machine| cluster.machines[machine as usize]).collect();
    commit_both(&cluster, &roles).await;
    world.partition_one_way(&[cluster.machines[roles.coordinator as usize]], &replicas[1..]);
    sleep(Duration::from_millis(180)).await;
    world.crash(replicas[0]);
    for _ in 0..1000 {
        if cluster.configuration().id > configuration.id {
            break;
        }
        sleep(Duration::from_millis(1)).await;
    }
    world.heal();
    world.restart(replicas[0]);
    cluster.finish(&KEYS).await;
}
