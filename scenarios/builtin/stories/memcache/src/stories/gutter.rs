//! A memcached server fails again and again, in different ways. The gutter replaces it.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_kit::values::KEYS;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, GUTTER_TIME, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/gutter",
        "While a memcached server is off, readers find new values after a short time; when it is back, no old ones",
        run,
    )
    .requires_fair_schedule()
    .sometimes("memcache: a memcached server is taken for failed")
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("failures"));
    let cluster = Cluster::new(&stage, Layout::one_cluster(2));
    cluster.work(3, 2, 60, Duration::from_millis(200));
    let (mut writer, mut reader) = (cluster.web_server(0, 0), cluster.web_server(0, 0));
    for round in 0..5 {
        let failed = [cluster.cache(0, 0, 0), cluster.cache(0, 0, 1)][stream.below(2) as usize];
        let others: Vec<_> = cluster
            .servers()
            .into_iter()
            .chain(cluster.clients.nodes())
            .filter(|node| *node != failed)
            .collect();
        let value = format!("round {round}");
        // These keys are not used by others.
        for key in &KEYS[2..] {
            _ = writer.put(key, &value).await;
        }
        match stream.below(3) {
            _ if !stage.fault_enabled("memcached") => {}
            0 => world.crash(failed),
            1 => world.pause(failed),
            _ => world.partition(&[failed], &others),
        }
        if stream.below(2) == 0 && stage.fault_enabled("database") {
            // It must remember which deletes the failed server lacks.
            sleep(about(stream, Duration::from_secs(1))).await;
            world.crash(cluster.databases[0]);
            world.restart(cluster.databases[0]);
        }
        // Rows of an earlier failure may still be in the gutter.
        sleep(GUTTER_TIME + Duration::from_millis(200)).await;
        for key in &KEYS[2..] {
            let start = world.now();
            let found = reader.get(key).await.ok().flatten();
            let took = world.now() - start;
            stage.claim(
                took < Duration::from_millis(900),
                "no reader waits for a row that has left the gutter",
                || format!("a reader of {key:?} needed {took:?}"),
            );
            stage.claim(found.as_ref() == Some(&value), "rows leave the gutter soon", || {
                format!("a reader found {found:?} for {key:?}, and {value:?} was written {GUTTER_TIME:?} ago")
            });
        }
        for key in &KEYS[2..] {
            let value = format!("round {round}, off");
            _ = writer.put(key, &value).await;
            let found = reader.get(key).await.ok().flatten();
            stage.claim(found == Some(value), "a writer deletes the row from the gutter", || {
                format!("after a write, a reader found {found:?} for {key:?}")
            });
        }
        sleep(about(stream, Duration::from_millis(500))).await;
        world.heal();
        world.resume(failed);
        world.restart(failed);
        sleep(about(stream, Duration::from_millis(500))).await;
    }
    cluster.finish().await;
}
