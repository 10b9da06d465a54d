//! Measures how long transactions by one-sided reads and writes stand still after a failure, and how many
//! abort under contention. Run by `cargo xtask figure farm`.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure::{self, Sample};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::farm::client::Client;
use stormglass_systems::farm::message::{Ending, Op};
use stormglass_systems::farm::spec::Probe;
use stormglass_systems::farm::{config_service, machine};
use stormglass_systems::paxos;
use stormglass_systems::retry::{Backoff, Retry};

/// The number of machines.
const MACHINES: u32 = 6;

/// The number of replicas of each region, as in the paper.
const REPLICAS: usize = 3;

/// The number of objects that are written after a failure.
const OBJECTS: u64 = 24;

fn main() {
    figure::table("<what fails | median | worst of 20 | median in the paper");
    for is_manager in [false, true] {
        let run = |seed| Sim::new(Seed(seed)).run(move |world| recovery(world, is_manager)).unwrap();
        let times: Sample = (1..=20).map(run).collect();
        let [name, paper] = if is_manager { ["manager", "about 110 ms"] } else { ["member", "about 50 ms"] };
        println!("| {name} | {:.0} ms | {:.0} ms | {paper} |", times.quantile(0.5), times.quantile(1.0));
    }
    figure::table("objects | commits per second | aborted");
    for objects in [4, 16, 64, 256, 1024] {
        let (committed, aborted) = Sim::new(Seed(1)).run(move |world| contention(world, objects)).unwrap();
        let share = 100.0 * aborted as f64 / (committed + aborted).max(1) as f64;
        // The run lasts 100 ms.
        println!("| {objects} | {} | {share:.1} % |", committed * 10);
    }
}

/// Starts the machines and waits until all regions have their replicas.
async fn start(world: World) -> (Probe, Vec<NodeId>) {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(20))));
    let probe = Probe::new(move || world.now());
    let log = paxos::server::Config::new(1, [(1, "config1:7000".to_owned())].into());
    world.node("config1", move || config_service::run(log.clone()));
    let nodes = (0..MACHINES).map(|index| {
        let config = machine::Config {
            index,
            machines: addresses(),
            regions: 12,
            replicas: REPLICAS,
            lease: Duration::from_millis(10),
            probe: probe.clone(),
            ..Default::default()
        };
        world.node(&format!("machine{index}"), move || machine::run(config.clone()))
    });
    let nodes = nodes.collect();
    while !probe.ghost(|ghost| ghost.has_settled(MACHINES as usize, REPLICAS)).unwrap_or_default() {
        sleep(Duration::from_millis(10)).await;
    }
    sleep(Duration::from_millis(500)).await;
    (probe, nodes)
}

fn addresses() -> Vec<String> {
    (0..MACHINES).map(|index| format!("machine{index}:7000")).collect()
}

/// Returns a client whose messages do not wait longer than the failure lasts.
fn client(machines: Vec<String>) -> Client {
    let pause = Duration::from_micros(200);
    let retry = Retry {
        reply: Duration::from_secs(1),
        backoff: Backoff { first: pause, most: pause },
        patience: None,
    };
    Client::new(machines, retry, Probe::disabled())
}

/// Returns after how many milliseconds each object has been written by a transaction that began after the failure.
async fn recovery(world: World, is_manager: bool) -> f64 {
    let (probe, nodes) = start(world).await;
    let manager = probe.ghost(|ghost| ghost.configuration().manager).unwrap_or_default();
    let failed =
        if is_manager { manager } else { (manager + 1 + below(u64::from(MACHINES) - 1) as u32) % MACHINES };
    let left = Rc::new(Cell::new(OBJECTS));
    let failure = Rc::new(Cell::new(None));
    for object in 0..OBJECTS {
        let survivors = addresses().into_iter().enumerate().filter(|(index, _)| *index != failed as usize);
        let mut client = client(survivors.map(|(_, address)| address).collect());
        let (left, failure) = (left.clone(), failure.clone());
        drop(spawn(async move {
            for value in 0.. {
                let begun = world.now();
                let ending = client.transact(&[Op::Append { key: format!("k{object}"), value }]).await;
                let is_later = failure.get().is_some_and(|failure| begun > failure);
                if is_later && matches!(ending, Ok(Ending::Committed { .. })) {
                    break;
                }
                sleep(Duration::from_micros(500)).await;
            }
            left.set(left.get() - 1);
        }));
    }
    sleep(Duration::from_micros(20_000 + below(10_000))).await;
    failure.set(Some(world.now()));
    let begun = world.now();
    world.crash(nodes[failed as usize]);
    while left.get() > 0 {
        sleep(Duration::from_micros(100)).await;
    }
    (world.now() - begun).as_secs_f64() * 1000.0
}

/// Returns how many transactions commit and abort in 100 ms, of thirty clients that each change two objects.
async fn contention(world: World, objects: u64) -> (u64, u64) {
    let (_, _) = start(world).await;
    let endings = Rc::new(RefCell::new((0, 0)));
    for number in 0..30 {
        let (mut client, endings) = (client(addresses()), endings.clone());
        drop(spawn(async move {
            for value in 0.. {
                let first = below(objects);
                let second = (first + 1 + below(objects - 1)) % objects;
                let ops = [first, second].map(|object| {
                    let key = format!("k{object}");
                    [Op::Read { key: key.clone() }, Op::Append { key, value: number << 32 | value }]
                });
                match client.transact(&ops.concat()).await {
                    Ok(Ending::Committed { .. }) => endings.borrow_mut().0 += 1,
                    _ => endings.borrow_mut().1 += 1,
                }
            }
        }));
    }
    // At first the clients learn which processes the machines run.
    sleep(Duration::from_millis(20)).await;
    let before = *endings.borrow();
    sleep(Duration::from_millis(100)).await;
    let after = *endings.borrow();
    (after.0 - before.0, after.1 - before.1)
}
