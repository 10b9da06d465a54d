//! What a call and a long row of messages cost while nothing fails, and what clients send while no server runs.

use std::io;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kit::stored_costs;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;
use stormglass_transport::bugs::Bug;
use stormglass_transport::client::Client;
use stormglass_transport::connection::{Config, Connection};
use stormglass_transport::listener::Listener;
use stormglass_transport::message::{Request, Semantics};
use stormglass_transport::protocol::Settings;
use stormglass_transport::server;

use super::echo;

pub(super) fn story() -> Story {
    Story::new(
        "transport/costs",
        "A call takes one round trip, and a stream of messages takes one per window",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let world = stage.world();
    let config =
        Config { bugs: kit::planted_bugs::<Bug>(&stage), probe: kit::observer(&stage), ..Config::default() };
    let calls = server::Config { bugs: config.bugs, probe: config.probe.clone(), ..Default::default() };
    let server = kit::start_server(world, "server", calls, server::run);
    let (observed, ends) = (stage.clone(), config.clone());
    stage.client("caller", async move { call(&observed, ends, server).await });
    stage.clients_finish(Duration::from_secs(20)).await;

    let settings = Settings { window: 8, ..Settings::default() };
    let ends = Config { settings, ..config.clone() };
    kit::start_server(world, "echo", ends.clone(), echo);
    let observed = stage.clone();
    stage.client("writer", async move { write(&observed, ends).await });
    stage.clients_finish(Duration::from_secs(20)).await;

    let settings = Settings { window: 8, unread: UNREAD, ..Settings::default() };
    let ends = Config { settings, ..config.clone() };
    kit::start_server(world, "late", ends.clone(), read_late);
    let observed = stage.clone();
    stage.client("hasty", async move { write_early(&observed, ends).await });
    stage.clients_finish(Duration::from_secs(20)).await;

    for n in 0..2 {
        let mut client = Client::new("server:7000", Semantics::ExactlyOnce, config.clone());
        stage.client(&format!("patient{n}"), async move {
            for _ in 0..40 {
                sleep(Duration::from_millis(50)).await;
                _ = client.call(Request::Add { counter: "a".into(), by: 1 }).await;
            }
        });
    }
    sleep(Duration::from_millis(500)).await;
    // A client asks for a connection in each epoch.
    stored_costs!(&stage).outage(&[server], Duration::from_secs(10)).await;
}

/// The number of messages that an end keeps for a program that does not read.
const UNREAD: usize = 5;

/// A server whose program reads only after a while.
async fn read_late(config: Config) -> io::Result<()> {
    let mut listener = Listener::bind("0.0.0.0:7000", config).await?;
    loop {
        let connection = listener.accept().await?;
        sleep(Duration::from_secs(2)).await;
        while connection.read().await.is_ok() {}
    }
}

/// Sends more messages than the other end keeps. The others arrive when there is room.
async fn write_early(stage: &Stage, config: Config) {
    const MESSAGES: u64 = 20;
    let kept = || config.probe.ghost(|ghost| ghost.counts().kept).unwrap_or_default();
    let before = kept();
    let Ok(connection) = Connection::connect("late:7000", config.clone()).await else { return };
    for _ in 0..MESSAGES {
        _ = connection.write("message").await;
    }
    sleep(Duration::from_secs(1)).await;
    let early = kept() - before;
    let is_closed = connection.close().await.is_ok();
    let all = kept() - before;
    let is_right = early == UNREAD as u64 && is_closed && all == MESSAGES;
    stage.claim(is_right, "an end keeps a limited number of messages, and receives the others later", || {
        format!("{early} messages were kept before the program read, and {all} of {MESSAGES} in the end")
    });
}

async fn call(stage: &Stage, config: Config, server: NodeId) {
    let mut client = Client::new("server:7000", Semantics::ExactlyOnce, config);
    let add = || Request::Add { counter: "a".into(), by: 1 };
    _ = client.call(add()).await;
    // The call, the reply, and an acknowledgement for each. Both ends send a reminder in each epoch.
    let costs = stored_costs!(stage).disks(&[server]);
    costs.operation("a call that adds", 10, async |_| _ = client.call(add()).await).await;
    let read = || Request::Read { counter: "a".into() };
    costs.operation("a call that reads", 10, async |_| _ = client.call(read()).await).await;
}

/// Sends eight windows of messages to a server that sends them back.
async fn write(stage: &Stage, config: Config) {
    let Ok(connection) = Connection::connect("echo:7000", config).await else { return };
    let start = stage.world().now();
    for _ in 0..64 {
        _ = connection.write("message").await;
    }
    _ = connection.close().await;
    let took = stage.world().now() - start;
    // A sender that is faster than eight round trips does not keep to its window.
    let claim = "a window takes a round trip";
    stage.claim(took >= Duration::from_millis(8 * 40), claim, || format!("64 messages took only {took:?}"));
    stored_costs!(stage).check_time(claim, took);
}
