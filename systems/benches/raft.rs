//! Measures five simulated Raft servers: how long they are without a leader (`cargo xtask figure raft`), and
//! how fast they are simulated under load (`cargo xtask bench raft`).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::Duration;

use stormglass_base::figure::{self, Axis, Chart, Sample};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::raft::bugs::{Bug, Bugs};
use stormglass_systems::raft::message::{Index, Term};
use stormglass_systems::raft::protocol;
use stormglass_systems::raft::server::{self, ProposalQueue, StateMachine};

/// The range of the election timeout of each curve, in milliseconds.
const CURVES: [(u64, u64); 11] = [
    (150, 150),
    (150, 155),
    (150, 160),
    (150, 175),
    (150, 200),
    (150, 300),
    (12, 24),
    (25, 50),
    (50, 100),
    (100, 200),
    (150, 300),
];

/// The ranges of the message latency, in milliseconds. With the first, a broadcast takes about 15 ms, as in
/// the paper. With the second, most of this time is spent on the servers' disks.
const MESSAGES: [(u64, u64); 2] = [(5, 10), (1, 2)];

/// The time limit for the election of a leader.
const TIME_LIMIT: Duration = Duration::from_secs(20);

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let number = arguments.last().and_then(|number| number.parse().ok());
    match (&arguments[..], number) {
        ([], _) => figure_16(1000),
        ([_], Some(trials)) => figure_16(trials),
        ([word, _], Some(seconds)) if word == "load" => load(Duration::from_secs(seconds)),
        _ => {
            eprintln!("usage: raft [TRIALS] | raft load SECONDS");
            return ExitCode::from(64);
        }
    }
    ExitCode::SUCCESS
}

/// A state machine that counts its commands.
#[derive(Default)]
struct Counter(u64);

impl StateMachine for Counter {
    fn apply(&mut self, _: Index, _: Term, _: &[u8]) -> Vec<u8> {
        self.0 += 1;
        Vec::new()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.to_le_bytes().to_vec()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let bytes = snapshot.try_into().map_err(|_| "a snapshot has 8 bytes".to_owned())?;
        self.0 = u64::from_le_bytes(bytes);
        Ok(())
    }
}

/// Starts five servers with this link between any two.
fn cluster(world: World, protocol: &protocol::Config, link: LinkConfig) -> Vec<(NodeId, ProposalQueue)> {
    let peers: BTreeMap<u64, String> = (1..=5).map(|id| (id, format!("s{id}:7000"))).collect();
    world.links(link);
    let start = |id: u64| {
        let protocol = protocol::Config { id, ..protocol.clone() };
        let door = ProposalQueue::new();
        let config = server::Config {
            door: door.clone(),
            trusts_empty_directory: true,
            patience: Duration::from_secs(1),
            ..server::Config::new(protocol, peers.clone(), Counter::default)
        };
        let node = world.node(&format!("s{id}"), move || {
            let config = config.clone();
            async move { server::run(config).await.map_err(|error| error.to_string()) }
        });
        (node, door)
    };
    (1..=5).map(start).collect()
}

fn protocol(election: RangeInclusive<Duration>, heartbeat: Duration) -> protocol::Config {
    protocol::Config {
        id: 0,
        election,
        heartbeat,
        pre_vote: true,
        check_quorum: true,
        noop: true,
        drift_ppm: 1000,
        batch_entries: 64,
        batch_bytes: 64 << 10,
        pipeline: 8,
        uncommitted: 4096,
        chunk: 64 << 10,
        bugs: Bugs::NONE,
        observed: false,
    }
}

/// Returns the index and the term of a leader with a term above `above`.
fn leader(servers: &[(NodeId, ProposalQueue)], above: Term) -> Option<(usize, Term)> {
    let leading = |(at, (_, door)): (usize, &(NodeId, ProposalQueue))| {
        let status = door.status().filter(|status| status.leads && status.term > above)?;
        Some((at, status.term))
    };
    servers.iter().enumerate().find_map(leading)
}

async fn elected(servers: &[(NodeId, ProposalQueue)], above: Term, look: Duration) -> (usize, Term) {
    loop {
        match leader(servers, above) {
            Some(found) => return found,
            None => sleep(look).await,
        }
    }
}

/// The times without a leader, in milliseconds, for one range of the election timeout.
struct Curve {
    name: String,
    downtimes: Sample,
}

