//! Measures from which cache the chunks of functions come, and how long a chunk takes from cache nodes that
//! are slow at times. Run by `cargo xtask figure lambda`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::lambda::client::{Client, Config};
use stormglass_systems::lambda::message::Tiers;
use stormglass_systems::lambda::protocol::image::Layer;
use stormglass_systems::lambda::protocol::stripes::{ENOUGH, STRIPES};
use stormglass_systems::lambda::{cache, origin, worker};

/// The number of functions, and that of workers.
const FUNCTIONS: usize = 200;
const WORKERS: usize = 10;

/// The number of runs of functions, the first half of which only fills the caches.
const RUNS: u64 = 10_000;

/// The length of a chunk.
const CHUNK: u32 = 256;

fn main() {
    let tiers = Sim::new(Seed(1)).run(measure_tiers).unwrap();
    let percent = |chunks| 100.0 * chunks as f64 / (tiers.worker + tiers.caches + tiers.origin) as f64;
    figure::table("<tier | simulated | paper");
    println!("| the worker | {:.1} % | 67 % |", percent(tiers.worker));
    println!("| cache nodes | {:.1} % | 32 % |", percent(tiers.caches));
    println!("| the origin | {:.1} % | < 0.1 % |", percent(tiers.origin));
    figure::table("<a read needs | median | 99.9th percentile");
    for (name, answers, needed) in [
        ("the chunk from one node", 1, 1),
        ("four stripes of four", ENOUGH, ENOUGH),
        ("four stripes of five", STRIPES, ENOUGH),
    ] {
        let [median, late] = quantiles(answers, needed).map(|micros| micros as f64 / 1000.0);
        println!("| {name} | {median:.1} ms | {late:.1} ms |");
    }
}

/// Runs functions, of which some are much more popular than others.
async fn measure_tiers(world: World) -> Tiers {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(200))));
    world.node("origin", || origin::run(origin::Config::default()));
    let caches: Vec<String> = (0..STRIPES).map(|index| format!("cache{index}")).collect();
    for name in &caches {
        world.node(name, || cache::run(cache::Config::default()));
    }
    let caches: Vec<String> = caches.iter().map(|name| format!("{name}:7000")).collect();
    for index in 0..WORKERS {
        let config =
            worker::Config { caches: caches.clone(), capacity: 5 * CHUNK as usize, ..Default::default() };
        world.node(&format!("worker{index}"), move || worker::run(config.clone()));
    }
    let workers = (0..WORKERS).map(|index| format!("worker{index}:7000")).collect();
    let config = Config::new("origin:7000".into(), workers, [0; 32]);
    let mut client = Client::new(Config { chunk: CHUNK, ..config });
    let base = Layer::from([("base".to_owned(), Some(vec![1; 4 * CHUNK as usize]))]);
    for function in 0..FUNCTIONS {
        let own = Layer::from([("own".to_owned(), Some(format!("function {function}").into_bytes()))]);
        client.upload(&function.to_string(), &[base.clone(), own]).await.unwrap();
    }
    let mut sum = Tiers::default();
    for run in 0..RUNS {
        // Function n is about as popular as 1/n (Zipf's law).
        let function = (FUNCTIONS as f64).powf(random_u64() as f64 / u64::MAX as f64) as usize - 1;
        let path = ["base", "own"][below(2) as usize];
        let tiers = client.invoke(&function.to_string(), path, b"").await.unwrap().unwrap().tiers;
        if run >= RUNS / 2 {
            sum.worker += tiers.worker;
            sum.caches += tiers.caches;
            sum.origin += tiers.origin;
        }
    }
    sum
}

/// Returns the median and the 99.9th percentile, in microseconds, of the time until `needed` of `answers` nodes have answered.
/// Each takes 1 ms, and one answer in a hundred ten times as long.
fn quantiles(answers: usize, needed: usize) -> [u64; 2] {
    let times = Sim::new(Seed(1)).run(move |_| async move {
        let answer = || 500 + below(1000) + if below(100) == 0 { 9000 } else { 0 };
        let time = |_| {
            let mut times: Vec<u64> = (0..answers).map(|_| answer()).collect();
            times.sort_unstable();
            times[needed - 1]
        };
        let mut times: Vec<u64> = (0..100_000).map(time).collect();
        times.sort_unstable();
        times
    });
    let times = times.unwrap();
    [times[times.len() / 2], times[times.len() / 1000 * 999]]
}
