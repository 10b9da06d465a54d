//! Typed calls, as single messages and over simulated TCP.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{self, Error, Request};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;
use stormglass_sim::{Config, NodeId, Ratio, Seed, Sim, World, task};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Add(u64);
impl Request for Add {
    type Reply = u64;
    const NAME: &'static str = "Add";
}

#[derive(Serialize, Deserialize)]
struct Unserved;
impl Request for Unserved {
    type Reply = ();
    const NAME: &'static str = "Unserved";
}

fn config(rpc_over_streams: bool) -> Config {
    let link = LinkConfig::with_latency(Latency::Constant(Duration::from_millis(10)));
    Config { link, rpc_over_streams, ..Config::default() }
}

/// Creates a server that adds to `sum`, which is outside of the node, and replies after a second.
fn server(world: World, sum: &Rc<Cell<u64>>) -> NodeId {
    let sum = sum.clone();
    world.node("server", move || {
        let sum = sum.clone();
        async move {
            let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
            server.on(move |_, Add(number): Add| {
                let sum = sum.clone();
                async move {
                    sum.set(sum.get() + number);
                    sleep(SECOND).await;
                    sum.get()
                }
            });
            server.serve().await
        }
    })
}

async fn add(number: u64) -> Result<u64, Error> {
    rpc::call("server:7000", &Add(number), SECOND * 5).await
}

#[test]
fn concurrent_calls_share_a_connection() {
    for over_streams in [true, false] {
        Sim::with(Seed(1), config(over_streams))
            .run(|world| async move {
                let sum = Rc::new(Cell::new(0));
                server(world, &sum);
                sleep(SECOND).await;
                let mut calls = task::JoinSet::new();
                for _ in 0..20 {
                    calls.spawn(add(1));
                }
                while let Some(reply) = calls.join_next().await {
                    assert_eq!(reply.expect("runs"), Ok(20));
                }
                let refused = rpc::call("server:7000", &Unserved, SECOND).await.expect_err("not served");
                assert!(refused.is_refused(), "{refused}");
                let kinds = world.counters().kinds;
                let messages = |kind: &str| kinds.get(kind).map_or(0, |tally| tally.messages);
                let expected = if over_streams { (1, 0) } else { (0, 20) };
                assert_eq!((messages("tcp syn"), messages("Add")), expected);
                assert_eq!(messages("tcp data") > 0, over_streams);
            })
            .unwrap();
    }
}

#[test]
fn call_during_a_crash_is_unknown_and_after_it_refused() {
    Sim::with(Seed(2), config(true))
        .run(|world| async move {
            let sum = Rc::new(Cell::new(0));
            let server = server(world, &sum);
            sleep(SECOND).await;
            let call = task::spawn(add(1));
            sleep(SECOND / 2).await;
            world.crash(server);
            let start = world.now();
            let unknown = call.await.expect("runs").expect_err("the reply never left");
            assert!(!unknown.is_refused() && sum.get() == 1, "the request was executed: {unknown}");
            assert!(world.now() - start < SECOND, "the reset arrives immediately");
            let refused = add(1).await.expect_err("no listener");
            assert!(refused.is_refused() && sum.get() == 1, "{refused}");
            world.restart(server);
            sleep(SECOND).await;
            assert_eq!(add(1).await, Ok(2), "on a new connection");
        })
        .unwrap();
}

#[test]
fn call_without_a_connection_is_refused_and_without_a_reply_unknown() {
    Sim::with(Seed(3), config(true))
        .run(|world| async move {
            let sum = Rc::new(Cell::new(0));
            let server = server(world, &sum);
            sleep(SECOND).await;
            world.partition(&[NodeId::WORLD], &[server]);
            let start = world.now();
            let refused = add(1).await.expect_err("no connection");
            assert!(refused.is_refused() && world.now() - start == SECOND * 5, "{refused}");
            world.heal();
            assert_eq!(add(1).await, Ok(1));
            world.power_off(server);
            let start = world.now();
            let unknown = add(1).await.expect_err("half-open");
            assert!(!unknown.is_refused() && world.now() - start == SECOND * 5, "{unknown}");
        })
        .unwrap();
}

#[test]
fn lost_segment_delays_a_call_and_lost_message_ends_it() {
    let with = |over_streams, kind: &'static str| {
        Sim::with(Seed(4), config(over_streams))
            .run(|world| async move {
                let sum = Rc::new(Cell::new(0));
                server(world, &sum);
                sleep(SECOND).await;
                world.rule(Rule::new(Fate::Drop).kind(kind).first(1));
                let start = world.now();
                (add(7).await.ok(), world.now() - start)
            })
            .unwrap()
    };
    let (reply, took) = with(true, "tcp data");
    assert!(reply == Some(7) && took > SECOND + Duration::from_millis(200), "{took:?}");
    assert_eq!(with(false, "Add"), (None, SECOND * 5));
}

