//! Measures how long servers that compete to lead need for a first decision, and what a command costs later.
//! Run by `cargo xtask figure paxos`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::sync::mpsc;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::paxos::PaxosLog;
use stormglass_systems::paxos::bugs::{Bug, Bugs};
use stormglass_systems::paxos::message::ServerId;
use stormglass_systems::paxos::server::{Config, run};
use stormglass_systems::raft::message::{Index, Term};
use stormglass_systems::raft::server::StateMachine;
use stormglass_systems::retry::Backoff;
use stormglass_systems::rsm::Log;

/// The number of runs for each row.
const RUNS: u64 = 100;

/// The virtual time after which a run without a decision ends.
const LIMIT: Duration = Duration::from_secs(10);

/// The latency of a message where round trips are counted.
const ONE_WAY: Duration = Duration::from_millis(10);

/// A state machine without a state.
struct Nothing;

impl StateMachine for Nothing {
    fn apply(&mut self, _: Index, _: Term, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), String> {
        Ok(())
    }
}

fn main() {
    figure::table("competing servers | first back-off | median | 95 % | undecided after 10 s");
    for proposers in [1, 2, 5] {
        for backoff in [0, 10, 40, 160] {
            let times =
                (1..=RUNS).filter_map(|seed| duel(Seed(seed), proposers, Duration::from_millis(backoff)));
            let mut times: Vec<Duration> = times.collect();
            let undecided = RUNS as usize - times.len();
            times.resize(RUNS as usize, LIMIT);
            times.sort_unstable();
            let [median, worst] = [times.len() / 2, times.len() * 95 / 100].map(|at| times[at].as_millis());
            let backoff = if backoff == 0 { "none".to_owned() } else { format!("{backoff} ms") };
            println!("| {proposers} | {backoff} | {median} ms | {worst} ms | {undecided} |");
        }
    }
    figure::table("servers | messages | formula | round trips | formula");
    for servers in [3, 5, 7] {
        let ran = Sim::new(Seed(1)).run(move |world| cost(world, servers));
        let (messages, round_trips) = ran.unwrap();
        println!("| {servers} | {messages} | 2(n − 1) | {round_trips:.1} | 1 |");
    }
}

/// The log at each server that runs.
type Logs = Rc<RefCell<BTreeMap<ServerId, PaxosLog>>>;

/// Starts servers of which the first `proposers` want to lead at once.
fn start(world: World, servers: u64, proposers: u64, backoff: Duration, heartbeat: Duration) -> Logs {
    let logs = Logs::default();
    for id in 1..=servers {
        let peers = (1..=servers).map(|id| (id, format!("s{id}:7000"))).collect();
        let first = if id <= proposers { backoff } else { 60 * LIMIT };
        let backoff = Backoff { first, most: 20 * first };
        let mut config = Config { backoff, heartbeat, ..Config::new(id, peers) };
        if first.is_zero() {
            config.protocol.bugs = Bugs::only(Bug::RetriesAtOnce);
        }
        let logs = logs.clone();
        world.node(&format!("s{id}"), move || {
            let (config, logs) = (config.clone(), logs.clone());
            run(config, Box::new(Nothing), move |_, log| drop(logs.borrow_mut().insert(id, log.clone())))
        });
    }
    logs
}

/// Returns the time until the first command of any proposer among five servers is decided.
fn duel(seed: Seed, proposers: u64, backoff: Duration) -> Option<Duration> {
    let outcome = Sim::new(seed).run(move |world| async move {
        let latency = Latency::Uniform(Duration::from_millis(5), Duration::from_millis(15));
        world.links(LinkConfig::with_latency(latency));
        let logs = start(world, 5, proposers, backoff, Duration::from_millis(100));
        let (decided, mut first) = mpsc::unbounded_channel();
        for id in 1..=proposers {
            let (logs, decided) = (logs.clone(), decided.clone());
            let node = world.id(&format!("s{id}")).expect("the server was started");
            drop(world.spawn_on(node, async move {
                loop {
                    let log = logs.borrow().get(&id).cloned();
                    if let Some(log) = log
                        && log.submit(b"command".to_vec()).await.is_ok()
                    {
                        // Fails if another was earlier.
                        _ = decided.send(world.now());
                        return;
                    }
                    sleep(Duration::from_millis(1)).await;
                }
            }));
        }
        timeout(LIMIT, first.recv()).await.ok().flatten()
    });
    outcome.unwrap()
}

/// Returns the messages between servers for one command of an established leader, and the time in round trips. There are no
/// heartbeats.
async fn cost(world: World, servers: u64) -> (u64, f64) {
    world.links(LinkConfig::with_latency(Latency::Constant(ONE_WAY)));
    let logs = start(world, servers, 1, Duration::from_millis(1), 10 * LIMIT);
    sleep(Duration::from_secs(1)).await;
    let log = logs.borrow()[&1].clone();
    let (messages, begun) = (world.counters().total().messages, world.now());
    let leader = world.id("s1").expect("the server was started");
    let took = world.spawn_on(leader, async move {
        let result = log.submit(b"command".to_vec()).await;
        result.expect("an established leader answers");
        world.now() - begun
    });
    let round_trips = took.await.expect("the leader runs").as_secs_f64() / (2 * ONE_WAY).as_secs_f64();
    sleep(Duration::from_secs(1)).await;
    (world.counters().total().messages - messages, round_trips)
}
