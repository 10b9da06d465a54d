//! What operations cost while nothing fails, and what clients send while no server answers.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::stored_costs;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/costs",
        "An append's message count matches the paper, and most appends do not involve the master",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage, 3);
    let nodes = cluster.nodes();
    // The master has the first heartbeats.
    sleep(Duration::from_secs(1)).await;
    let mut client = cluster.client(None);
    _ = client.create("/logs/a").await;
    let Ok(Some(file)) = client.open("/logs/a").await else { return };
    // The first one needs a chunk and a lease.
    _ = client.append(&file, b"first").await;
    let costs = stored_costs!(&stage).disks(&nodes);
    // The data pass three chunkservers, and their replies come back. Then the primary asks the others.
    let append = async |_: u32| _ = client.append(&file, b"record").await;
    costs.operation("an append", 10, append).await;
    // Opening a file, reading it and closing it count as changes.
    _ = client.read(&file, 0, 10).await;
    // The files are synced for good.
    sleep(Duration::from_secs(2)).await;
    let read = async |_: u32| _ = client.read(&file, 0, 10).await;
    costs.operation("a read", 10, read).await;

    let create = async |n: u32| _ = client.create(&format!("/{n}")).await;
    costs.operation("the creation of a file", 5, create).await;

    // One chunkserver fails. The client notices it, and the master must replace it as the primary when its lease is over.
    cluster.world().links(LinkConfig::default());
    let failed = cluster.servers[cluster.world().stream("failure").below(3) as usize];
    _ = client.append(&file, b"last").await;
    // Or its disk hangs, which it does not report.
    let hangs = cluster.world().stream("failure").below(2) == 0;
    if hangs {
        let stall = FaultRule::new(Fault::Stall(Duration::from_secs(20)));
        cluster.world().disk(failed, |disk| disk.fault(stall.once()));
    } else {
        cluster.world().crash(failed);
    }
    let meter = costs.start();
    _ = client.append(&file, b"next").await;
    meter.check("appends soon go on without a chunkserver", &["ms"]);
    if hangs {
        sleep(Duration::from_secs(20)).await;
    }
    cluster.world().restart(failed);

    cluster.append(3, 2, 20);
    sleep(Duration::from_millis(500)).await;
    stored_costs!(&stage).outage(&nodes, Duration::from_secs(10)).await;
    cluster.finish().await;
}
