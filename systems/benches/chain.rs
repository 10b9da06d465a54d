//! Measures how many queries a chain answers while an object is updated, with chain replication and with
//! CRAQ. Run by `cargo xtask figure chain`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::chain::client::Client;
use stormglass_systems::chain::message::Change;
use stormglass_systems::chain::spec::Probe;
use stormglass_systems::chain::{master, server};
use stormglass_systems::retry::Retry;

/// The time for which a request occupies a server: it handles a thousand a second.
const WORK: Duration = Duration::from_millis(1);

/// The number of clients for each server, enough to keep it busy.
const READERS: u32 = 4;

/// Prints for each number of servers and of updates per second the queries per second, of both kinds of chain.
fn main() {
    figure::table("servers | updates per second | chain replication | CRAQ | ratio | in the paper");
    for servers in [3, 5, 7] {
        for updates in [0, 5, 20, 100] {
            let [chain, craq] = [false, true].map(|is_apportioned| {
                let run =
                    Sim::new(Seed(1)).run(move |world| measure(world, servers, updates, is_apportioned));
                run.unwrap()
            });
            let ratio = craq as f64 / chain as f64;
            let paper = match (servers, updates) {
                (3, 0) => "3",
                (7, 0) => "7",
                (_, 100) => "about 2",
                _ => "",
            };
            println!("| {servers} | {updates} | {chain} | {craq} | {ratio:.1} | {paper} |");
        }
    }
}

/// Returns the number of queries per second that are answered, all of them for one object.
async fn measure(world: World, servers: u32, updates: u32, is_apportioned: bool) -> u64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(100))));
    let config = master::Config { servers, ..Default::default() };
    world.node("master", move || master::run(config.clone()));
    let addresses: Vec<String> = (0..servers).map(|index| format!("server{index}:7000")).collect();
    for index in 0..servers {
        let servers = addresses.clone();
        let config = server::Config { index, servers, is_apportioned, work: WORK, ..Default::default() };
        world.node(&format!("server{index}"), move || server::run(config.clone()));
    }
    let client = |servers| Client::new(servers, Retry::default(), Probe::disabled());
    let mut writer = client(addresses[..1].to_vec());
    assert_eq!(writer.update("k", Change::Put("value".into())).await, Ok(()));

    let answered = Rc::new(Cell::new(0));
    for reader in 0..READERS * servers {
        // Each begins with another server. One that does not answer queries names the tail.
        let mut client = client(vec![addresses[(reader % servers) as usize].clone()]);
        let answered = answered.clone();
        drop(spawn(async move {
            while client.get("k").await.is_ok() {
                answered.set(answered.get() + 1);
            }
        }));
    }
    for number in 0..updates {
        // One client for each update in a second, so that none waits for the one before.
        let mut client = client(addresses[..1].to_vec());
        drop(spawn(async move {
            sleep(Duration::from_secs(1) * number / updates).await;
            loop {
                let begun = world.now();
                _ = client.update("k", Change::Put("value".into())).await;
                sleep((begun + Duration::from_secs(1)).saturating_sub(world.now())).await;
            }
        }));
    }
    sleep(Duration::from_secs(1)).await;
    let (before, seconds) = (answered.get(), 3);
    sleep(Duration::from_secs(seconds)).await;
    (answered.get() - before) / seconds
}
