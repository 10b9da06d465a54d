//! Takes snapshots of a bank while money is in flight. Run by `cargo xtask figure snapshots`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::retry::Retry;
use stormglass_systems::snapshots::branch;
use stormglass_systems::snapshots::client::{Client, total};
use stormglass_systems::snapshots::spec::{Ghost, Probe};

const BRANCHES: u32 = 4;
const SNAPSHOTS: u64 = 300;

/// Prints for each rate and latency: how many snapshots had a cut that existed at no instant, how many had a wrong total, at how many
/// instants money was on its way, and how many transfers were.
fn main() {
    figure::table(
        "transfers a second | latency | snapshots | of these, existed at no instant | \
         had a wrong total | instants at which money was in flight | transfers in flight | rate × latency",
    );
    for (rate, latency) in [(10, 10), (100, 10)] {
        let ran = Sim::new(Seed(1)).run(move |world| measure(world, rate, Duration::from_millis(latency)));
        let (unseen, wrong, moving, mean) = ran.unwrap();
        let [unseen, moving] = [unseen, moving].map(|count| 100.0 * count as f64 / SNAPSHOTS as f64);
        let expected = (rate * latency) as f64 / 1000.0;
        print!("| {rate} | {latency} ms | {SNAPSHOTS} | {unseen:.0} % | {wrong} | {moving:.0} % ");
        println!("| {mean:.2} | {expected:.2} |");
    }
}

async fn measure(world: World, rate: u64, latency: Duration) -> (u64, u64, u64, f64) {
    world.links(LinkConfig::with_latency(Latency::Constant(latency)));
    let branches: Vec<String> = (0..BRANCHES).map(|branch| format!("branch{branch}:7000")).collect();
    let probe = Probe::new(move || world.now());
    for branch in 0..BRANCHES {
        let (branches, probe) = (branches.clone(), probe.clone());
        let config = branch::Config { branch, branches, probe, opening: 1_000_000, ..Default::default() };
        world.node(&format!("branch{branch}"), move || branch::run(config.clone()));
    }
    let is_over = Rc::new(Cell::new(false));
    let (over, all) = (is_over.clone(), branches.clone());
    let transfers = spawn(async move {
        while !over.get() {
            // Exponential pauses would need a logarithm; uniform ones have the same mean.
            sleep(Duration::from_micros(below(2_000_000 / rate))).await;
            let mut client = Client::new(all.clone(), Retry::default(), Probe::disabled());
            drop(spawn(async move {
                let from = below(u64::from(BRANCHES)) as u32;
                let to = (from + 1 + below(u64::from(BRANCHES) - 1) as u32) % BRANCHES;
                _ = client.send(from as usize, to, 1).await;
            }));
        }
    });
    let mut client = Client::new(branches, Retry::default(), Probe::disabled());
    let (mut wrong, mut moving, mut sum) = (0, 0, 0);
    for _ in 0..SNAPSHOTS {
        sleep(Duration::from_micros(below(100_000))).await;
        let on_their_way = probe.ghost(Ghost::on_their_way).unwrap_or_default();
        moving += u64::from(on_their_way > 0);
        sum += on_their_way;
        let snapshot = client.snapshot(0).await.expect("there is no time limit");
        wrong += u64::from(total(&snapshot) != u64::from(BRANCHES) * 1_000_000);
    }
    is_over.set(true);
    _ = transfers.await;
    (probe.ghost(Ghost::unseen).unwrap_or_default(), wrong, moving, sum as f64 / SNAPSHOTS as f64)
}
