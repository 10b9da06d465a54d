//! Stories of cached rows.

mod cluster;
mod cold_cluster;
mod costs;
mod failed_reader;
mod failed_writer;
mod gutter;
mod late_deletes;
mod lost_directory;
mod regions;
mod silent_cache;

use std::time::Duration;

use cluster::{Cluster, Layout};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{fail_disk, slow_disks};
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::spec::Ghost;
use stormglass_sim::fs::Disk;
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "memcache/hot_keys",
            "Many readers of a key that changes often find no row that was deleted, and do not all ask the database",
            hot_keys,
        )
        .sometimes("memcache: a stale set is refused")
        .sometimes("memcache: a reader waits for the lease of another"),
        failed_reader::story(),
        failed_writer::story(),
        gutter::story(),
        cold_cluster::story(),
        regions::story(),
        silent_cache::story(),
        late_deletes::story(),
        lost_directory::story(),
        costs::story(),
        Story::new(
            "memcache/power_loss",
            "What anyone has read survives, although the master often loses power, at times after an error of its disk",
            power_loss,
        ),
        Story::new(
            "memcache/swarm",
            "No cache keeps a stale row and all requests complete, despite faults",
            swarm,
        ),
    ]
}

/// Web servers read and write the same few keys at once, at first without faults.
async fn hot_keys(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("workload"));
    let cluster = Cluster::new(&stage, Layout::one_cluster(1 + stream.below(2) as usize));
    let keys = 1 + stream.below(2);
    // Other schedules may delay messages until they are sent again, or leases end.
    let is_counted = world.stream("counted").below(2) == 0;
    if is_counted {
        stage.use_fair_schedule();
    }
    cluster.work(4 + stream.below(12), keys, 20, Duration::from_millis(20));
    stage.clients_finish(Duration::from_secs(60)).await;
    let selects = world.counters().kinds.get("Select").map_or(0, |tally| tally.messages);
    // A write is followed by two deletes in its cluster, each of which lets one reader ask the database.
    let limit = keys + 2 * cluster.ghost(Ghost::count);
    stage.claim(selects <= limit || !is_counted, "one reader asks the database for all", || {
        format!("the database was read {selects} times, and {limit} times at most are expected")
    });
    cluster.work(4, keys, 20, Duration::from_millis(20));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(10));
    cluster.storm_on(weather.links().pauses(), &cluster.servers()).await;
    cluster.finish().await;
}

/// There are no caches, so that all readers ask the databases.
async fn power_loss(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("power losses"));
    let cluster = Cluster::new(&stage, Layout { regions: 2, ..Layout::one_cluster(0) });
    cluster.work(4, 2, 40, Duration::from_millis(50));
    let master = cluster.databases[0];
    for _ in 0..10 {
        slow_disks(world, &[master], Duration::from_millis(30));
        sleep(Duration::from_millis(stream.below(200))).await;
        if stream.below(3) > 0 {
            fail_disk(&stage, master).await;
        } else if stage.fault_enabled("power loss") {
            world.power_off(master);
            world.restart(master);
        }
    }
    world.disk(master, Disk::clear_faults);
    cluster.finish().await;
}

async fn swarm(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("workload"));
    let clusters = 1 + stream.below(2) as usize;
    let cluster = Cluster::new(
        &stage,
        Layout {
            regions: stage.server_count(1, stream.below(2)) as usize,
            clusters,
            servers: 1 + stream.below(2) as usize,
            is_cold: clusters > 1 && stream.below(2) == 0,
            limits: Limits {
                keys: [2, 1000][stream.below(2) as usize],
                lease: Duration::from_secs([1, 10][stream.below(2) as usize]),
                ..Limits::default()
            },
            batch: [1, 3, 200][stream.below(3) as usize],
        },
    );
    cluster.work(1 + stream.below(6), 1 + stream.below(4), 1 + stream.below(40), Duration::from_millis(50));
    slow_disks(world, &cluster.databases, Duration::from_millis(30));
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.servers().len());
    cluster.storm_on(weather, &cluster.servers()).await;
    cluster.finish().await;
}
