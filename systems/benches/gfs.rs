//! Measures how fast clients append to one file of the Google File System, and to a file each. Run by `cargo
//! xtask figure gfs`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::gfs::client::Client;
use stormglass_systems::gfs::spec::Probe;
use stormglass_systems::gfs::{chunkserver, master};
use stormglass_systems::retry::Retry;

/// The number of chunkservers in the paper.
const SERVERS: u32 = 16;

/// The bytes per second that a chunkserver receives: 100 Mbit/s, as in the paper.
const RATE: u64 = 12_500_000;

/// The length of a record.
const RECORD: usize = 256 << 10;

/// The time for which is measured.
const SECONDS: u64 = 3;

/// Prints for each number of clients how many kilobytes they append in a second, to one file and to a file each.
fn main() {
    figure::table("clients | one file | in the paper | a file each | in the paper");
    for clients in [1, 2, 4, 8, 16] {
        let [one, own] = [1, clients].map(|files| {
            let run = Sim::new(Seed(1)).run(move |world| measure(world, clients, files));
            run.unwrap() as f64 / 1000.0
        });
        let [paper_one, paper_own] = match clients {
            1 => ["6.0", "6.3"],
            16 => ["4.8", "35"],
            _ => [""; 2],
        };
        println!("| {clients} | {one:.1} | {paper_one} | {own:.1} | {paper_own} |");
    }
}

async fn measure(world: World, clients: u64, files: u64) -> u64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(500))));
    world.node("master", || master::run(master::Config::default()));
    for index in 0..SERVERS {
        let name = format!("chunkserver{index}");
        let config =
            chunkserver::Config { name: format!("{name}:7000"), receives: Some(RATE), ..Default::default() };
        world.node(&name, move || chunkserver::run(config.clone()));
    }
    // The master knows all chunkservers.
    sleep(Duration::from_secs(1)).await;
    let appended = Rc::new(Cell::new(0));
    for client in 0..clients {
        let appended = appended.clone();
        drop(spawn(async move {
            let path = format!("/{}", client % files);
            let mut client = Client::new("master:7000".into(), Retry::default(), Probe::disabled());
            _ = client.create(&path).await;
            let Ok(Some(file)) = client.open(&path).await else { return };
            let record = vec![0; RECORD];
            while client.append(&file, &record).await.is_ok() {
                appended.set(appended.get() + RECORD as u64);
            }
        }));
    }
    // Each client knows its primary.
    sleep(Duration::from_secs(1)).await;
    let before = appended.get();
    sleep(Duration::from_secs(SECONDS)).await;
    (appended.get() - before) / SECONDS / 1000
}
