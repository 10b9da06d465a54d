//! Counts the messages of ZooKeeper's busiest server for each operation. Run by `cargo xtask figure
//! zookeeper`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::zookeeper::client::Client;
use stormglass_systems::zookeeper::message::{Change, Op, Part};
use stormglass_systems::zookeeper::server::{self, Config};
use stormglass_systems::zookeeper::spec::Probe;

/// The number of clients of each server, and of the operations of each.
const CLIENTS: u64 = 4;
const OPERATIONS: u64 = 500;

/// A row of the paper's Table 1, in thousands of operations a second.
struct Published {
    servers: u64,
    reads: f64,
    writes: f64,
}

const PAPER: [Published; 5] = [
    Published { servers: 3, reads: 87.0, writes: 21.0 },
    Published { servers: 5, reads: 165.0, writes: 18.0 },
    Published { servers: 7, reads: 257.0, writes: 14.0 },
    Published { servers: 9, reads: 296.0, writes: 12.0 },
    Published { servers: 13, reads: 460.0, writes: 8.0 },
];

fn main() {
    figure::table(
        "servers | reads, paper | reads, here | messages | writes, paper | writes, here | messages",
    );
    let mut first = None;
    for paper in &PAPER {
        let [reads, writes] = [false, true]
            .map(|writes| Sim::new(Seed(1)).run(move |world| measure(world, paper.servers, writes)).unwrap());
        let [first_reads, first_writes] = *first.get_or_insert([reads, writes]);
        print!("| {} ", paper.servers);
        print!("| {:.2} | {:.2} | {reads:.2} ", paper.reads / PAPER[0].reads, first_reads / reads);
        println!("| {:.2} | {:.2} | {writes:.1} |", paper.writes / PAPER[0].writes, first_writes / writes);
    }
}

/// Lets all clients read or write, and returns the messages that the busiest server has sent and received for each
/// operation of all.
async fn measure(world: World, count: u64, writes: bool) -> f64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let servers: Vec<String> = (0..count).map(|id| format!("server{id}:7000")).collect();
    for id in 0..count as u32 {
        let config = Config { servers: servers.clone(), id, ..Config::default() };
        world.node(&format!("server{id}"), move || server::run(config.clone()));
    }
    sleep(Duration::from_secs(2)).await;
    let messages = || -> Vec<u64> {
        let counters = world.counters();
        let of = |name: String| counters.to(&name).messages + counters.from(&name).messages;
        (0..count).map(|id| of(format!("server{id}"))).collect()
    };
    let before = messages();
    let clients: Vec<_> = (0..count * CLIENTS)
        .map(|number| {
            let server = servers[(number % count) as usize].clone();
            let mut client = Client::new(vec![server], Duration::from_secs(10), Probe::disabled());
            let op = match writes {
                true => Op::Write(vec![Change::Set("/".to_owned(), number.to_string(), None)]),
                false => Op::Read(Part("/".to_owned(), false), false),
            };
            spawn(async move {
                for _ in 0..OPERATIONS {
                    client.call(std::slice::from_ref(&op)).await.unwrap();
                }
            })
        })
        .collect();
    for client in clients {
        client.await.unwrap();
    }
    let most = messages().iter().zip(before).map(|(after, before)| after - before).max();
    most.unwrap_or_default() as f64 / (count * CLIENTS * OPERATIONS) as f64
}
