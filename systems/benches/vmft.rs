//! Measures what a backup costs: the time until a reply, and the replies per second, by the latency of the
//! logging channel. Run by `cargo xtask figure vmft`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::retry::Retry;
use stormglass_systems::vmft::client::Client;
use stormglass_systems::vmft::spec::Probe;
use stormglass_systems::vmft::{disk, host};

/// The time for which an event occupies the processor of a host.
const WORK: Duration = Duration::from_millis(1);

/// The number of clients, enough to keep the processor busy although their replies are late.
const CLIENTS: u64 = 60;

/// Prints for each round trip of the logging channel, in microseconds, the time until a reply without and with a backup, and the
/// replies per second of many clients without and with a backup.
fn main() {
    figure::table(
        "round trip of the log | reply alone | with a backup | added | replies/s alone | \
         with a backup | share | in the paper",
    );
    for round_trip in [200, 1_000, 5_000, 10_000, 20_000] {
        let measured = [1, 2].map(|hosts| {
            let run = Sim::new(Seed(1)).run(move |world| measure(world, hosts, round_trip));
            run.unwrap()
        });
        let [(alone, rate_alone), (paired, rate_paired)] = measured;
        let times = [u128::from(round_trip), alone, paired, paired.saturating_sub(alone)];
        let times = times.map(|micros| format!("{:.1} ms", micros as f64 / 1000.0)).join(" | ");
        let share = 100 * rate_paired / rate_alone;
        println!("| {times} | {rate_alone} | {rate_paired} | {share} % | 94 to 99 % |");
    }
}

/// Returns the time until a reply in microseconds, and the replies per second.
async fn measure(world: World, hosts: u32, round_trip: u64) -> (u128, u64) {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(100))));
    world.node("disk", || disk::run(disk::Config::default()));
    let addresses: Vec<String> = (0..hosts).map(|index| format!("host{index}:7000")).collect();
    let nodes = (0..hosts).map(|index| {
        let config = host::Config { index, hosts: addresses.clone(), work: WORK, ..Default::default() };
        world.node(&format!("host{index}"), move || host::run(config.clone()))
    });
    let nodes: Vec<_> = nodes.collect();
    let channel = LinkConfig::with_latency(Latency::Constant(Duration::from_micros(round_trip / 2)));
    for (one, other) in [(0, 1), (1, 0)] {
        if let (Some(one), Some(other)) = (nodes.get(one), nodes.get(other)) {
            world.link(*one, *other, channel.clone());
        }
    }
    sleep(Duration::from_secs(3)).await;

    let client = || Client::new(addresses.clone(), Retry::default(), Probe::disabled());
    let (mut first, count) = (client(), 100);
    assert_eq!(first.get("k").await, Ok(None));
    let begun = world.now();
    for _ in 0..count {
        assert_eq!(first.get("k").await, Ok(None));
    }
    let delay = (world.now() - begun).as_micros() / count;

    let answered = Rc::new(Cell::new(0));
    for _ in 0..CLIENTS {
        let (mut client, answered) = (client(), answered.clone());
        drop(spawn(async move {
            loop {
                client.get("k").await.unwrap();
                answered.set(answered.get() + 1);
            }
        }));
    }
    sleep(Duration::from_secs(1)).await;
    let (before, seconds) = (answered.get(), 3);
    sleep(Duration::from_secs(seconds)).await;
    (delay, (answered.get() - before) / seconds)
}
