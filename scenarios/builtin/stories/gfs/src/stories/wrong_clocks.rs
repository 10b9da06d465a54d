//! The assumption on which leases rely: no clock is more than a tenth too slow or too fast. Here those of the chunkservers are, and a
//! snapshot changes after it was taken, in every run.

use std::time::Duration;

use stormglass_gfs::spec::Probe;
use stormglass_harness::{Stage, Story};
use stormglass_sim::time::{ClockFault, sleep};

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/wrong_clocks",
        "If the clock of a primary is too slow, it changes a chunk after its lease, and with it a snapshot",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let world = stage.world();
    let probe = Probe::new(move || world.now());
    let cluster = Cluster::with_probe(&stage, 3, Duration::from_secs(2), probe.clone());
    // At the chunkservers a lease of two seconds lasts for more than six.
    cluster.servers.iter().for_each(|server| world.skew(*server, ClockFault::Drift(-700_000)));
    sleep(Duration::from_millis(1000 + world.stream("moment").below(1000))).await;
    let (mut writer, mut other) = (cluster.client(None), cluster.client(None));
    _ = writer.create("/a").await;
    let Ok(Some(file)) = writer.open("/a").await else { return };
    _ = writer.append(&file, b"before").await;
    world.partition(&[cluster.master], &cluster.servers);
    // The master waits for the end of the lease, by its own clock.
    _ = other.snapshot(&file, "/copy").await;
    _ = writer.append(&file, b"after").await;
    world.heal();
    let violated = probe.violation().map(|(_, violation)| violation.clause);
    stage.claim(violated == Some("G1 one_primary"), "the primary goes on without a lease", || {
        format!("the first violation is {violated:?}")
    });
    let Ok(Some(copy)) = other.open("/copy").await else { return };
    let records = other.records(&copy).await.unwrap_or_default();
    let has_changed = records.iter().any(|(_, record)| record.payload == b"after"[..]);
    stage.claim(has_changed, "the snapshot has changed", || format!("it has {records:?}"));
}