#[test]
fn calls_succeed_despite_short_reads_and_loss() {
    let link = LinkConfig { loss: Ratio::percent(5), reorder: Ratio::percent(20), ..LinkConfig::default() };
    let config = || Config { link: link.clone(), short_io: Ratio::percent(70), ..config(true) };
    let run = || {
        Sim::with(Seed(5), config()).run(|world| async move {
            let sum = Rc::new(Cell::new(0));
            server(world, &sum);
            sleep(SECOND).await;
            for number in 1..=50 {
                rpc::call("server:7000", &Add(1), SECOND * 300)
                    .await
                    .inspect(|reply| assert_eq!(*reply, number))
                    .expect("loss only causes delay");
            }
        })
    };
    let (one, two) = (run(), run());
    assert_eq!((one.digest, one.events), (two.digest, two.events));
    one.unwrap();
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Double(u64);

impl rpc::Request for Double {
    type Reply = u64;
    const NAME: &'static str = "Double";
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Halve(u64);

impl rpc::Request for Halve {
    type Reply = u64;
    const NAME: &'static str = "Halve";
}

#[test]
fn call_returns_a_reply_refused_or_unknown() {
    Sim::new(Seed(12))
        .run(|world| async move {
            let server = world.node("server", || async {
                let mut server = rpc::Server::bind("0.0.0.0:7").await?;
                server.on(|_, Double(n)| async move { n * 2 });
                server.serve().await
            });
            sleep(SECOND).await;
            let double = async |n| rpc::call("server:7", &Double(n), SECOND).await;
            assert_eq!(double(21).await, Ok(42));
            let refused = rpc::call("server:7", &Halve(4), SECOND).await.expect_err("not served");
            assert!(refused.is_refused(), "{refused}");
            let refused = rpc::call("server:8", &Double(4), SECOND).await.expect_err("no listener");
            assert!(refused.is_refused(), "{refused}");
            let refused = rpc::call("unknown:8", &Double(4), SECOND).await.expect_err("no such name");
            assert!(refused.is_refused(), "{refused}");
            world.partition_one_way(&[server], &[NodeId::WORLD]);
            let unknown = double(1).await.expect_err("the reply is lost");
            assert!(!unknown.is_refused(), "{unknown}");
            world.heal();
            world.crash(server);
            assert!(double(1).await.expect_err("its process is gone").is_refused());
            world.restart(server);
            sleep(SECOND).await;
            assert_eq!(double(5).await, Ok(10));
            world.power_off(server);
            assert!(!double(1).await.expect_err("its host is off").is_refused());
            let counters = world.counters();
            assert_eq!(
                (counters.kinds["Double"].messages, counters.kinds["Double reply"].delivered),
                (6, 4),
                "refusals count as replies"
            );
        })
        .unwrap();
}

#[test]
fn refusal_of_one_copy_does_not_refuse_the_call() {
    let served = Rc::new(Cell::new(0));
    let count = served.clone();
    let config = Config { link: LinkConfig::default().duplicate(Ratio::ONE), ..Config::default() };
    Sim::with(Seed(14), config)
        .run(|world| async move {
            // The server begins to listen between the arrivals of the two copies, and its reply is lost.
            world
                .rule(Rule::new(Fate::Drop).matching(|message| message.reply && !message.payload.is_empty()));
            for round in 0..50 {
                let name = format!("server{round}");
                let count = count.clone();
                world.node(&name, move || {
                    let count = count.clone();
                    async move {
                        sleep(Duration::from_millis(5)).await;
                        let mut server = rpc::Server::bind("0.0.0.0:7").await?;
                        server.on(move |_, Double(n)| {
                            count.set(count.get() + 1);
                            async move { n * 2 }
                        });
                        server.serve().await
                    }
                });
                let before = served.get();
                let error = rpc::call((name.as_str(), 7), &Double(1), SECOND).await.expect_err("no answer");
                let effects = served.get() - before;
                assert!(effects == 0 || !error.is_refused(), "refused, with {effects} effects: {error}");
            }
            assert!(served.get() > 10, "the case occurs: {}", served.get());
        })
        .unwrap();
}

#[test]
fn listener_receives_calls_one_by_one() {
    Sim::new(Seed(15))
        .run(|world| async move {
            world.node("server", || async {
                let mut calls = rpc::listen::<Double>("0.0.0.0:7").await?;
                calls.next().await?.answer(|Double(n)| n * 2);
                let second = calls.next().await?;
                assert_eq!(second.from().to_string(), "10.0.0.1:0", "the test is the client");
                let n = second.request().0;
                second.reply(&(n * 3));
                Ok::<(), std::io::Error>(())
            });
            sleep(SECOND).await;
            let call = async |n| rpc::call("server:7", &Double(n), SECOND).await;
            assert_eq!([call(1).await, call(1).await], [Ok(2), Ok(3)]);
        })
        .unwrap();
}
