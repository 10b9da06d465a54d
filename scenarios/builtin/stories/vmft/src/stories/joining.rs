//! Hosts fail or are cut off just when they become the backup, and old copies of the machine arrive late.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::some_piece;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "vmft/joining",
        "A new backup that fails or is cut off at once costs nothing, and can join again",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let world = stage.world();
    // Each piece of a copy waits for the reply to the one before. On these links many short ones would take too long.
    let piece = some_piece(world).max(2000);
    let cluster = Cluster::with_pieces(&stage, piece, |_| Duration::ZERO);
    let stream = world.stream("moment");
    let latency = Latency::Uniform(Duration::from_millis(1), Duration::from_millis(200));
    let late = LinkConfig { duplicate: Ratio::percent(50), ..LinkConfig::with_latency(latency) };
    for one in &cluster.hosts {
        cluster
            .hosts
            .iter()
            .filter(|other| *other != one)
            .for_each(|other| world.link(*one, *other, late.clone()));
    }
    cluster.work(2, 2, 80);
    for _ in 0..5 {
        let joins = || cluster.backup().is_some();
        stage.converges(Duration::from_secs(10), "a host joins", joins, || cluster.progress()).await;
        sleep(Duration::from_millis(stream.below(200))).await;
        let Some(host) = cluster.backup().filter(|_| stage.fault_enabled("failure")) else { continue };
        let node = cluster.hosts[host];
        if stream.below(3) == 0 {
            let others: Vec<_> = cluster.hosts.iter().copied().filter(|other| *other != node).collect();
            world.partition(&[node], &others);
            sleep(Duration::from_millis(1500)).await;
            world.heal();
        } else if cluster.may_fail(host) {
            world.crash(node);
            world.restart(node);
        }
    }
    world.links(LinkConfig::default());
    cluster.finish().await;
}
