//! Several reconfigurers work at once, each step of them at another speed, and servers fail between two steps.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::fail_disk;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "grove/reconfigurers",
        "No update is lost when reconfigurers compete, and servers fail while they are replaced",
        run,
    )
    .sometimes("a sealed server failed")
    .sometimes("the primary failed")
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("failures"));
    let cluster = Cluster::new(&stage, 2, 2 + stream.below(2));
    cluster.settles(Duration::from_secs(20)).await;
    for reconfigurer in &cluster.reconfigurers {
        let most = Duration::from_millis(10 + stream.below(1000));
        let latency = Latency::Uniform(Duration::from_millis(1), most);
        for server in &cluster.servers {
            let config = LinkConfig { duplicate: Ratio::percent(50), ..LinkConfig::with_latency(latency) };
            world.link(*reconfigurer, *server, config);
        }
    }
    // Power fails between a message and the fsync that it must wait for.
    for node in &cluster.servers {
        let slow = FaultRule::new(Fault::Stall(Duration::from_millis(100))).rate(Ratio::percent(20));
        world.disk(*node, |disk| disk.fault(slow));
    }
    cluster.work(2 + stream.below(3), 1 + stream.below(5), 60);
    for _ in 0..2 + stream.below(3) {
        sleep(Duration::from_millis(stream.below(1000))).await;
        if stream.below(3) == 0 {
            fail_disk(&stage, cluster.servers[stream.below(cluster.servers.len() as u64) as usize]).await;
        }
        let members = cluster.config().servers;
        let failed = members[stream.below(members.len() as u64) as usize];
        let (node, lasts) = (cluster.servers[failed as usize], Duration::from_millis(stream.below(4000)));
        let fails = stage.fault_enabled("failure");
        if fails {
            world.power_off(node);
            if Some(&failed) == members.first() {
                stage.sometimes("the primary failed");
            }
        }
        fail_sealed(&cluster, stream, lasts).await;
        if stream.below(2) == 0 && stage.fault_enabled("cut") {
            cut_off_primary(&cluster);
            sleep(Duration::from_millis(stream.below(300))).await;
        }
        if fails {
            world.restart(node);
        }
        fail_sealed(&cluster, stream, Duration::from_secs(3)).await;
        world.heal();
    }
    cluster.servers.iter().for_each(|node| world.disk(*node, |disk| disk.clear_faults()));
    world.links(LinkConfig::default());
    stage.use_fair_schedule();
    cluster.finish().await;
}

/// Cuts the links between the primary and the other servers. What it accepts from now on is lost if the next epoch begins with
/// the state of another server, but clients may wait to read it.
fn cut_off_primary(cluster: &Cluster) {
    let primary = cluster.config().servers.first().map(|server| cluster.servers[*server as usize]);
    let others: Vec<_> = cluster.servers.iter().copied().filter(|node| Some(*node) != primary).collect();
    cluster.world().partition(primary.as_slice(), &others);
}

/// Waits until a server gives its state to a reconfigurer, at most for this time. Then its power may fail, or that of another
/// server, before or after the next epoch begins there.
async fn fail_sealed(cluster: &Cluster, stream: Stream, within: Duration) {
    let (world, stage) = (cluster.world(), &cluster.stage);
    // At once, before the primary learns that the server is sealed, or later.
    let after = Duration::from_millis(stream.below(2) * stream.below(100));
    let lasts = Duration::from_millis(stream.below(if stream.below(3) == 0 { 5000 } else { 50 }));
    let (end, before) = (world.now() + within, sealed(cluster));
    while world.now() < end {
        sleep(Duration::from_millis(2)).await;
        let now = sealed(cluster);
        let Some(server) = (0..now.len()).find(|server| now[*server] != before[*server]) else { continue };
        if stream.below(3) > 0 && stage.fault_enabled("sealed") {
            let other = stream.below(2 * now.len() as u64) as usize;
            let node = cluster.servers[if other < now.len() { other } else { server }];
            sleep(after).await;
            world.power_off(node);
            sleep(lasts).await;
            world.restart(node);
            stage.sometimes("a sealed server failed");
        }
        return;
    }
}

/// Returns when each server last gave its state to a reconfigurer.
fn sealed(cluster: &Cluster) -> Vec<Option<(u64, u64)>> {
    let servers = 0..cluster.servers.len() as u32;
    let all = cluster.probe.ghost(|ghost| servers.map(|server| ghost.sealed(server)).collect());
    all.unwrap_or_default()
}
