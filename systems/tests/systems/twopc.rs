//! Transactions over several participants: costs, crashes, and a lost disk.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::retry::Retry;
use stormglass_systems::twopc::client::Client;
use stormglass_systems::twopc::message::{Ending, Op};
use stormglass_systems::twopc::spec::{self, Budget, Probe};
use stormglass_systems::twopc::{coordinator, participant};

/// The servers of one world: two coordinators and three participants.
struct Cluster {
    probe: Probe,
    coordinators: Vec<NodeId>,
    participants: Vec<NodeId>,
}

fn addresses(name: &str, count: u32) -> Vec<String> {
    (0..count).map(|index| format!("{name}{index}:7000")).collect()
}

impl Cluster {
    fn start(world: World) -> Cluster {
        let probe = Probe::new(move || world.now());
        let checked = probe.clone();
        world.watch("twopc", move || checked.verdict());
        let coordinators = (0..2).map(|index| {
            let config = coordinator::Config {
                index,
                participants: addresses("p", 3),
                probe: probe.clone(),
                ..Default::default()
            };
            world.node(&format!("t{index}"), move || coordinator::run(config.clone()))
        });
        let coordinators = coordinators.collect();
        let participants = (0..3).map(|index| {
            let config = participant::Config {
                index,
                coordinators: addresses("t", 2),
                compact_after: 300,
                probe: probe.clone(),
                ..Default::default()
            };
            world.node(&format!("p{index}"), move || participant::run(config.clone()))
        });
        let participants = participants.collect();
        Cluster { probe, coordinators, participants }
    }

    /// Runs six clients, which read and append to a few keys.
    async fn work(&self) {
        let clients = (0..6_u64).map(|number| {
            let mut client =
                Client::new(format!("t{}:7000", number % 2), Retry::default(), self.probe.clone());
            spawn(async move {
                for step in 0..20 {
                    let ops = (0..1 + below(4)).map(|at| {
                        let key = format!("k{}", below(5));
                        let value = (number * 1000 + step * 10 + at) as i64;
                        if below(2) == 0 { Op::Read { key } } else { Op::Append { key, value } }
                    });
                    client.transact(&ops.collect::<Vec<_>>()).await.unwrap();
                }
            })
        });
        for client in clients.collect::<Vec<_>>() {
            client.await.unwrap();
        }
    }
}

#[test]
fn transactions_are_serializable_although_all_servers_lose_power() {
    for seed in 0..40 {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let cluster = Rc::new(Cluster::start(world));
            world.links(LinkConfig { loss: stormglass_sim::Ratio::percent(2), ..LinkConfig::default() });
            let servers = [&cluster.coordinators[..], &cluster.participants[..]].concat();
            let faults = spawn(async move {
                loop {
                    sleep(Duration::from_millis(50 + below(1000))).await;
                    let server = servers[below(5) as usize];
                    world.power_off(server);
                    sleep(Duration::from_millis(below(2000))).await;
                    world.restart(server);
                }
            });
            cluster.work().await;
            faults.abort();
            let verdict = spec::strictly_serializable(&cluster.probe, Budget::default());
            assert!(verdict.holds(), "{verdict:?}");
            cluster.probe.ghost(spec::Ghost::counts).unwrap()
        });
        let counts = outcome.unwrap();
        assert!(counts.committed >= 40, "seed {seed}: {counts:?}");
    }
}

/// Negative control: a participant that loses its disk is outside of what the protocol tolerates.
#[test]
fn a_lost_disk_is_noticed() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let cluster = Cluster::start(world);
        cluster.work().await;
        for participant in &cluster.participants {
            world.crash(*participant);
            world.wipe(*participant);
            world.restart(*participant);
        }
        sleep(Duration::from_secs(1)).await;
    });
    let finding = format!("{:?}", outcome.findings);
    assert!(finding.contains("T3 promises_survive_crashes"), "{finding}");
}

/// AC4 of the literature: without faults and conflicts every transaction commits. It takes one round trip for each step,
/// one for the votes and one for the client.
#[test]
fn without_faults_every_transaction_commits() {
    let one_way = Duration::from_millis(5);
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(one_way)));
        let cluster = Cluster::start(world);
        let mut client = Client::new("t0:7000", Retry::default(), cluster.probe.clone());
        let ops: Vec<Op> = (0..3).map(|value| Op::Append { key: format!("k{value}"), value }).collect();
        assert_eq!(client.transact(&ops).await, Ok(Ending::Committed { reads: Some(vec![]) }));
        for value in 3..10 {
            let begun = world.now();
            let ops = [Op::Append { key: "k".into(), value }, Op::Read { key: "k".into() }];
            let reads = Some(vec![(3..=value).collect()]);
            assert_eq!(client.transact(&ops).await, Ok(Ending::Committed { reads }));
            let took = world.now() - begun;
            assert!(took < 10 * one_way, "{took:?}");
        }
    });
    outcome.unwrap();
}
