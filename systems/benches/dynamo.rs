//! Measures how many versions reads return. Run by `cargo xtask figure dynamo`.

use std::cell::RefCell;
use std::time::Duration;

use futures::future::join_all;
use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::dynamo::client::{Client, set_member};
use stormglass_systems::dynamo::node::{self, Config};
use stormglass_systems::dynamo::spec::Probe;
use stormglass_systems::retry::Retry;

const NODES: usize = 5;

/// The number of reads for each row.
const READS: u64 = 10_000;

/// The mean pause of a client between two writes.
const PAUSE: Duration = Duration::from_millis(500);

/// The time for which a node is down, and then the time until the next one fails.
const DOWN: Duration = Duration::from_secs(5);

/// The numbers of reads that returned one, two, three, and more versions.
type Counts = [u64; 4];

/// Prints for each number of clients that write one key, without and with failures, the shares of reads with one, two, three, and
/// more versions.
fn main() {
    figure::table("clients of one cart | <failures | one version | two | three | more");
    for writers in [1, 2, 4, 8, 16] {
        for fails in [false, true] {
            let counts = Sim::new(Seed(1)).run(move |world| measure(world, writers, fails)).unwrap();
            let all: u64 = counts.iter().sum();
            let shares = counts.map(|count| format!("{:.2} %", count as f64 / all as f64 * 100.0));
            let failures = if fails { "yes" } else { "none" };
            println!("| {writers} | {failures} | {} |", shares.join(" | "));
        }
    }
    println!("| Amazon's carts, in 24 hours | | 99.94 % | 0.00057 % | 0.00047 % | 0.00009 % |");
}

async fn measure(world: World, writers: u64, fails: bool) -> Counts {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let addresses: Vec<String> = (0..NODES).map(|index| format!("node{index}:7000")).collect();
    let nodes: Vec<_> = (0..NODES)
        .map(|index| {
            let name = addresses[index].clone();
            let config = Config { name, seeds: addresses.clone(), ..Default::default() };
            world.node(&format!("node{index}"), move || node::run(config.clone()))
        })
        .collect();
    for address in &addresses {
        while set_member(&addresses[0], address, true, PAUSE).await.is_err() {}
    }
    sleep(DOWN * 2).await;
    let counts = RefCell::new(Counts::default());
    let write = async |_: u64| {
        let mut client = Client::new(addresses.clone(), Retry::default(), Probe::disabled());
        for number in 0..READS / writers {
            sleep(Duration::from_micros(below(2 * PAUSE.as_micros() as u64))).await;
            let found = client.get("cart").await.unwrap();
            counts.borrow_mut()[found.values().len().clamp(1, 4) - 1] += 1;
            client.put("cart", &found.context, format!("{writers} {number}")).await.unwrap();
        }
    };
    let fail = async {
        for node in nodes.iter().cycle() {
            if fails {
                world.crash(*node);
            }
            sleep(DOWN).await;
            world.restart(*node);
            sleep(DOWN).await;
        }
    };
    stormglass_sim::select! {
        _ = join_all((0..writers).map(write)) => {}
        () = fail => {}
    }
    counts.into_inner()
}
