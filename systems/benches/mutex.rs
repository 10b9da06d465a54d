//! Counts the messages of mutual exclusion and of elections. Run by `cargo xtask figure mutex`.

use std::time::Duration;

use futures::future::join_all;
use stormglass_base::figure;
use stormglass_sim::chance::Stream;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::mutex::bugs::Bugs;
use stormglass_systems::mutex::member;
use stormglass_systems::mutex::message::{Acquire, Leave, WriteId};
use stormglass_systems::mutex::protocol::{Algorithm, Bully, ChangRoberts, Election};

/// The number of members.
const SIZES: [u32; 4] = [3, 7, 13, 21];
/// The entries of each client.
const ENTRIES: u64 = 20;
/// The elections on rings whose members are in random order.
const ELECTIONS: usize = 2000;

/// Prints the messages of an entry, if one member wants to enter and if all do, and those of an election.
fn main() {
    figure::table("<algorithm | N | K | one wants to enter | all want to enter | <by the paper");
    for (algorithm, name, formula) in [
        (Algorithm::Lamport, "Lamport, 1978", "3 (N − 1)"),
        (Algorithm::RicartAgrawala, "Ricart and Agrawala, 1981", "2 (N − 1)"),
        (Algorithm::Maekawa, "Maekawa, 1985", "3 (K − 1) to 5 (K − 1)"),
        (Algorithm::RingBully, "token ring", "N to 1"),
    ] {
        for (members, quorum) in SIZES.into_iter().zip(["2", "3", "4", "5"]) {
            let run = |clients| {
                let ran = Sim::new(Seed(1)).run(move |world| measure(world, algorithm, members, clients));
                ran.unwrap()
            };
            let quorum = if matches!(algorithm, Algorithm::Maekawa) { quorum } else { "" };
            println!("| {name} | {members} | {quorum} | {:.1} | {:.1} | {formula} |", run(1), run(members));
        }
    }
    figure::table("N | ring, mean of 2000 | N · H(N) + N | bully, lowest begins");
    for members in SIZES {
        let ran = Sim::new(Seed(1)).run(move |world| async move {
            let stream = world.stream("rings");
            let sent: usize = (0..ELECTIONS).map(|_| election_on_ring(members, stream)).sum();
            sent as f64 / ELECTIONS as f64
        });
        let harmonic: f64 = (1..=members).map(|number| 1.0 / f64::from(number)).sum();
        let expected = f64::from(members) * (harmonic + 1.0);
        println!("| {members} | {:.1} | {expected:.1} | {} |", ran.unwrap(), bully(members));
    }
}

/// Returns the messages between members for each entry, when this many clients enter again and again, each at its own member.
async fn measure(world: World, algorithm: Algorithm, members: u32, clients: u32) -> f64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    let addresses: Vec<String> = (0..members).map(|member| format!("member{member}:7000")).collect();
    for member in 0..members {
        let config = member::Config { member, members: addresses.clone(), algorithm, ..Default::default() };
        world.node(&format!("member{member}"), move || member::run(config.clone()));
    }
    // A ring has no token at first.
    sleep(Duration::from_secs(30)).await;
    let sent = || world.counters().kinds.get("Mutex").map_or(0, |tally| tally.messages);
    let before = sent();
    join_all((0..clients).map(|client| enter(&addresses[client as usize], u64::from(client)))).await;
    (sent() - before) as f64 / (ENTRIES * u64::from(clients)) as f64
}

async fn enter(member: &str, session: u64) {
    for number in 1..=ENTRIES {
        let id = WriteId { session, number };
        while !matches!(rpc::call(member, &Acquire(id), Duration::from_secs(1)).await, Ok(Some(_))) {}
        _ = rpc::call(member, &Leave { id, refused: None }, Duration::from_secs(1)).await;
    }
}

/// Lets all members of a ring in random order begin an election at once. Returns its messages.
fn election_on_ring(members: u32, stream: Stream) -> usize {
    let mut ring: Vec<u32> = (0..members).collect();
    for last in (1..ring.len()).rev() {
        ring.swap(last, stream.below(last as u64 + 1) as usize);
    }
    let mut states: Vec<_> =
        (0..members).map(|member| ChangRoberts::new(member, ring.clone(), Bugs::NONE)).collect();
    states.iter_mut().for_each(|state| state.start(Duration::ZERO));
    elect(&mut states)
}

/// Lets the lowest member begin an election. Returns its messages: the most that there can be.
fn bully(members: u32) -> usize {
    let mut states: Vec<_> = (0..members).map(|member| Bully::new(member, members, Bugs::NONE)).collect();
    states[0].start(Duration::ZERO);
    elect(&mut states)
}

fn elect<E: Election>(states: &mut [E]) -> usize {
    let mut count = 0;
    loop {
        let sent = (0..).zip(states.iter_mut());
        let sent: Vec<_> = sent.map(|(from, state)| (from, state.take_messages())).collect();
        let round: usize = sent.iter().map(|(_, messages)| messages.len()).sum();
        if round == 0 {
            return count;
        }
        count += round;
        for (from, messages) in sent {
            messages
                .into_iter()
                .for_each(|(to, vote)| states[to as usize].receive(from, vote, Duration::ZERO));
        }
    }
}
