//! Two peers send, receive, shut down, close and poll, as a seed decides. In a world they are nodes whose segments are
//! delayed and overtake each other. Their results must be ones that Linux gives.
//!
//! Where both peers act at once, the host runs both orders, and the world may agree with either. A busy host can only
//! deliver a segment late, so it is asked again until it has given the world's result.
//!
//! `STORMGLASS_SEQUENCES=2000` sets the number of scripts.

mod peer;
mod script;

use std::collections::BTreeSet;
use std::env;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use libc::{IPPROTO_TCP, TCP_NODELAY};
use stormglass_sim::net::{self, Latency, LinkConfig};
use stormglass_sim::process::Program;
use stormglass_sim::{NodeId, World, time};

use super::socket::Socket;
use crate::calls::Fd;
use crate::entrance::{self, Run};
use crate::probe::{Probe, Transcript};
use peer::{Peer, Stream};
use script::{Script, is_crossing};

const PROBE: Probe =
    Probe { name: concat!(module_path!(), "::get_results_that_linux_gives"), body: on_loopback };
/// If this environment variable is set, the test is an executable that plays the side with this name.
const SIDE: &str = "STORMGLASS_PEER";
const SIDES: [&str; 2] = ["client", "server"];
const PREFIX: &str = "peer> ";

/// The time from one step to the next in a world.
const STEP: Duration = Duration::from_millis(500);
/// Segments overtake each other, but no answer to a later one arrives before an earlier one.
const LATENCY: Latency = Latency::Uniform(Duration::from_millis(6), Duration::from_millis(10));
const ATTEMPTS: usize = 6;

fn count() -> u64 {
    env::var(entrance::SEQUENCES).map_or(150, |count| count.parse().expect("a number of scripts"))
}

fn line(seed: u64, [client, server]: [String; 2]) -> String {
    format!("{seed}: client: {client}; server: {server}")
}

fn seed_of(line: &str) -> Option<u64> {
    line.split_once(':')?.0.parse().ok()
}

/// Runs each script in one thread, once for each order of the calls that cross.
fn on_loopback(t: &Transcript) {
    let listener = Socket::listener();
    let connect = || [Socket::tcp().connected(&listener.name()), listener.accept().expect("a connection")];
    // Linux may leave a segment in a queue when a call returns. A round trip on another connection waits behind it.
    let [near, far] = connect().map(|end| end.with(IPPROTO_TCP, TCP_NODELAY, 1));
    let settle = |peers: &[Peer; 2]| {
        for [from, to] in [[&near, &far], [&far, &near]] {
            from.send("x", 0).and_then(|_| to.receive(1, 0)).expect("a byte");
            peers.iter().for_each(Peer::acknowledge);
        }
    };
    for seed in 0..count() {
        let script = Script::draw(seed);
        let crossings = script.steps.iter().enumerate().filter(|(index, step)| is_crossing(*index, step));
        // Each bit says which peer is first in one crossing.
        for mut order in 0..1_usize << crossings.count() {
            let mut peers = connect().map(|end| Peer::new(Stream::of(end), script.is_native));
            for (index, step) in script.steps.iter().enumerate() {
                let first = order % 2;
                order >>= usize::from(is_crossing(index, step));
                for side in [first, 1 - first] {
                    peers[side].make(&step[side]);
                    if index.is_multiple_of(2) && !step[side].is_empty() {
                        settle(&peers);
                    }
                }
            }
            t.0(line(seed, peers.map(Peer::results)));
        }
    }
}

/// Returns the time until the next step, which begins at the same time on both nodes.
fn until_next_step(now: Duration) -> Duration {
    STEP - Duration::from_nanos((now.as_nanos() % STEP.as_nanos()) as u64)
}

/// Plays one side of all scripts in a process, and reports the results of each.
fn as_process(side: usize, report: impl Fn(String)) {
    let next_step = || std::thread::sleep(until_next_step(SystemTime::UNIX_EPOCH.elapsed().expect("a time")));
    let listener = TcpListener::bind("0.0.0.0:7").expect("a free port");
    for seed in 0..count() {
        next_step();
        let stream = if side == 0 {
            TcpStream::connect("server:7")
        } else {
            listener.accept().map(|(stream, _)| stream)
        };
        let script = Script::draw(seed);
        let mut peer =
            Peer::new(Stream::of(Socket(Fd(stream.expect("a connection").into()))), script.is_native);
        for step in &script.steps {
            next_step();
            peer.make(&step[side]);
        }
        next_step();
        report(peer.results());
    }
}

fn native_seeds() -> impl Iterator<Item = u64> {
    (0..count()).filter(|seed| Script::draw(*seed).is_native)
}

