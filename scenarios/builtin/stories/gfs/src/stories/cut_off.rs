//! The failure for which there are leases: a primary that the master cannot reach, but that clients still reach. The master must not
//! let another one order mutations before the lease is over.

use std::time::Duration;

use stormglass_gfs::message::FindLeaseHolder;
use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::{Cluster, MASTER};

pub(super) fn story() -> Story {
    Story::new(
        "gfs/cut_off",
        "A primary that is cut off from the master only is replaced when its lease is over, and not before",
        run,
    )
    .requires_fair_schedule()
    .sometimes("the primary was replaced")
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::with_lease(&stage, 4, Duration::from_secs(4)));
    let (stream, master) = (world.stream("moment"), cluster.master);
    // Leases end as late as they can: the clocks of the chunkservers are slow, that of the master is fast, and its messages are slow.
    cluster.servers.iter().for_each(|server| world.skew(*server, ClockFault::Drift(-100_000)));
    world.skew(master, ClockFault::Drift(100_000));
    for server in &cluster.servers {
        world.link(master, *server, LinkConfig::with_latency(Latency::Constant(Duration::from_millis(200))));
    }
    cluster.start(|worker| worker.rewrite(160));
    cluster.start(|worker| worker.rewrite(20));
    let lease = || cluster.ghost(|ghost| ghost.leases.last_key_value().map(|(_, lease)| lease.clone()));
    let progress = || format!("{:?}", lease());
    let is_used = || cluster.ghost(|ghost| !ghost.ordered.is_empty());
    stage.converges(Duration::from_secs(10), "a primary orders mutations", is_used, progress).await;
    sleep(Duration::from_millis(stream.below(400))).await;
    let Some(primary) = lease().and_then(|lease| lease.replicas.first().cloned()) else { return };
    let node = cluster.server(&primary);
    world.partition_one_way(&[node], &[master]);
    if stream.below(2) == 0 {
        world.partition_one_way(&[master], &[node]);
    }
    // A master that starts again does not know who has leases, and must wait for all of them.
    if stream.below(2) == 0 {
        world.crash(master);
        world.restart(master);
    }
    // Half of the time one client cannot reach the primary either, and asks the master for another one.
    if stream.below(2) == 0 {
        let last = cluster.clients.nodes().pop();
        last.into_iter().for_each(|client| world.partition(&[client], &[node]));
    }
    // Others ask the master for the primary, also when the lease ends. Half of the time they say that this one has failed.
    let has_failed = stream.below(2) == 0;
    let find = cluster.probe.ghost(|ghost| {
        let ((chunk, version, _), _) = ghost.ordered.last_key_value()?;
        let file = *ghost.metadata.chunk(*chunk)?.files.first()?;
        Some(FindLeaseHolder { file, index: Some(0), failed: if has_failed { *version } else { 0 } })
    });
    let Some(find) = find.flatten() else { return };
    for _ in 0..50 {
        sleep(about(stream, Duration::from_millis(110))).await;
        _ = rpc::call(MASTER, &find, Duration::from_millis(1)).await;
    }
    if lease().is_some_and(|lease| lease.replicas.first() != Some(&primary)) {
        stage.sometimes("the primary was replaced");
    }
    world.heal();
    world.links(LinkConfig::default());
    cluster.nodes().iter().for_each(|node| world.skew(*node, ClockFault::Drift(0)));
    cluster.finish().await;
}
