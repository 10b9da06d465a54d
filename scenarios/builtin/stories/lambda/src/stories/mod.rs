//! Stories of functions whose images are loaded on demand.

mod cluster;
mod costs;
mod garbage;
mod images;

use std::time::Duration;

use cluster::{Cluster, Settings};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit::{fail_disk, slow_disks};
use stormglass_lambda::client::Client;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "lambda/functions",
            "A function sees the latest uploaded image and all operations complete, despite faults",
            functions,
        ),
        Story::new(
            "lambda/damaged_caches",
            "Functions read their images correctly although cache nodes return corrupted data",
            damaged_caches,
        ),
        Story::new(
            "lambda/deletion",
            "Old images are deleted, unless a function still refers to them or reads from them",
            deletion,
        )
        .requires_fair_schedule()
        .sometimes("lambda: an upload begins again in a new root")
        .sometimes("lambda: a late read puts off the deletion of a root"),
        Story::new(
            "lambda/power_loss",
            "The origin has all images that it has accepted, and the salts of their roots, although it often loses power",
            power_loss,
        ),
        garbage::deleted(),
        garbage::kept(),
        images::story(),
        costs::story(),
    ]
}

async fn functions(stage: Stage) {
    let stream = stage.world().stream("workload");
    let lifetimes = (Duration::from_millis(2000 + stream.below(5000)), Duration::from_secs(2));
    let (workers, caches) = (1 + stream.below(3) as usize, stream.below(8) as usize);
    let cluster = Cluster::new(&stage, &Settings { lifetimes, workers, caches, ..Settings::default() });
    cluster.work(1 + stream.below(4), 1 + stream.below(4), 1 + stream.below(30));
    slow_disks(stage.world(), &[cluster.origin], Duration::from_millis(30));
    if stream.below(2) == 0 && stage.fault_enabled("late copies") {
        let latency = Latency::Uniform(Duration::from_micros(100), Duration::from_millis(100));
        stage.world().links(LinkConfig::with_latency(latency));
        stage.world().rule(Rule::new(Fate::Duplicate(1)).kind("Publish"));
        sleep(Duration::from_secs(2)).await;
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(15))
        .links()
        .partitions()
        .pauses()
        .running_clocks()
        .crashes()
        .power_losses()
        .disks()
        .crash_points()
        .max_down(cluster.servers().len());
    cluster.clients.storm(weather, &cluster.servers(), Duration::from_secs(60)).await;
}

/// The workers keep little, so that they ask the cache nodes again and again.
async fn damaged_caches(stage: Stage) {
    let damaged = 1 + stage.world().stream("damage").below(3) as usize;
    let cluster = Cluster::new(&stage, &Settings { damaged, capacity: 1000, ..Settings::default() });
    cluster.work(2, 2, 20);
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// The origin often begins a new root, and loses power at any time, at times after an error of its disk.
async fn power_loss(stage: Stage) {
    let (world, stream) = (stage.world(), stage.world().stream("power losses"));
    let lifetimes = (Duration::from_millis(100 + stream.below(300)), Duration::from_millis(50));
    let cluster = Cluster::new(&stage, &Settings { lifetimes, caches: 0, ..Settings::default() });
    cluster.work(3, 2, 15);
    slow_disks(world, &[cluster.origin], Duration::from_millis(50));
    for _ in 0..10 {
        sleep(Duration::from_millis(stream.below(200))).await;
        if stream.below(3) == 0 {
            fail_disk(&stage, cluster.origin).await;
            slow_disks(world, &[cluster.origin], Duration::from_millis(50));
        } else if stage.fault_enabled("power loss") {
            world.power_off(cluster.origin);
            world.restart(cluster.origin);
        }
    }
    world.disk(cluster.origin, |disk| disk.clear_faults());
    stage.use_fair_schedule();
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// Images are replaced and deleted while slow functions run.
async fn deletion(stage: Stage) {
    let stream = stage.world().stream("deletion");
    let some = |most: u64| Duration::from_millis(50 + stream.below(most));
    let settings = Settings {
        lifetimes: (some(400), some(300)),
        work: some(400),
        caches: 0,
        capacity: [0, 2000][stream.below(2) as usize],
        ..Settings::default()
    };
    let cluster = Cluster::new(&stage, &settings);
    cluster.work(2 + stream.below(4), 1 + stream.below(2), 20);
    stage.clients_finish(Duration::from_secs(90)).await;
    let mut client = Client::new(cluster.client(None));
    _ = client.put("last", "value").await;
    let start = stage.world().now();
    _ = client.get("last", b"").await;
    let took = stage.world().now() - start;
    stage.claim(took >= settings.work * 2, "a slow function works twice", || {
        format!("it took {took:?}, and each time should take {:?}", settings.work)
    });
}
