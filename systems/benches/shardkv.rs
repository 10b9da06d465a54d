//! Measures how shardkv serves requests while shards move between three simulated groups. Run by
//! `cargo xtask figure shardkv`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure::{self, Axis, Chart, Line, Sample};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::JoinHandle;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::kv;
use stormglass_systems::raft::{self, protocol};
use stormglass_systems::retry::Retry;
use stormglass_systems::shardkv::bugs::{Bug, Bugs};
use stormglass_systems::shardkv::client::{
    Clerk, Config, Controller, ControllerClient, ControllerConfig as MoverConfig, Directory,
};
use stormglass_systems::shardkv::message::{self, ConfigChange, Gid};
use stormglass_systems::shardkv::protocol::shard_of;
use stormglass_systems::shardkv::server::{ControllerConfig, GroupConfig, run};

const SHARDS: usize = 12;

/// The latency of a message.
const ONE_WAY: Duration = Duration::from_millis(5);

/// The time limit of an operation on a shard that does not move: a round trip to the leader, one from there to a
/// follower, and one to spare.
const THREE_ROUND_TRIPS: Duration = Duration::from_millis(30);

/// The measured designs: a name, whether a controller moves the shards, and a planted bug.
const DESIGNS: [(&str, bool, Option<Bug>); 4] = [
    ("groups follow a controller (2024)", false, None),
    ("the same, a group stops while its shards move", false, Some(Bug::StopsDuringMoves)),
    ("the same, a group waits until all have arrived", false, Some(Bug::WaitsForAllShards)),
    ("a controller moves them (2025)", true, None),
];

fn main() {
    let trials = std::env::args().nth(1).map_or(100, |text| text.parse().expect("a number of trials"));
    figure::table(
        "<design | appends on shards that stay | within three round trips | \
         downtime of moving shards: median | 99 % | worst",
    );
    let lines = DESIGNS.iter().map(|design| moves(design, trials)).collect();
    let x = Axis::logarithmic("downtime of a shard that moves, ms", &[20.0, 50.0, 100.0, 200.0, 500.0]);
    figure::picture(&[Chart { x, y: Axis::linear("shards, %", 100.0), lines }]);
}

/// The result of one trial.
#[derive(Default)]
struct Trial {
    /// The number of operations on shards that did not move, while others did.
    unaffected: u64,
    /// The number of them that took at most three round trips.
    prompt: u64,
    /// For each shard that moved, the longest time without a completed operation, in milliseconds.
    away: Vec<f64>,
}

/// Prints the row of a design, and returns the distribution of its downtimes.
fn moves(design: &(&str, bool, Option<Bug>), trials: u64) -> Line {
    let mut all = Trial::default();
    for trial in 0..trials {
        let one = measure(design, trial);
        all.unaffected += one.unaffected;
        all.prompt += one.prompt;
        all.away.extend(one.away);
    }
    let prompt = 100.0 * all.prompt as f64 / all.unaffected as f64;
    let away = Sample::from_iter(all.away);
    let downtimes = [0.5, 0.99, 1.0].map(|share| format!("{:.0} ms", away.quantile(share))).join(" | ");
    println!("| {} | {} | {prompt:.2} % | {downtimes} |", design.0, all.unaffected);
    away.distribution(design.0)
}

fn peers(name: &str) -> BTreeMap<u64, String> {
    (1..=3).map(|id| (id, format!("{name}{id}:7000"))).collect()
}

fn raft_config(id: u64) -> protocol::Config {
    protocol::Config {
        election: Duration::from_millis(300)..=Duration::from_millis(600),
        heartbeat: Duration::from_millis(60),
        ..protocol::Config::new(id)
    }
}

/// The simulated servers.
struct Cluster {
    world: World,
    by_store: bool,
    bugs: Bugs,
}

impl Cluster {
    fn start(world: World, by_store: bool, bugs: Bugs) -> Cluster {
        let controllers: Vec<String> = peers("m").into_values().collect();
        if by_store {
            let config = kv::server::Config::default();
            world.node("store", move || {
                let config = config.clone();
                async move { kv::server::run(config).await.map_err(|error| error.to_string()) }
            });
        } else {
            for id in 1..=3 {
                let config = ControllerConfig::new(SHARDS).server(raft_config(id), peers("m"));
                world.node(&format!("m{id}"), move || {
                    let config = config.clone();
                    async move { raft::server::run(config).await.map_err(|error| error.to_string()) }
                });
            }
        }
        for gid in 1..=3 {
            let group = GroupConfig {
                founder: by_store && gid == 1,
                controller: if by_store { Vec::new() } else { controllers.clone() },
                bugs,
                ..GroupConfig::new(gid, SHARDS)
            };
            for id in 1..=3 {
                let name = format!("g{gid}s");
                let (group, server) = (group.clone(), group.server(raft_config(id), peers(&name)));
                world.node(&format!("{name}{id}"), move || {
                    let (group, server) = (group.clone(), server.clone());
                    async move { run(group, server).await.map_err(|error| error.to_string()) }
                });
            }
        }
        Cluster { world, by_store, bugs }
    }

