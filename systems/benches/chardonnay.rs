//! Measures how the latency of storage limits transactions on a key that all want, with and without a dry
//! run, and what reads without locks cost. Run by `cargo xtask figure chardonnay`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::fs::{Disk, DiskConfig};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::chardonnay::client::{Client, Config};
use stormglass_systems::chardonnay::message::{Ending, Op};
use stormglass_systems::chardonnay::{epoch_service, range_server, state_store};
use stormglass_systems::paxos;

/// The latency of a message, and the time that the log's disk needs for an fsync.
const MESSAGE: Duration = Duration::from_micros(10);
const SYNC: Duration = Duration::from_micros(20);

/// The number of clients that append to the same key.
const CLIENTS: i64 = 16;

/// The number of keys that are on disk.
const COLD: u64 = 1000;

/// The number of reads of each kind.
const READS: u32 = 50;

/// The shortest time after which a list that is not used leaves memory.
const KEEP: Duration = Duration::from_millis(50);

fn main() {
    figure::table(
        "read from disk, ms | transactions/s | without dry run | ms between commits | without dry run",
    );
    for micros in [50, 200, 1000, 5000, 10_000] {
        let [with, without] = [true, false].map(|has_dry_runs| {
            // A file is read in two operations.
            let read = Duration::from_micros(micros / 2);
            Sim::new(Seed(1)).run(move |world| throughput(world, read, has_dry_runs)).unwrap()
        });
        let millis = micros as f64 / 1000.0;
        let between = |throughput: u64| 1000.0 / throughput as f64;
        println!("| {millis} | {with} | {without} | {:.2} | {:.2} |", between(with), between(without));
    }
    figure::table("epoch, ms | sees all that has ended, ms | sees earlier epochs, ms");
    for millis in [2, 10, 50] {
        let period = Duration::from_millis(millis);
        let (strict, recent) = Sim::new(Seed(1)).run(move |world| reads(world, period)).unwrap();
        println!("| {millis} | {strict:.2} | {recent:.2} |");
    }
}

/// Starts three servers of each service, and one range. Returns the configuration of their clients.
async fn start(world: World, period: Duration, read: Duration) -> Config {
    world.links(LinkConfig::with_latency(Latency::Constant(MESSAGE)));
    let addresses = |name: &str| (1..=3).map(|id| format!("{name}{id}:7000")).collect::<Vec<_>>();
    let [epochs, store, range] = ["epoch", "store", "range"].map(addresses);
    let log = |id: u64, servers: &[String]| {
        paxos::server::Config::new(id, (1..).zip(servers.iter().cloned()).collect())
    };
    for id in 1..=3 {
        let epoch = epoch_service::Config { period, ..epoch_service::Config::new(id - 1, epochs.clone()) };
        let decisions = log(id as u64, &store);
        let lists = log(id as u64, &range);
        let lists = range_server::Config {
            epochs: epochs.clone(),
            store: store.clone(),
            keep: KEEP,
            ..range_server::Config::new(lists.protocol.id, lists.peers)
        };
        let nodes = [
            world.node(&format!("epoch{id}"), move || epoch_service::run(epoch.clone())),
            world.node(&format!("store{id}"), move || {
                state_store::run(decisions.clone(), Default::default(), Default::default())
            }),
            world.node(&format!("range{id}"), move || range_server::run(lists.clone())),
        ];
        for node in nodes {
            let (read, sync) = (Latency::Constant(read), Latency::Constant(SYNC));
            world.disk(node, |disk| *disk = Disk::new(DiskConfig { read, sync, ..DiskConfig::default() }));
        }
    }
    sleep(Duration::from_secs(1)).await;
    Config::new(epochs, store, vec![(String::new(), range)])
}

/// Returns the number of transactions in a second that append to the same key, and to another one that is on disk.
async fn throughput(world: World, read: Duration, has_dry_runs: bool) -> u64 {
    let config = Config { has_dry_runs, ..start(world, Duration::from_millis(10), read).await };
    let mut client = Client::new(config.clone());
    let cold = |number: u64| format!("cold{number}");
    for first in (0..COLD).step_by(200) {
        let ops: Vec<Op> =
            (first..first + 200).map(|number| Op::Append { key: cold(number), value: 0 }).collect();
        run(&mut client, &ops).await;
    }
    sleep(KEEP * 4).await;
    let (next, count) = (Rc::new(Cell::new(0)), Rc::new(Cell::new(0)));
    for value in 0..CLIENTS {
        let (config, next, count) = (config.clone(), next.clone(), count.clone());
        drop(spawn(async move {
            let mut client = Client::new(config);
            loop {
                let other = cold(next.replace((next.get() + 1) % COLD));
                let ops = ["a".to_owned(), other].map(|key| Op::Append { key, value });
                run(&mut client, &ops).await;
                count.set(count.get() + 1);
            }
        }));
    }
    sleep(Duration::from_millis(50)).await;
    let before = count.get();
    sleep(Duration::from_millis(250)).await;
    (count.get() - before) * 4
}

/// Returns the mean latencies in milliseconds of reads that see all that has ended, and of others.
async fn reads(world: World, period: Duration) -> (f64, f64) {
    let config = start(world, period, Duration::from_micros(50)).await;
    let mut means = [0.0; 2];
    for (mean, reads_are_strict) in means.iter_mut().zip([true, false]) {
        let mut client = Client::new(Config { reads_are_strict, ..config.clone() });
        for _ in 0..READS {
            sleep(Duration::from_nanos(below(2 * period.as_nanos() as u64))).await;
            let begun = world.now();
            run(&mut client, &[Op::Read { key: "a".to_owned() }]).await;
            *mean += (world.now() - begun).as_secs_f64() * 1000.0 / f64::from(READS);
        }
    }
    (means[0], means[1])
}

async fn run(client: &mut Client, ops: &[Op]) {
    let ending = client.transact(ops).await;
    assert!(matches!(ending, Ok(Ending::Committed { .. })), "{ending:?}");
}
