//! Counts the runs in which honest replicas disagree, by the numbers of replicas and of Byzantine ones, and
//! the messages of a request. Run by `cargo xtask figure pbft`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::outgoing::Outgoing;
use stormglass_systems::pbft::client::Client;
use stormglass_systems::pbft::message::{Batch, Change, Message, Signed, Vote};
use stormglass_systems::pbft::protocol::Settings;
use stormglass_systems::pbft::server::{self, Config};
use stormglass_systems::pbft::spec::{Ghost, Probe};
use stormglass_systems::retry::Retry;
use stormglass_systems::signature::{Digest, SecretKey};

/// The number of runs for each pair of numbers.
const RUNS: u64 = 20;

fn main() {
    let sizes = 3..=11;
    let titles: String = sizes.clone().map(|replicas| format!(" | {replicas} replicas")).collect();
    figure::table(&format!("f | needed according to the paper{titles}"));
    for liars in 1..=3 {
        let cell = |replicas| {
            if !(2 * liars + 1..=3 * liars + 2).contains(&replicas) {
                return String::new();
            }
            let run = |seed: &u64| {
                Sim::new(Seed(*seed)).run(move |world| disagree(world, replicas, liars)).unwrap()
            };
            format!("{} %", (0..RUNS).filter(run).count() as u64 * 100 / RUNS)
        };
        let cells: Vec<String> = sizes.clone().map(cell).collect();
        println!("| {liars} | {} | {} |", 3 * liars + 1, cells.join(" | "));
    }
    figure::table("replicas | messages | 2n² | the paper's");
    for n in [4, 7, 10, 13] {
        let measured = Sim::new(Seed(1)).run(move |world| messages(world, n)).unwrap();
        println!("| {n} | {measured} | {} | {} |", 2 * n * n, 2 * n * n - n + 1);
    }
}

/// Starts replicas of which the first ones lie, and a client. The group waits for as many replicas as are honest.
fn start(world: World, replicas: usize, (faulty, liars): (usize, usize), probe: &Probe) -> Client {
    let keys: Vec<SecretKey> = (0..replicas as u64).map(SecretKey::simulated).collect();
    let settings = Settings { faulty, ..Settings::new(keys.iter().map(SecretKey::public)) };
    let servers: Vec<String> = (0..replicas).map(|id| format!("replica{id}:7000")).collect();
    for (id, key) in keys.into_iter().enumerate() {
        let mut config = Config::new(servers.clone(), id as u32, key.clone(), settings.clone());
        if id < liars {
            let deceived: Vec<String> = servers.iter().skip(liars).step_by(2).cloned().collect();
            config.outgoing = Outgoing::replaced(move |to, message| {
                let is_deceived = deceived.iter().any(|server| server == to);
                vec![if is_deceived { falsify(id as u32, &key, message) } else { message }]
            });
        } else {
            config.probe = probe.clone();
        }
        world.node(&format!("replica{id}"), move || server::run(config.clone()));
    }
    let retry = Retry { patience: Some(Duration::from_millis(500)), ..Retry::default() };
    Client::new(servers, settings, SecretKey::simulated(1000), retry, Probe::disabled())
}

/// Replaces the batch that a message is about by the empty one.
fn falsify(id: u32, key: &SecretKey, message: Message) -> Message {
    let sign = |vote: Vote| Signed::new(id, key, Vote { digest: Digest::of(&Batch::new()), ..vote });
    match message {
        Message::PrePrepare(vote, _) => Message::PrePrepare(sign(vote.value), Batch::new()),
        Message::Vote(vote) => Message::Vote(sign(vote.value)),
        message => message,
    }
}

/// Returns whether honest replicas execute different requests with the same number, while the lying ones tell every other one that
/// there are none.
async fn disagree(world: World, replicas: usize, liars: usize) -> bool {
    let probe = Probe::new(move || world.now());
    let mut client = start(world, replicas, (liars, liars), &probe);
    for _ in 0..3 {
        // Without an answer it goes on: the replicas may disagree nevertheless.
        _ = client.update("a", Change::Append("x".to_owned())).await;
    }
    sleep(Duration::from_millis(500)).await;
    probe.ghost(Ghost::disagree).unwrap_or_default()
}

/// Returns the messages of a request while nothing fails.
async fn messages(world: World, replicas: usize) -> u64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(10))));
    let mut client = start(world, replicas, ((replicas - 1) / 3, 0), &Probe::disabled());
    let mut least = u64::MAX;
    for _ in 0..20 {
        let before = world.counters().total().messages;
        _ = client.update("a", Change::Append("x".to_owned())).await;
        sleep(Duration::from_millis(30)).await;
        // Those that ask once a second whether something is missing do not belong to it.
        least = least.min(world.counters().total().messages - before);
    }
    least
}
