//! The master restarts with an empty directory. Only memcached servers remember it, or only a replica.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{about, without_directory};
use stormglass_memcache::admission::run_database;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Layout};

pub(super) fn story() -> Story {
    Story::new(
        "memcache/lost_directory",
        "A master that has lost its directory stays out until it has it back",
        run,
    )
    .sometimes("only a replica remembered the master")
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("losses"));
    let has_replica = stream.below(3) == 2;
    let layout =
        if has_replica { Layout { regions: 2, ..Layout::one_cluster(0) } } else { Layout::one_cluster(2) };
    let cluster = Cluster::running(&stage, layout, run_database);
    _ = cluster.web_server(0, 0).put("a", "first").await;
    cluster.work(2, 3, 10, Duration::from_millis(20));
    stage.clients_finish(Duration::from_secs(60)).await;
    // Restart all caches, so that they forget the master and their rows. Only its reminders can tell them of it now.
    for cache in &cluster.caches {
        world.crash(*cache);
        world.restart(*cache);
    }
    sleep(Duration::from_secs(2)).await;

    let master = cluster.databases[0];
    if has_replica {
        stage.sometimes("only a replica remembered the master");
    }
    let meanwhile = async {
        if !has_replica {
            // One cache forgets the master, and the one that knows it cannot be reached at first.
            world.crash(cluster.cache(0, 0, 0));
            world.restart(cluster.cache(0, 0, 0));
            world.partition(&[master], &[cluster.cache(0, 0, 1)]);
            sleep(about(stream, Duration::from_secs(2))).await;
            world.heal();
        }
    };
    without_directory(&stage, &[master], "memcache", meanwhile).await;
    cluster.work(2, 3, 10, Duration::from_millis(20));
    cluster.finish().await;
}