async fn as_native_node(world: World, side: usize, report: impl Fn(String)) -> std::io::Result<()> {
    let next_step = || time::sleep(until_next_step(world.now()));
    let listener = net::TcpListener::bind("0.0.0.0:7").await?;
    for seed in native_seeds() {
        next_step().await;
        let stream =
            if side == 0 { net::TcpStream::connect("server:7").await? } else { listener.accept().await?.0 };
        stream.set_nodelay(true)?;
        let script = Script::draw(seed);
        let mut peer = Peer::new(Stream::Native(stream), script.is_native);
        for step in &script.steps {
            next_step().await;
            peer.make(&step[side]);
        }
        next_step().await;
        report(peer.results());
    }
    Ok(())
}

/// The results of one side, for each of its scripts.
#[derive(Clone, Default)]
struct Reports(Arc<Mutex<Vec<String>>>);

impl Reports {
    fn add(&self, results: String) {
        self.0.lock().unwrap().push(results);
    }

    fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

fn start_linked(world: World, side: usize, reports: Reports) -> NodeId {
    world.process(SIDES[side], move || as_process(side, |results| reports.add(results)))
}

fn start_native(world: World, side: usize, reports: Reports) -> NodeId {
    world.node(SIDES[side], move || {
        let reports = reports.clone();
        as_native_node(world, side, move |results| reports.add(results))
    })
}

fn start_executable(world: World, side: usize, reports: Reports) -> NodeId {
    let test = PROBE.name.split_once("::").expect("the name of the program").1;
    let program = Program::new(env::current_exe().expect("the path of the program"))
        .args(["--exact", test, "--nocapture"])
        .env(SIDE, SIDES[side])
        .env(entrance::SEQUENCES, count().to_string())
        .on_line(move |_, line| {
            if let Some(results) = String::from_utf8_lossy(line).strip_prefix(PREFIX) {
                reports.add(results.to_owned());
            }
        });
    world.exec(SIDES[side], program)
}

/// Runs the scripts of these seeds on two nodes, and returns a line for each.
fn on_two_nodes(entrance: &'static str, seeds: Vec<u64>, start: fn(World, usize, Reports) -> NodeId) -> Run {
    let expected = seeds.len();
    let lines = entrance::in_world(1, |world, lines| async move {
        world.links(LinkConfig::with_latency(LATENCY));
        let reports: [Reports; 2] = Default::default();
        let nodes = [0, 1].map(|side| start(world, side, reports[side].clone()));
        let is_running = |side: usize| world.is_up(nodes[side]) && reports[side].count() < expected;
        while (is_running(0) || is_running(1)) && world.errors().is_empty() {
            time::sleep(100 * STEP).await;
        }
        let [client, server] = reports.map(|reports| reports.0.lock().unwrap().clone());
        let said = seeds.into_iter().zip(client).zip(server);
        let said = said.map(|((seed, client), server)| line(seed, [client, server]));
        said.chain(world.errors()).for_each(&lines.transcript().0);
    });
    let is_whole = lines.len() == expected && lines.iter().all(|line| seed_of(line).is_some());
    assert!(is_whole, "{entrance} have ended with {:#?}", lines.last());
    Run { entrance, lines }
}

#[test]
fn get_results_that_linux_gives() {
    if let Ok(name) = env::var(SIDE) {
        return as_process(usize::from(name == SIDES[1]), |results| println!("\n{PREFIX}{results}"));
    }
    entrance::serve(PROBE);
    let all = || (0..count()).collect();
    // An executable that talks to itself has no delays. There is no such run if the host does not allow tracing.
    let mut runs = entrance::traced(PROBE);
    if !runs.is_empty() {
        runs.push(on_two_nodes("two executables", all(), start_executable));
    }
    runs.push(on_two_nodes("two linked processes", all(), start_linked));
    runs.push(on_two_nodes("two native nodes", native_seeds().collect(), start_native));

    let mut linux = BTreeSet::new();
    for _ in 0..ATTEMPTS {
        linux.extend(entrance::machine(PROBE));
        runs.iter_mut().for_each(|run| run.lines.retain(|line| !linux.contains(line)));
        runs.retain(|run| !run.lines.is_empty());
        if runs.is_empty() {
            return;
        }
    }
    panic!("{}", runs.iter().map(|run| differences(run, &linux)).collect::<String>());
}

/// Describes the shortest results of a run that Linux has not given.
fn differences(run: &Run, linux: &BTreeSet<String>) -> String {
    let mut lines = Vec::from_iter(&run.lines);
    lines.sort_by_key(|line| line.len());
    let mut text = format!("\n{} results of {} are not those of Linux:\n", lines.len(), run.entrance);
    for line in lines.into_iter().take(3) {
        let seed = seed_of(line);
        text += &format!("{:?}\n  world {line}\n", seed.map(|seed| Script::draw(seed).steps));
        for other in linux.iter().filter(|other| seed_of(other) == seed) {
            text += &format!("  Linux {other}\n");
        }
    }
    text
}
