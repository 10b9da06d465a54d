//! Mutual exclusion outside of its assumptions.

use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{LinkConfig, rpc};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::mutex::member;
use stormglass_systems::mutex::message::{Acquire, Leave, WriteId};
use stormglass_systems::mutex::protocol::Algorithm;
use stormglass_systems::mutex::spec::Probe;

const MEMBERS: u64 = 3;

/// Starts the members on this network.
fn start(world: World, algorithm: Algorithm, is_reliable: bool, links: LinkConfig) -> (Probe, Vec<NodeId>) {
    world.links(links);
    let probe = Probe::new(move || world.now());
    let members: Vec<String> = (0..MEMBERS).map(address).collect();
    let nodes = (0..MEMBERS as u32).map(|member| {
        let config = member::Config {
            member,
            members: members.clone(),
            algorithm,
            has_reliable_channels: is_reliable,
            probe: probe.clone(),
            ..Default::default()
        };
        world.node(&format!("member{member}"), move || member::run(config.clone()))
    });
    let nodes = nodes.collect();
    (probe, nodes)
}

fn address(member: u64) -> String {
    format!("member{member}:7000")
}

/// Enters and leaves at one member, this many times.
async fn enter(member: u64, times: u64) {
    for number in 1..=times {
        let id = WriteId { session: member, number };
        while !matches!(rpc::call(address(member), &Acquire(id), Duration::from_secs(1)).await, Ok(Some(_))) {
        }
        sleep(Duration::from_millis(2)).await;
        while rpc::call(address(member), &Leave { id, refused: None }, Duration::from_secs(1)).await.is_err()
        {
        }
    }
}

/// Lets all members enter 10 times. Returns whether all did within a minute, and whether no property was violated.
fn run(seed: u64, algorithm: Algorithm, is_reliable: bool, links: LinkConfig) -> (bool, bool) {
    let outcome = Sim::new(Seed(seed)).run(move |world| async move {
        let (probe, _) = start(world, algorithm, is_reliable, links);
        let clients: Vec<_> = (0..MEMBERS).map(|member| spawn(enter(member, 10))).collect();
        let all = async {
            for client in clients {
                client.await.unwrap();
            }
        };
        (timeout(Duration::from_secs(60), all).await.is_ok(), probe.verdict().is_ok())
    });
    outcome.unwrap()
}

/// Lamport's algorithm needs channels that lose nothing and keep the order; that of Ricart and Agrawala only needs the first.
#[test]
fn what_the_papers_assume_about_channels_is_needed() {
    let reordering = || LinkConfig { reorder: Ratio::percent(30), ..LinkConfig::default() };
    let seeds = 1..=10;
    let all_hold = |algorithm, is_reliable, links: fn() -> LinkConfig| {
        seeds.clone().all(|seed| run(seed, algorithm, is_reliable, links()) == (true, true))
    };
    assert!(all_hold(Algorithm::Lamport, true, reordering));
    assert!(!all_hold(Algorithm::Lamport, false, reordering));
    assert!(
        seeds.clone().any(|seed| !run(seed, Algorithm::Lamport, false, reordering()).1),
        "two are inside"
    );
    assert!(all_hold(Algorithm::RicartAgrawala, false, reordering));

    let losing = || LinkConfig { loss: Ratio::percent(10), ..LinkConfig::default() };
    assert!(!run(1, Algorithm::RicartAgrawala, false, losing()).0, "the others wait for a lost reply");
    assert_eq!(run(1, Algorithm::RicartAgrawala, true, losing()), (true, true));
}

/// Without a ring, one failed member blocks all others.
#[test]
fn only_a_ring_tolerates_a_failed_member() {
    for algorithm in Algorithm::ALL {
        let outcome = Sim::new(Seed(1)).run(move |world| async move {
            let (probe, members) = start(world, algorithm, true, LinkConfig::default());
            enter(0, 1).await;
            world.crash(members[1]);
            // The ring waits for the leases of all members before it replaces a token. This member was not inside.
            let enters = timeout(Duration::from_secs(20), enter(0, 2)).await.is_ok();
            assert_eq!(probe.verdict(), Ok(()));
            enters
        });
        assert_eq!(outcome.unwrap(), algorithm.tolerates_failures(), "{algorithm:?}");
    }
}
