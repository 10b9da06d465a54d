//! Chain replication: costs, and what happens outside of its assumptions.

use std::time::Duration;

use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::chain::client::Client;
use stormglass_systems::chain::message::Change;
use stormglass_systems::chain::spec::Probe;
use stormglass_systems::chain::{master, server};
use stormglass_systems::retry::Retry;

/// Starts a chain of three servers. All properties are checked after every step.
fn start(world: World, is_apportioned: bool) -> (Probe, NodeId, Vec<NodeId>) {
    let probe = Probe::new(move || world.now());
    let checked = probe.clone();
    world.watch("chain", move || checked.verdict());
    let config = master::Config { probe: probe.clone(), ..Default::default() };
    let master = world.node("master", move || master::run(config.clone()));
    let servers = (0..3).map(|index| {
        let config = server::Config {
            index,
            servers: addresses(),
            is_apportioned,
            probe: probe.clone(),
            ..Default::default()
        };
        world.node(&format!("server{index}"), move || server::run(config.clone()))
    });
    let servers = servers.collect();
    (probe, master, servers)
}

fn addresses() -> Vec<String> {
    (0..3).map(|index| format!("server{index}:7000")).collect()
}

fn append() -> Change {
    Change::Append("a".into())
}

/// An update takes one message to each server and one back, and a query one round trip.
#[test]
fn without_faults_requests_take_the_messages_of_the_paper() {
    let one_way = Duration::from_millis(5);
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(one_way)));
        let (probe, _, _) = start(world, false);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        client.get("k").await.unwrap();
        let messages = |kind: &str| world.counters().kinds.get(kind).map_or(0, |tally| tally.messages);
        let kinds = ["Update", "Forward", "Ack", "Query", "VersionQuery", "Fetch"];
        let before = kinds.map(messages);
        for number in 2..12 {
            let begun = world.now();
            client.update("k", append()).await.unwrap();
            let updated = world.now() - begun;
            assert_eq!(client.get("k").await, Ok(Some("a".repeat(number))));
            let read = world.now() - begun - updated;
            assert!(updated < 8 * one_way && read < 3 * one_way, "{updated:?}, {read:?}");
        }
        let sent: Vec<u64> =
            kinds.map(messages).iter().zip(before).map(|(now, before)| now - before).collect();
        assert_eq!(sent, [10, 20, 20, 10, 0, 0]);
    });
    outcome.unwrap();
}

/// Negative control: a server whose disk is empty after a crash is not one that has stopped.
#[test]
fn a_lost_disk_is_noticed() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (probe, _, servers) = start(world, false);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        world.crash(servers[2]);
        world.wipe(servers[2]);
        world.restart(servers[2]);
        sleep(Duration::from_secs(1)).await;
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("H4 commits_are_kept"), "{finding}");
}

/// Negative control: the lease of a server whose clock stands still does not end.
#[test]
fn a_stopped_clock_is_noticed() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (probe, master, servers) = start(world, false);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        world.skew(servers[2], ClockFault::Freeze);
        world.partition(&[master], &[servers[2]]);
        sleep(Duration::from_secs(3)).await;
        let mut reader = Client::new(addresses()[2..].to_vec(), Retry::default(), Probe::disabled());
        reader.get("k").await.unwrap();
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("H5 only_members_answer"), "{finding}");
}
