//! Measures how many requests the leased replicated store answers with one, two and three servers. Run by
//! `cargo xtask figure grove`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::grove::client::Client;
use stormglass_systems::grove::message::Change;
use stormglass_systems::grove::spec::Probe;
use stormglass_systems::grove::{config_service, reconfigurer, server};
use stormglass_systems::paxos;
use stormglass_systems::retry::Retry;

/// The time for which a request occupies a server: it handles a thousand a second.
const WORK: Duration = Duration::from_millis(1);

/// The number of clients, enough to keep three servers busy.
const CLIENTS: u32 = 30;

/// Prints for each share of updates the requests per second of one, two and three servers.
fn main() {
    figure::table("updates | 1 server | 2 servers | 3 servers | 3 against 1");
    for updates in [0, 5, 50] {
        let [one, two, three] = [1, 2, 3].map(|servers| {
            let run = Sim::new(Seed(1)).run(move |world| measure(world, servers, updates));
            run.unwrap()
        });
        println!("| {updates} % | {one} | {two} | {three} | {:.1} |", three as f64 / one as f64);
    }
}

/// Returns the number of requests per second that are answered, of which `updates` percent are updates.
async fn measure(world: World, servers: u32, updates: u64) -> u64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(100))));
    world.node("config1", || {
        let log = paxos::server::Config::new(1, [(1, "config1:7000".to_owned())].into());
        config_service::run(config_service::Config::new(log))
    });
    let addresses: Vec<String> = (0..servers).map(|index| format!("server{index}:7000")).collect();
    for index in 0..servers {
        let config = server::Config { index, servers: addresses.clone(), work: WORK, ..Default::default() };
        world.node(&format!("server{index}"), move || server::run(config.clone()));
    }
    let config_service = vec!["config1:7000".to_owned()];
    let config = reconfigurer::Config { servers: addresses.clone(), config_service, ..Default::default() };
    world.node("reconfigurer", move || {
        let config = config.clone();
        async move { match reconfigurer::run(config).await {} }
    });
    let client = |servers| Client::new(servers, Retry::default(), Probe::disabled());
    assert_eq!(client(addresses.clone()).update("k0", Change::Put("value".into())).await, Ok(()));
    sleep(Duration::from_secs(1)).await;

    let answered = Rc::new(Cell::new(0));
    for number in 0..CLIENTS {
        // Queries are spread over the servers, and updates go to the primary, the first.
        let mut reader = client(vec![addresses[(number % servers) as usize].clone()]);
        let mut writer = client(addresses[..1].to_vec());
        let answered = answered.clone();
        drop(spawn(async move {
            loop {
                let key = format!("k{}", below(100));
                if below(100) < updates {
                    writer.update(&key, Change::Put("value".into())).await.unwrap();
                } else {
                    reader.get(&key).await.unwrap();
                }
                answered.set(answered.get() + 1);
            }
        }));
    }
    sleep(Duration::from_secs(1)).await;
    let (before, seconds) = (answered.get(), 3);
    sleep(Duration::from_secs(seconds)).await;
    (answered.get() - before) / seconds
}
