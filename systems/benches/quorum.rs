//! Measures how old the values are that partial quorums return. Run by `cargo xtask figure quorum`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::kv;
use stormglass_systems::quorum::bugs::Bugs;
use stormglass_systems::quorum::client::{Client, Quorums};
use stormglass_systems::quorum::configurations::Configurations;
use stormglass_systems::quorum::replica;
use stormglass_systems::quorum::spec::Probe;
use stormglass_systems::retry::Retry;

/// The number of reads for each size.
const READS: u64 = 20_000;

/// The numbers of versions within which a value is counted.
const VERSIONS: [u64; 4] = [1, 2, 3, 5];

/// Prints for each number of replicas and each size of the quorums for reads and writes the share of reads whose value is
/// one of the last 1, 2, 3 and 5.
fn main() {
    figure::table("N | R | W | k = 1 | k = 2 | k = 3 | k = 5");
    for (replicas, read, write) in
        [(3, 1, 1), (3, 1, 2), (3, 2, 1), (3, 2, 2), (5, 1, 1), (5, 2, 2), (5, 3, 3)]
    {
        let shares = Sim::new(Seed(1)).run(move |world| measure(world, replicas, read, write)).unwrap();
        // The probability that a read meets no replica of a write.
        let miss = |asked| (replicas - write).saturating_sub(asked) as f64 / (replicas - asked) as f64;
        let misses: f64 = (0..read).map(miss).product();
        let cell = |(share, versions): (f64, u64)| {
            format!("{:.1} % ({:.1} %)", share * 100.0, (1.0 - misses.powi(versions as i32)) * 100.0)
        };
        let cells: Vec<String> = shares.into_iter().zip(VERSIONS).map(cell).collect();
        println!("| {replicas} | {read} | {write} | {} |", cells.join(" | "));
    }
}

async fn measure(world: World, count: usize, read: usize, write: usize) -> [f64; VERSIONS.len()] {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(100))));
    world.node("store", || kv::server::run(kv::server::Config::default()));
    let addresses: Vec<String> = (0..count).map(|index| format!("replica{index}:7000")).collect();
    for (index, name) in addresses.iter().enumerate() {
        let config = replica::Config { name: name.clone(), ..Default::default() };
        world.node(&format!("replica{index}"), move || replica::run(config.clone()));
    }
    let configurations = Configurations::new("store:7000");
    while !configurations.replace(&addresses, Duration::from_secs(1)).await {}
    let client = || {
        let configurations = Configurations::new("store:7000");
        let client = Client::new(configurations, Retry::default(), Bugs::NONE, Probe::disabled());
        client.with_quorums(Quorums::Partial { read, write })
    };
    let (mut writer, mut reader) = (client(), client());
    let mut fresh = [0_u64; VERSIONS.len()];
    for version in 1..=READS {
        writer.put("k", &version.to_string()).await.unwrap();
        let found = reader.get("k").await.unwrap();
        // Before the first write that a replica has, its value is the one before all.
        let found = found.map_or(0, |value| value.parse().unwrap());
        for (fresh, limit) in fresh.iter_mut().zip(VERSIONS) {
            *fresh += u64::from(version - found < limit);
        }
    }
    fresh.map(|fresh| fresh as f64 / READS as f64)
}
