//! Replayed virtual machines: costs, and what happens outside of their assumptions.

use std::time::Duration;

use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::retry::Retry;
use stormglass_systems::vmft::client::Client;
use stormglass_systems::vmft::message::Change;
use stormglass_systems::vmft::spec::Probe;
use stormglass_systems::vmft::{disk, host};

/// Starts the shared disk and two hosts, and waits until both run the machine. All properties are checked after every step.
async fn start(world: World) -> (Probe, NodeId, Vec<NodeId>) {
    let probe = Probe::new(move || world.now());
    let checked = probe.clone();
    world.watch("vmft", move || checked.verdict());
    let config = disk::Config { probe: probe.clone(), ..Default::default() };
    let disk = world.node("disk", move || disk::run(config.clone()));
    let hosts = (0..2).map(|index| {
        let config = host::Config { index, hosts: addresses(), probe: probe.clone(), ..Default::default() };
        world.node(&format!("host{index}"), move || host::run(config.clone()))
    });
    let hosts = hosts.collect();
    become_redundant(&probe).await;
    (probe, disk, hosts)
}

async fn become_redundant(probe: &Probe) {
    while !probe.ghost(|ghost| ghost.is_redundant()).unwrap() {
        sleep(Duration::from_millis(10)).await;
    }
}

fn addresses() -> Vec<String> {
    (0..2).map(|index| format!("host{index}:7000")).collect()
}

fn append() -> Change {
    Change::Append("a".into())
}

/// A reply takes a round trip to the client and one to the backup, and nothing waits for the disk.
#[test]
fn without_faults_requests_take_the_messages_of_the_paper() {
    let one_way = Duration::from_millis(5);
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(one_way)));
        let (probe, disk, hosts) = start(world).await;
        let mut client = Client::new(addresses(), Retry::default(), probe);
        client.update("k", append()).await.unwrap();
        client.get("k").await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let kinds = ["Update", "Query", "DiskWrites", "Log"];
        let messages =
            || kinds.map(|kind| world.counters().kinds.get(kind).map_or(0, |tally| tally.messages));
        let before = messages();
        for number in 2..12 {
            let begun = world.now();
            client.update("k", append()).await.unwrap();
            assert_eq!(world.now() - begun, 4 * one_way);
            let begun = world.now();
            assert_eq!(client.get("k").await.unwrap(), Some("a".repeat(number)));
            assert_eq!(world.now() - begun, 4 * one_way);
        }
        let now = messages();
        assert_eq!([0, 1, 2].map(|kind| now[kind] - before[kind]), [10; 3], "{kinds:?}");

        sleep(Duration::from_secs(1)).await;
        let revisions = || {
            [&[disk], &hosts[..]]
                .concat()
                .iter()
                .map(|node| world.disk(*node, |disk| disk.revision()))
                .sum::<u64>()
        };
        let (before, changes, total) = (messages(), revisions(), world.counters().total().messages);
        sleep(Duration::from_secs(5)).await;
        let (logged, sent) = (messages()[3] - before[3], world.counters().total().messages - total);
        assert!((95..=101).contains(&logged), "{logged} timer interrupts in five seconds");
        assert!(sent <= 2 * logged + 1, "{sent} messages of an idle machine");
        assert_eq!(revisions(), changes);
    });
    outcome.unwrap();
}

/// The paper tolerates one failure at a time. The memory of the machine is only on the hosts, and the flags only on the disk.
#[test]
fn the_machine_is_lost_with_both_hosts_or_with_the_flags() {
    for loses_flags in [false, true] {
        let outcome = Sim::new(Seed(1)).run(move |world| async move {
            let (probe, disk, hosts) = start(world).await;
            let retry = Retry { patience: Some(Duration::from_secs(5)), ..Retry::default() };
            let mut client = Client::new(addresses(), retry, probe.clone());
            client.update("k", append()).await.unwrap();
            world.crash(hosts[0]);
            world.restart(hosts[0]);
            client.update("k", append()).await.unwrap();
            become_redundant(&probe).await;
            if loses_flags {
                world.power_off(disk);
                world.wipe(disk);
                world.restart(disk);
                world.partition(&hosts[..1], &hosts[1..]);
            } else {
                hosts.iter().for_each(|host| world.crash(*host));
                hosts.iter().for_each(|host| world.restart(*host));
            }
            sleep(Duration::from_secs(1)).await;
            assert!(client.get("k").await.is_err());
        });
        outcome.unwrap();
    }
}