    /// Starts a client of one shard, which works until `over` is set. Returns the start and end of each operation.
    fn client(&self, shard: usize, over: &Rc<Cell<bool>>) -> JoinHandle<Vec<(Duration, Duration)>> {
        let (world, by_store, bugs, over) = (self.world, self.by_store, self.bugs, over.clone());
        let node = world.node(&format!("c{shard}"), pending::<()>);
        world.spawn_on(node, async move {
            let directory = if !by_store {
                Directory::controller(peers("m").into_values().collect())
            } else {
                Directory::Store(kv::client::Clerk::new("store:7000", kv::client::Config::default()))
            };
            let mut clerk = Clerk::new(directory, Config { bugs, ..Config::default() });
            let keys = (0..).map(|number| format!("k{number}"));
            let key = keys.into_iter().find(|key| shard_of(key, SHARDS) == shard).unwrap_or_default();
            let mut done = Vec::new();
            while !over.get() {
                let begun = world.now();
                // Without a total timeout, the clerk always gets an answer.
                _ = clerk.append(&key, "x").await;
                done.push((begun, world.now()));
                sleep(Duration::from_millis(1)).await;
            }
            done
        })
    }

    /// Lets groups 1 and 2 share the shards, then lets group 3 join. Stores when that began, and which shards moved.
    async fn run_store(&self, started: Rc<RefCell<(Duration, Vec<bool>)>>) {
        let world = self.world;
        let named = |gid: Gid| -> BTreeMap<Gid, Vec<String>> {
            [(gid, peers(&format!("g{gid}s")).into_values().collect())].into()
        };
        let pause = || sleep(Duration::from_millis(1500 + world.stream("start").below(200)));
        let moved = |before: &message::Config, after: &message::Config| {
            before.shards.iter().zip(&after.shards).map(|(old, new)| old != new).collect::<Vec<bool>>()
        };
        if self.by_store {
            let store = kv::client::Clerk::new("store:7000", kv::client::Config::default());
            let controller = Controller::new(store, MoverConfig::default());
            let first = message::Config {
                num: 1,
                shards: vec![1; SHARDS],
                origins: vec![0; SHARDS],
                groups: named(1),
            };
            controller.init(&first).await;
            let second = first.after(&ConfigChange::Join(named(2)), Bugs::NONE, 0).unwrap_or_default();
            _ = controller.change_to(&second).await;
            pause().await;
            let third = second.after(&ConfigChange::Join(named(3)), Bugs::NONE, 0).unwrap_or_default();
            *started.borrow_mut() = (world.now(), moved(&second, &third));
            _ = controller.change_to(&third).await;
        } else {
            let mut client = ControllerClient::new(peers("m").into_values().collect(), Retry::default());
            _ = client.join(named(1)).await;
            _ = client.join(named(2)).await;
            let second = client.query(None).await.unwrap_or_default();
            pause().await;
            let begun = world.now();
            _ = client.join(named(3)).await;
            let third = client.query(None).await.unwrap_or_default();
            *started.borrow_mut() = (begun, moved(&second, &third));
        }
    }
}

fn measure(&(_, by_store, bug): &(&str, bool, Option<Bug>), trial: u64) -> Trial {
    let mut sim = Sim::new(Seed(trial));
    let ran = sim.run(move |world: World| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(ONE_WAY)));
        let cluster = Cluster::start(world, by_store, bug.into_iter().collect());
        let over = Rc::new(Cell::new(false));
        let clients: Vec<_> = (0..SHARDS).map(|shard| cluster.client(shard, &over)).collect();
        let started = Rc::new(RefCell::new((Duration::ZERO, Vec::new())));
        let (result, admin) = (started.clone(), world.node("admin", pending::<()>));
        let running = world.spawn_on(admin, async move { cluster.run_store(result).await });
        _ = running.await;
        sleep(Duration::from_secs(1)).await;
        over.set(true);
        let mut done = Vec::new();
        for client in clients {
            done.push(client.await.unwrap_or_default());
        }
        let (begun, moved) = started.take();
        evaluate(begun, &moved, &done)
    });
    ran.value.unwrap_or_default()
}

/// Evaluates a trial. The move lasts from its start until the last shard that moved is served again.
fn evaluate(begun: Duration, moved: &[bool], done: &[Vec<(Duration, Duration)>]) -> Trial {
    let mut trial = Trial::default();
    let mut ended = begun;
    for (_, done) in moved.iter().zip(done).filter(|(moved, _)| **moved) {
        let gap = done.windows(2).filter(|pair| pair[1].1 > begun).max_by_key(|pair| pair[1].1 - pair[0].1);
        let Some(gap) = gap else { continue };
        ended = ended.max(gap[1].1);
        trial.away.push((gap[1].1 - gap[0].1).as_secs_f64() * 1e3);
    }
    for (_, done) in moved.iter().zip(done).filter(|(moved, _)| !**moved) {
        for (call, ret) in done.iter().filter(|(call, ret)| *ret > begun && *call < ended) {
            trial.unaffected += 1;
            trial.prompt += u64::from(*ret - *call <= THREE_ROUND_TRIPS);
        }
    }
    trial
}
