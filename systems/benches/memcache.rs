//! Counts the database queries for a key that is read often and written now and then, with and without
//! leases. Run by `cargo xtask figure memcache`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::memcache::bugs::{Bug, Bugs};
use stormglass_systems::memcache::protocol::mcsqueal::Region;
use stormglass_systems::memcache::web_server::{Config, WebServer};
use stormglass_systems::memcache::{database, memcached};

/// The number of web servers that read the key, and the mean pause of each.
const READERS: usize = 100;
const PAUSE: Duration = Duration::from_millis(50);

/// The time of a message between a web server and the database, which includes that of a query. To the cache it takes a tenth.
const QUERY: Duration = Duration::from_millis(5);

/// The number of measured windows, and their length.
const WINDOWS: u32 = 100;
const WINDOW: Duration = Duration::from_millis(100);

/// Prints for different numbers of writes in a second the queries in a second: without leases the mean and the most, then with leases.
fn main() {
    figure::table(
        "writes in a second | queries in a second, without leases | with leases | \
         peak without leases | peak with leases | ratio of the peaks",
    );
    for writes in [1, 5, 20, 50] {
        // Every reader that finds nothing asks the database, and caches what it gets.
        let without = [Bug::GrantsAlways, Bug::SetsWithoutLease].into_iter().collect();
        let [(mean_without, peak_without), (mean_with, peak_with)] = [without, Bugs::NONE].map(|bugs| {
            let ran = Sim::new(Seed(1)).run(move |world| measure(world, writes, bugs));
            ran.unwrap()
        });
        let ratio = peak_without as f64 / peak_with as f64;
        println!("| {writes} | {mean_without} | {mean_with} | {peak_without} | {peak_with} | {ratio:.0} |");
    }
}

/// Returns the mean and the highest number of queries in a second.
async fn measure(world: World, writes: u32, bugs: Bugs) -> (u64, u64) {
    world.links(LinkConfig::with_latency(Latency::Constant(QUERY / 10)));
    let cluster = vec!["cache:7000".to_owned()];
    let caches = Region { clusters: vec![cluster.clone()], ..Region::default() };
    let config = database::Config { caches, ..Default::default() };
    let database = world.node("database", move || database::run(config.clone()));
    world.node("cache", move || memcached::run(memcached::Config { bugs, ..Default::default() }));
    let start = |name: &str| -> (NodeId, WebServer) {
        let node = world.node(name, std::future::pending::<()>);
        for (from, to) in [(node, database), (database, node)] {
            world.link(from, to, LinkConfig::with_latency(Latency::Constant(QUERY)));
        }
        let config =
            Config { cluster: cluster.clone(), master: "database:7000".into(), bugs, ..Config::default() };
        (node, WebServer::new(config))
    };
    let (node, mut writer) = start("writer");
    drop(world.spawn_on(node, async move {
        for number in 0.. {
            _ = writer.put("key", &number.to_string()).await;
            sleep((Duration::from_secs(1) / writes).saturating_sub(QUERY * 11 / 5)).await;
        }
    }));
    for number in 0..READERS {
        let (node, mut reader) = start(&format!("reader{number}"));
        drop(world.spawn_on(node, async move {
            loop {
                sleep(Duration::from_micros(below(2 * PAUSE.as_micros() as u64))).await;
                _ = reader.get("key").await;
            }
        }));
    }
    sleep(Duration::from_secs(1)).await;
    let queries = || world.counters().kinds.get("Select").map_or(0, |tally| tally.messages);
    let (first, mut last, mut most) = (queries(), queries(), 0);
    for _ in 0..WINDOWS {
        sleep(WINDOW).await;
        most = most.max(queries() - last);
        last = queries();
    }
    let in_a_second = |count: u64, time: Duration| count * 1000 / time.as_millis() as u64;
    (in_a_second(last - first, WINDOW * WINDOWS), in_a_second(most, WINDOW))
}
