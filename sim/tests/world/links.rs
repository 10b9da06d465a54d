//! Links: latency, faults, partitions, rules and counters.

use std::net::SocketAddr;
use std::time::Duration;

use stormglass_sim::net::{Bandwidth, Fate, Latency, LinkConfig, Rule, UdpSocket};
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{Config, NodeId, Ratio, Seed, Sim, World};

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn constant(latency: Duration) -> LinkConfig {
    LinkConfig::with_latency(Latency::Constant(latency))
}

/// A link from the test to a node that receives.
struct Wire {
    world: World,
    sender: UdpSocket,
    receiver: UdpSocket,
    sink: NodeId,
    address: SocketAddr,
}

impl Wire {
    async fn new(world: World) -> Wire {
        let sink = world.node("sink", std::future::pending::<()>);
        let bound = world.spawn_on(sink, UdpSocket::bind("0.0.0.0:9")).await;
        let receiver = bound.expect("runs").expect("the port is free");
        let sender = UdpSocket::bind("0.0.0.0:0").await.expect("a free port");
        let address = (world.ip(sink), 9).into();
        Wire { world, sender, receiver, sink, address }
    }

    async fn send(&self, numbers: std::ops::Range<u64>) {
        for number in numbers {
            self.sender.send_to(&number.to_le_bytes(), self.address).await.expect("small enough");
        }
    }

    /// Returns everything that arrives within a minute, with the time of arrival.
    async fn drain(&self) -> Vec<(u64, Duration)> {
        let mut arrived = Vec::new();
        let mut buffer = [0; 8];
        while let Ok(received) = timeout(Duration::from_secs(60), self.receiver.recv(&mut buffer)).await {
            assert_eq!(received.expect("open"), 8);
            arrived.push((u64::from_le_bytes(buffer), self.world.now()));
        }
        arrived
    }
}

/// Sends the numbers below `count` over a link. Returns those that arrive, with the time of arrival.
fn send_many(seed: u64, config: LinkConfig, count: u64) -> Vec<(u64, Duration)> {
    Sim::with(Seed(seed), Config { link: config, ..Config::default() })
        .run(|world| async move {
            let wire = Wire::new(world).await;
            wire.send(0..count).await;
            wire.drain().await
        })
        .unwrap()
}

fn numbers(arrived: &[(u64, Duration)]) -> Vec<u64> {
    arrived.iter().map(|(number, _)| *number).collect()
}

#[test]
fn link_without_faults_delivers_everything_after_its_latency() {
    let arrived = send_many(1, constant(ms(7)), 100);
    assert_eq!(numbers(&arrived), (0..100).collect::<Vec<_>>());
    assert!(arrived.iter().all(|(_, at)| *at == ms(7)));
}

#[test]
fn loss_follows_its_probability() {
    let arrived = send_many(2, constant(ms(1)).loss(Ratio::percent(10)), 4000).len();
    // Expected: 3600 with a standard deviation of 19. The bounds are five of them.
    assert!((3505..=3695).contains(&arrived), "{arrived}");
    assert_eq!(send_many(2, constant(ms(1)), 4000).len(), 4000);
}

#[test]
fn duplicates_arrive_twice_and_unchanged() {
    let arrived = send_many(3, constant(ms(1)).duplicate(Ratio::percent(20)), 2000);
    assert!((2310..=2490).contains(&arrived.len()), "{}", arrived.len());
    let mut distinct = numbers(&arrived);
    distinct.dedup();
    assert_eq!(distinct, (0..2000).collect::<Vec<_>>());
}

#[test]
fn varying_latency_reorders_messages_unless_fifo_is_set() {
    let varying = LinkConfig::with_latency(Latency::Uniform(ms(1), ms(10)));
    let sorted = |arrived: Vec<u64>| arrived.is_sorted();
    assert!(!sorted(numbers(&send_many(4, varying.clone(), 100))));
    assert!(sorted(numbers(&send_many(4, LinkConfig { fifo: true, ..varying }, 100))));
    let some = LinkConfig { fifo: true, reorder: Ratio::percent(10), ..constant(ms(5)) };
    assert!(!sorted(numbers(&send_many(4, some, 100))), "`reorder` also applies to a FIFO link");
}

#[test]
fn corruption_flips_one_bit() {
    let arrived = send_many(5, LinkConfig { corrupt: Ratio::ONE, ..constant(ms(1)) }, 64);
    assert!(arrived.iter().enumerate().all(|(sent, (got, _))| (sent as u64 ^ got).count_ones() == 1));
}

#[test]
fn bandwidth_delays_messages_and_drops_those_beyond_its_queue() {
    // At 8 bytes per message and 1000 bytes per second, one message takes 8 ms. The queue holds 10 messages.
    let bandwidth = Some(Bandwidth { bytes_per_second: 1000, queue_bytes: 80 });
    let arrived = send_many(6, LinkConfig { bandwidth, ..constant(ms(1)) }, 50);
    let times: Vec<u128> = arrived.iter().map(|(_, at)| at.as_millis()).collect();
    assert_eq!(times, (1..=10).map(|n| n * 8 + 1).collect::<Vec<_>>());
}

#[test]
fn partition_loses_messages_in_flight_and_healing_restores_the_link() {
    let arrived = Sim::with(Seed(7), Config { link: constant(ms(10)), ..Config::default() })
        .run(|world| async move {
            let wire = Wire::new(world).await;
            wire.send(0..1).await;
            sleep(ms(5)).await;
            world.partition(&[NodeId::WORLD], &[wire.sink]);
            world.heal();
            wire.send(1..2).await;
            sleep(ms(20)).await;
            world.partition(&[NodeId::WORLD], &[wire.sink]); // Message 1 has arrived, so nothing is in flight.
            wire.send(2..3).await; // Lost immediately.
            wire.drain().await
        })
        .unwrap();
    assert_eq!(numbers(&arrived), [1]);
}

