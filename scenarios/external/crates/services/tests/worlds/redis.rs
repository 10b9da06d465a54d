//! mini-redis, a published server as it is, driven by its own client. What the clients see must be linearizable.

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use mini_redis::{client, server};
use stormglass::checker::models::register::{Input, Output, Register};
use stormglass::checker::{Budget, Operation, Verdict};
use stormglass::sim::net::LinkConfig;
use stormglass::sim::{Ratio, World, time};
use stormglass::{Seeds, check};
use tokio::net::TcpListener;
use tokio::time::timeout;

type History = Arc<Mutex<Vec<Operation<Input, Output>>>>;

/// The clocks of all nodes agree in these tests.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64
}

/// Writes and reads one key, and records what was called and answered. An operation without an answer may have had its
/// effect, unless `forgets` says that the client takes it for failed.
async fn write_and_read(number: u64, history: History, forgets: bool) {
    const LIMIT: Duration = Duration::from_millis(300);
    let mut connection = None;
    for round in 0..15 {
        if connection.is_none() {
            connection = timeout(LIMIT, client::connect("server:6379")).await.ok().and_then(Result::ok);
        }
        let Some(redis) = &mut connection else { continue };
        let (value, called) = (format!("{number}-{round}"), now());
        let (input, output) = if round % 3 == 0 {
            let set = timeout(LIMIT, redis.set("key", value.clone().into())).await;
            (Input::write("key", &value), set.ok().and_then(Result::ok).map(|()| Output::Done))
        } else {
            let read = timeout(LIMIT, redis.get("key")).await.ok().and_then(Result::ok);
            let text = |bytes: bytes::Bytes| String::from_utf8(bytes.to_vec()).unwrap().as_str().into();
            (Input::read("key"), read.map(|value| Output::Value(value.map(text))))
        };
        match output {
            Some(output) => {
                let operation = Operation::completed(number, input, called, output, now());
                history.lock().unwrap().push(operation);
            }
            None => {
                connection = None;
                if !forgets {
                    history.lock().unwrap().push(Operation::pending(number, input, called));
                }
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Checks that the history of three clients is linearizable.
pub(crate) async fn reads_are_linearizable(world: World, forgets: bool) {
    world.links(LinkConfig::default().loss(Ratio::percent(2)));
    let server = world.process("server", || async {
        server::run(TcpListener::bind("0.0.0.0:6379").await?, tokio::signal::ctrl_c()).await
    });
    let history = History::default();
    let clients: Vec<_> = (0..3)
        .map(|number| {
            let history = history.clone();
            world
                .process(&format!("client{number}"), move || write_and_read(number, history.clone(), forgets))
        })
        .collect();
    for client in &clients {
        time::sleep(Duration::from_millis(world.stream("test").below(500))).await;
        world.partition(&[server], &[*client]);
        time::sleep(Duration::from_millis(400)).await;
        world.heal();
    }
    time::sleep(Duration::from_secs(60)).await;
    let history = std::mem::take(&mut *history.lock().unwrap());
    assert!(history.len() > 20, "{} operations", history.len());
    match stormglass::checker::check(&Register, &history, Budget::default()) {
        Verdict::Linearizable { .. } => {}
        other => panic!("{other:?}"),
    }
}

#[test]
fn mini_redis_is_linearizable() {
    check(Seeds::fresh(100), |world| reads_are_linearizable(world, false));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_client_that_takes_a_timeout_for_a_failure_is_caught() {
    check(Seeds::fresh(100), |world| reads_are_linearizable(world, true));
}
