//! A cold cluster copies its rows from a warm one, which receives some deletes late.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_kit::values::KEYS;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/cold_cluster",
        "A cold cluster fills from a warm one, and keeps no stale row even if a delete reaches the warm one late",
        run,
    )
    .requires_fair_schedule()
    .sometimes("memcache: a copy from a warm cluster is refused")
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("deletes"));
    let cluster = Cluster::new(&stage, Layout { clusters: 2, is_cold: true, ..Layout::one_cluster(2) });
    let (mut warm, mut cold) = (cluster.web_server(0, 0), cluster.web_server(0, 1));
    for key in KEYS {
        _ = warm.put(key, "first").await;
    }
    // Until then the mcsqueal has deleted them, too.
    sleep(Duration::from_millis(500)).await;
    for key in KEYS {
        _ = warm.get(key).await;
    }
    // The cold cluster refuses copies until then.
    sleep(Duration::from_secs(3)).await;
    let selects = || world.counters().kinds.get("Select").map_or(0, |tally| tally.messages);
    let before = selects();
    for key in KEYS {
        _ = cold.get(key).await;
    }
    let read = selects() - before;
    let is_spared = read == 0 || stage.bug().is_some();
    stage.claim(is_spared, "a cold cluster copies rows", || format!("the database was read {read} times"));

    cluster.work(4, 2, 40, Duration::from_millis(400));
    let database = cluster.databases[0];
    for round in 0..3 {
        // The other warm server receives its deletes in time.
        let cache = cluster.cache(0, 0, stream.below(2) as usize);
        if stage.fault_enabled("deletes") {
            world.partition(&[database], &[cache]);
        }
        for key in &KEYS[2..] {
            let value = format!("round {round}");
            _ = cold.put(key, &value).await;
            if stream.below(2) == 0 {
                let found = cold.get(key).await.ok().flatten();
                stage.claim(
                    found.as_ref() == Some(&value),
                    "a web server of a cold cluster reads its write",
                    || format!("it found {found:?} for {key:?} after writing {value:?}"),
                );
            }
        }
        // Longer or shorter than the hold-off time.
        sleep(about(stream, Duration::from_secs(2))).await;
        for key in &KEYS[2..] {
            _ = cold.get(key).await;
        }
        world.heal();
        sleep(about(stream, Duration::from_millis(500))).await;
    }
    cluster.finish().await;
}