/// Prints the tables and the picture.
fn figure_16(trials: u64) {
    let [slow, quick] = MESSAGES.map(|(min, max)| {
        let way = Duration::from_millis(min)..=Duration::from_millis(max);
        CURVES.map(|(low, high)| Curve {
            name: format!("{low}–{high} ms"),
            downtimes: (0..trials).map(|trial| downtime(way.clone(), low, high, trial)).collect(),
        })
    });
    print_curves(&slow);
    figure::table("< | <paper | <here, messages of 5–10 ms | <of 1–2 ms");
    let compare = |what: &str, paper: &str, name: &str, value: fn(&Sample) -> f64| {
        let [slow, quick] = [&slow, &quick].map(|curves| {
            value(&curves.iter().find(|curve| curve.name == name).expect("a measured curve").downtimes)
        });
        println!("| {what} | {paper} | {slow:.0} ms | {quick:.0} ms |");
    };
    let median = |times: &Sample| times.quantile(0.5);
    let worst = |times: &Sample| times.quantile(1.0);
    compare("no randomness at all: median", "more than 10 s, by split votes", "150–150 ms", median);
    compare("5 ms of randomness: median", "287 ms", "150–155 ms", median);
    compare("50 ms of randomness: worst of 1000", "513 ms", "150–200 ms", worst);
    compare("12–24 ms: mean", "35 ms", "12–24 ms", Sample::mean);
    compare("12–24 ms: worst", "152 ms", "12–24 ms", worst);
    print_curves(&quick);
    // The first six curves vary the randomness, the others the length of the timeout.
    figure::picture(&[&slow[..6], &slow[6..]].map(|curves| Chart {
        x: Axis::logarithmic("time without a leader, ms", &[10.0, 100.0, 1000.0, 20_000.0]),
        y: Axis::linear("trials, %", 100.0),
        lines: curves.iter().map(|curve| curve.downtimes.distribution(&curve.name)).collect(),
    }));
}

fn print_curves(curves: &[Curve]) {
    figure::table("<election timeout | min | median | mean | 99 % | worst");
    // Both charts end with the same curve, which a table needs only once.
    for Curve { name, downtimes } in &curves[..curves.len() - 1] {
        let [min, median, high, worst] = [0.0, 0.5, 0.99, 1.0].map(|share| downtimes.quantile(share));
        println!("| {name} | {min:.0} | {median:.0} | {:.0} | {high:.0} | {worst:.0} |", downtimes.mean());
    }
}

/// Measures how long five servers are without a leader after the leader has crashed at a random time within
/// its heartbeat interval (§9.3). As in the paper, this interval is half of the minimum timeout. Later
/// extensions are switched off: pre-vote, and voters that ignore candidates while they hear from a leader.
fn downtime(way: RangeInclusive<Duration>, low: u64, high: u64, trial: u64) -> f64 {
    let (low, high) = (Duration::from_millis(low), Duration::from_millis(high));
    let plan = protocol::Config {
        pre_vote: false,
        check_quorum: false,
        bugs: Bugs::only(Bug::NoLeaderStickiness),
        ..protocol(low..=high, low / 2)
    };
    let mut sim = Sim::new(Seed(trial));
    let ran = sim.run(move |world: World| async move {
        let link = LinkConfig::with_latency(Latency::Uniform(*way.start(), *way.end()));
        let servers = cluster(world, &plan, link);
        // With equal timeouts no server would win the first election, so one server starts earlier.
        servers[1..].iter().for_each(|(node, _)| world.pause(*node));
        sleep(plan.election.start().mul_f64(0.8)).await;
        servers[1..].iter().for_each(|(node, _)| world.resume(*node));
        let (mut at, mut term) = elected(&servers, 0, Duration::from_millis(1)).await;
        sleep(Duration::from_millis(500)).await;
        sleep(Duration::from_nanos(world.stream("crash").below(plan.heartbeat.as_nanos() as u64))).await;
        if let Some(later) = leader(&servers, term) {
            (at, term) = later;
        }
        world.crash(servers[at].0);
        let crashed = world.now();
        while leader(&servers, term).is_none() && world.now() - crashed < TIME_LIMIT {
            sleep(Duration::from_micros(500)).await;
        }
        world.now() - crashed
    });
    ran.value.unwrap_or(TIME_LIMIT).as_secs_f64() * 1e3
}

/// Simulates sixteen clients, each with one request at a time, and prints the speed.
fn load(duration: Duration) {
    let plan = protocol(Duration::from_millis(150)..=Duration::from_millis(300), Duration::from_millis(50));
    let started = wall();
    let mut sim = Sim::new(Seed(16));
    let ran = sim.run(move |world: World| async move {
        let quick = Latency::Uniform(Duration::from_micros(200), Duration::from_micros(500));
        let servers = cluster(world, &plan, LinkConfig::with_latency(quick));
        let (at, _) = elected(&servers, 0, Duration::from_millis(1)).await;
        for _ in 0..16 {
            let door = servers[at].1.clone();
            drop(spawn(async move {
                loop {
                    if door.submit(vec![7; 100]).await.is_err() {
                        sleep(Duration::from_millis(1)).await;
                    }
                }
            }));
        }
        sleep(duration).await;
        servers[at].1.status().map_or(0, |status| status.commit)
    });
    let (wall, committed) = (wall().saturating_sub(started).as_secs_f64(), ran.value.unwrap_or(0));
    let digest = ran.digest;
    println!(
        "RESULT virtual={} wall={wall:.3} committed={committed} check={digest:#018x}",
        ran.now.as_secs_f64()
    );
}

/// Returns the time of the machine's clock.
fn wall() -> Duration {
    let now = stormglass_sim::time::system_now().duration_since(std::time::UNIX_EPOCH);
    now.unwrap_or_default()
}
