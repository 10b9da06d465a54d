//! The master hears a chunkserver, which does not hear the master: it seems to be well, and carries out no order.

use std::time::Duration;

use stormglass_gfs::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/deaf_server",
        "A chunkserver that misses the master's commands does not leave chunks under-replicated",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, 5));
    let deaf = cluster.servers[world.stream("failure").below(5) as usize];
    sleep(Duration::from_secs(1)).await;
    if stage.fault_enabled("messages of the master") {
        world.partition_one_way(&[cluster.master], &[deaf]);
    }
    let (mut client, first) = (cluster.client(None), world.now());
    for number in 0..8 {
        let path = format!("/{number}");
        _ = client.create(&path).await;
        let Ok(Some(file)) = client.open(&path).await else { return };
        let start = world.now();
        _ = client.append(&file, b"record").await;
        let took = world.now() - start;
        stage.claim(took <= Duration::from_secs(4), "clients do not wait for it", || {
            format!("the first append to {path} took {took:?}")
        });
    }
    // The master has waited for it once or twice, and leaves it out for five seconds each time.
    let took = world.now() - first;
    stage.claim(took <= Duration::from_secs(5), "the master soon gives it no orders", || {
        format!("the first appends to eight files took {took:?}")
    });
    let progress = || cluster.ghost(Ghost::progress);
    let within = Duration::from_secs(15);
    stage.converges(within, "each chunk has its replicas", || cluster.has_settled(), progress).await;
    world.heal();
    cluster.finish().await;
}
