//! Calls that cannot be sent, connections whose port is closed, and a server that loses its disk.

use std::time::Duration;

use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{Seed, Sim};
use stormglass_systems::transport::client::{CallError, Client};
use stormglass_systems::transport::connection::{Config, Connection};
use stormglass_systems::transport::listener::Listener;
use stormglass_systems::transport::message::{LONGEST, Request, Semantics};
use stormglass_systems::transport::server;

const SECOND: Duration = Duration::from_secs(1);

fn add(counter: &str) -> Request {
    Request::Add { counter: counter.to_owned(), by: 1 }
}

#[test]
fn a_call_that_was_not_sent_has_a_known_outcome() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let server = world.node("server", || server::run(server::Config::default()));
        let mut client = Client::new("server:7000", Semantics::AtMostOnce, Config::default());
        assert_eq!(client.call(add("a")).await, Ok(1));
        world.crash(server);
        world.restart(server);
        sleep(10 * SECOND).await;
        assert_eq!(client.call(add("b")).await, Ok(1), "the client was idle during the restart");
        let long = timeout(SECOND, client.call(add(&"c".repeat(LONGEST)))).await;
        assert!(matches!(long, Ok(Err(CallError::TooLong(_)))), "{long:?}");
    });
    outcome.unwrap();
}

#[test]
fn connections_are_lost_with_their_listener() {
    let outcome = Sim::new(Seed(1)).run(|_| async move {
        let mut listener = Listener::bind("127.0.0.1:7000", Config::default()).await.unwrap();
        let _client = Connection::connect("127.0.0.1:7000", Config::default()).await.unwrap();
        let accepted = listener.accept().await.unwrap();
        drop(listener);
        assert!(matches!(timeout(SECOND, accepted.read()).await, Ok(Err(_))));
    });
    outcome.unwrap();
}

/// Negative control: calls look as if executed exactly once only while the server keeps its log.
#[test]
fn a_server_without_its_disk_forgets_a_call() {
    let totals = |wipes: bool| {
        let outcome = Sim::new(Seed(1)).run(move |world| async move {
            let server = world.node("server", || server::run(server::Config::default()));
            let mut client = Client::new("server:7000", Semantics::ExactlyOnce, Config::default());
            let first = client.call(add("a")).await.unwrap();
            world.crash(server);
            if wipes {
                world.wipe(server);
            }
            world.restart(server);
            [first, client.call(add("a")).await.unwrap()]
        });
        outcome.unwrap()
    };
    assert_eq!([false, true].map(totals), [[1, 2], [1, 1]]);
}