#[test]
fn partitions_can_be_one_way_and_partial() {
    Sim::new(Seed(8))
        .run(|world| async move {
            let names = ["a", "b", "c"];
            let nodes = names.map(|name| world.node(name, std::future::pending::<()>));
            let mut sockets = Vec::new();
            for node in nodes {
                let bound = world.spawn_on(node, UdpSocket::bind("0.0.0.0:9")).await;
                sockets.push(std::rc::Rc::new(bound.expect("runs").expect("binds")));
            }
            let reaches = async |from: usize, to: usize| {
                let (sender, receiver) = (sockets[from].clone(), sockets[to].clone());
                let target = format!("{}:9", names[to]);
                let send = async move { sender.send_to(b"x", &target).await };
                world.spawn_on(nodes[from], send).await.expect("runs").expect("sends");
                timeout(ms(100), receiver.recv(&mut [0])).await.is_ok()
            };
            world.partition_one_way(&[nodes[0]], &[nodes[1]]);
            assert!(!reaches(0, 1).await, "a → b is cut");
            assert!(reaches(1, 0).await, "b → a is not");
            assert!(reaches(0, 2).await && reaches(2, 1).await, "a reaches b's neighbour c, and c reaches b");
        })
        .unwrap();
}

#[test]
fn held_link_keeps_messages_until_released_or_cut() {
    let arrived = Sim::with(Seed(9), Config { link: constant(ms(1)), ..Config::default() })
        .run(|world| async move {
            let wire = Wire::new(world).await;
            world.hold(NodeId::WORLD, wire.sink);
            wire.send(0..5).await;
            sleep(ms(100)).await;
            world.release(NodeId::WORLD, wire.sink);
            let kept = wire.drain().await;
            world.hold(NodeId::WORLD, wire.sink);
            wire.send(5..10).await;
            sleep(ms(100)).await;
            world.partition(&[NodeId::WORLD], &[wire.sink]);
            world.heal();
            (kept, wire.drain().await)
        })
        .unwrap();
    assert_eq!(numbers(&arrived.0), [0, 1, 2, 3, 4]);
    assert!(arrived.0.iter().all(|(_, at)| *at == ms(100)));
    assert_eq!(arrived.1, []);
}

#[test]
fn rules_affect_only_matching_messages() {
    let arrived = Sim::with(Seed(10), Config { link: constant(ms(1)), ..Config::default() })
        .run(|world| async move {
            let wire = Wire::new(world).await;
            let here = NodeId::WORLD;
            world.rule(Rule::new(Fate::Drop).from(here).to(wire.sink).kind("udp").nth(3));
            world.rule(Rule::new(Fate::Delay(ms(50))).matching(|message| message.payload[0] == 5));
            world.rule(Rule::new(Fate::Duplicate(2)).matching(|message| message.payload[0] == 7));
            world.rule(Rule::new(Fate::Drop).from(wire.sink)); // Has no effect: the sink sends nothing.
            let all = world.rule(Rule::new(Fate::Drop));
            world.remove_rule(all);
            wire.send(0..9).await;
            wire.drain().await
        })
        .unwrap();
    assert_eq!(numbers(&arrived), [0, 1, 3, 4, 6, 7, 7, 7, 8, 5]);
}

#[test]
fn messages_are_counted_per_link() {
    Sim::new(Seed(11))
        .run(|world| async move {
            let wire = Wire::new(world).await;
            wire.send(0..17).await;
            wire.drain().await;
            world.partition(&[NodeId::WORLD], &[wire.sink]);
            wire.send(17..20).await;
            let counters = world.counters();
            let link = counters.links[&("world".to_owned(), "sink".to_owned())];
            assert_eq!((link.messages, link.bytes, link.delivered), (20, 160, 17));
            assert_eq!(counters.kinds["udp"], counters.total());
            assert_eq!(counters.to("sink").delivered, 17);
            assert_eq!(counters.from("sink").messages, 0);
        })
        .unwrap();
}

#[test]
fn addresses_and_ports_belong_to_their_node() {
    Sim::new(Seed(12))
        .run(|world| async move {
            let ip = "192.168.7.7".parse().expect("an address");
            let other = world.node_at("other", ip, std::future::pending::<()>);
            let bound = world.spawn_on(other, UdpSocket::bind("192.168.7.7:5")).await.expect("runs");
            let there = bound.expect("its own address");
            let here = UdpSocket::bind("0.0.0.0:5").await.expect("ports are the node's own");
            let taken = UdpSocket::bind("0.0.0.0:5").await.expect_err("taken");
            assert_eq!(taken.kind(), std::io::ErrorKind::AddrInUse);
            let foreign = UdpSocket::bind("192.168.7.7:6").await.expect_err("another node's");
            assert_eq!(foreign.kind(), std::io::ErrorKind::AddrNotAvailable);
            drop(here);
            let here = UdpSocket::bind("0.0.0.0:5").await.expect("free again");
            here.send_to(b"x", "other:5").await.expect("resolves");
            let (_, from) = there.recv_from(&mut [0]).await.expect("arrives");
            assert_eq!(from, "10.0.0.1:5".parse().expect("an address"));
            let unknown = here.send_to(b"x", "unknown:5").await.expect_err("no such name");
            assert!(unknown.to_string().contains("'unknown'"), "{unknown}");
        })
        .unwrap();
}
