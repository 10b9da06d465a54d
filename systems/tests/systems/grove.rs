//! The leased replicated store: costs, and what happens outside of its assumptions.

use std::time::Duration;

use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::task::spawn;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::grove::client::Client;
use stormglass_systems::grove::message::Change;
use stormglass_systems::grove::spec::Probe;
use stormglass_systems::grove::{config_service, reconfigurer, server};
use stormglass_systems::paxos;
use stormglass_systems::retry::Retry;

/// Starts three servers, a configuration service and a reconfigurer, whose node it returns with those of the servers. All
/// properties are checked after every step.
fn start(world: World) -> (Probe, NodeId, Vec<NodeId>) {
    let probe = Probe::new(move || world.now());
    let checked = probe.clone();
    world.watch("grove", move || checked.verdict());
    let log = paxos::server::Config::new(1, [(1, "config1:7000".to_owned())].into());
    let config = config_service::Config { probe: probe.clone(), ..config_service::Config::new(log) };
    world.node("config1", move || config_service::run(config.clone()));
    let servers = (0..3).map(|index| {
        let config =
            server::Config { index, servers: addresses(), probe: probe.clone(), ..Default::default() };
        world.node(&format!("server{index}"), move || server::run(config.clone()))
    });
    let servers = servers.collect();
    let config_service = vec!["config1:7000".to_owned()];
    let config = reconfigurer::Config { servers: addresses(), config_service, ..Default::default() };
    let reconfigurer = world.node("reconfigurer", move || {
        let config = config.clone();
        async move { match reconfigurer::run(config).await {} }
    });
    (probe, reconfigurer, servers)
}

fn addresses() -> Vec<String> {
    (0..3).map(|index| format!("server{index}:7000")).collect()
}

fn append() -> Change {
    Change::Append("a".into())
}

/// An update takes a message to each backup and back, and a query one round trip.
#[test]
fn without_faults_requests_take_the_messages_of_the_paper() {
    let one_way = Duration::from_millis(5);
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(one_way)));
        let (probe, ..) = start(world);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        client.get("k").await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let messages = |kind: &str| world.counters().kinds.get(kind).map_or(0, |tally| tally.messages);
        let before = ["Update", "Query"].map(messages);
        for number in 2..12 {
            let begun = world.now();
            client.update("k", append()).await.unwrap();
            let updated = world.now() - begun;
            // The backups learn a moment later that it is committed.
            sleep(2 * one_way).await;
            let begun = world.now();
            assert_eq!(client.get("k").await, Ok(Some("a".repeat(number))));
            let read = world.now() - begun;
            assert!(updated < 5 * one_way && read < 3 * one_way, "{updated:?}, {read:?}");
        }
        assert_eq!(["Update", "Query"].map(messages), before.map(|count| count + 10));
    });
    outcome.unwrap();
}

/// While the configuration changes, the servers that stay answer queries, and updates wait for a limited time.
#[test]
fn a_failure_stops_updates_for_some_seconds_and_queries_never() {
    for failed in 0..3 {
        let outcome = Sim::new(Seed(1)).run(move |world| async move {
            world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
            let (probe, _, servers) = start(world);
            let mut client = Client::new(addresses(), Retry::default(), probe.clone());
            client.update("k", append()).await.unwrap();
            while !probe.ghost(|ghost| ghost.has_settled(3)).unwrap() {
                sleep(Duration::from_millis(10)).await;
            }
            sleep(Duration::from_secs(1)).await;
            for (index, address) in addresses().into_iter().enumerate() {
                let mut reader = Client::new(vec![address], Retry::default(), probe.clone());
                reader.get("k").await.unwrap();
                let end = world.now() + Duration::from_secs(8);
                drop(spawn(async move {
                    while index != failed && world.now() < end {
                        let begun = world.now();
                        assert_eq!(reader.get("k").await.map(|value| value.is_some()), Ok(true));
                        let took = world.now() - begun;
                        assert!(took < Duration::from_millis(10), "server {index} answered after {took:?}");
                        sleep(Duration::from_millis(20)).await;
                    }
                }));
            }
            world.crash(servers[failed]);
            let begun = world.now();
            client.update("other", append()).await.unwrap();
            let took = world.now() - begun;
            assert!(took < Duration::from_secs(5), "updates were stopped for {took:?}");
            world.restart(servers[failed]);
            sleep(Duration::from_secs(8)).await;
        });
        outcome.unwrap();
    }
}

/// Negative control: the lease of a server whose clock stands still does not end.
#[test]
fn a_stopped_clock_is_noticed() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (probe, reconfigurer, servers) = start(world);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        world.skew(servers[2], ClockFault::Freeze);
        world.partition(&[reconfigurer], &[servers[2]]);
        sleep(Duration::from_secs(8)).await;
        let mut reader = Client::new(addresses()[2..].to_vec(), Retry::default(), Probe::disabled());
        reader.get("k").await.unwrap();
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("G7 only_members_answer"), "{finding}");
}

/// Negative control: a server that returns without its disk, before it is replaced, has not stopped.
#[test]
fn a_lost_disk_is_noticed() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (probe, _, servers) = start(world);
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        world.crash(servers[2]);
        world.wipe(servers[2]);
        world.restart(servers[2]);
        sleep(Duration::from_secs(1)).await;
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("G1 epochs_grow"), "{finding}");
}
