//! Connections on which nothing is said: they stay open while the other end exists, and are given up soon after it is gone.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kit::idle_traffic;
use stormglass_sim::NodeId;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{sleep, timeout};
use stormglass_transport::bugs::Bug;
use stormglass_transport::connection::{Config, Connection};
use stormglass_transport::message::LONGEST;
use stormglass_transport::protocol::Settings;

use super::echo;

const EPOCH: Duration = Duration::from_millis(100);
const EPOCH_LIMIT: u32 = 10;
const LATENCY: Duration = Duration::from_millis(5);

pub(super) fn story() -> Story {
    Story::new(
        "transport/silence",
        "An idle connection stays open, and a connection to a dead peer is closed",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let world = stage.world();
    world.links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    let settings = Settings { epoch: EPOCH, epoch_limit: EPOCH_LIMIT, ..Settings::default() };
    let config = Config { settings, bugs: kit::planted_bugs::<Bug>(&stage), probe: kit::observer(&stage) };
    let server = kit::start_server(world, "server", config.clone(), echo);
    let observed = stage.clone();
    let client = stage.client("client", async move { converse(observed, config, server).await });
    stage.clients_finish(Duration::from_secs(60)).await;

    // Both ends have forgotten all connections.
    let idle = idle_traffic(&stage, Duration::from_secs(3), Duration::from_secs(2)).await;
    stage.claim(idle.messages == 0, "closed connections cost nothing", || {
        format!("{} datagrams were sent in 2 s after {client:?} had closed its connections", idle.messages)
    });
}

async fn converse(stage: Stage, config: Config, server: NodeId) {
    let world = stage.world();
    let connection = connect(&config).await;
    let idle = idle_traffic(&stage, EPOCH, Duration::from_secs(10)).await.messages;
    stage.claim((180..=220).contains(&idle), "an idle connection costs a datagram an epoch and end", || {
        format!("{idle} datagrams were sent in 100 epochs")
    });
    stage.claim(is_open(&connection).await, "an idle connection stays open", || {
        "the client lost a connection to a server that was up".to_owned()
    });
    let longest = vec![7; LONGEST];
    let refuses = connection.write(vec![7; LONGEST + 1]).await.is_err();
    let is_sent = connection.write(longest.clone()).await.is_ok();
    let arrives = is_sent && connection.read().await.is_ok_and(|message| message == longest);
    stage.claim(refuses && arrives, "the longest message arrives, and longer ones are refused", || {
        format!("a message of {LONGEST} bytes arrives: {arrives}; a longer one is refused: {refuses}")
    });

    // The server is cut off, in half of the runs while messages are on their way.
    let node = world.id("client").into_iter().collect::<Vec<_>>();
    world.partition(&node, &[server]);
    let is_busy = world.stream("busy").below(2) == 0;
    for _ in 0..if is_busy { 10 } else { 0 } {
        _ = connection.write("lost").await;
    }
    let (limit, before) = (EPOCH * EPOCH_LIMIT, world.counters().total().messages);
    notices(&stage, &connection, limit - 2 * EPOCH..=limit, "a silent server").await;
    let sent = world.counters().total().messages - before;
    // Copies after two, four and seven epochs, and reminders in the others.
    let expected = if is_busy { 40..=55 } else { 16..=23 };
    stage.claim(expected.contains(&sent), "copies are sent at growing intervals", || {
        format!("{sent} datagrams were sent while the server was silent, and {expected:?} are expected")
    });
    // The server gives the connection up, too.
    sleep(2 * limit).await;
    world.heal();

    // A server that has restarted answers that it does not know the connection.
    let connection = connect(&config).await;
    world.crash(server);
    world.restart(server);
    notices(&stage, &connection, Duration::ZERO..=EPOCH + 3 * LATENCY, "a restarted server").await;
    let connection = connect(&config).await;
    _ = connection.close().await;
}

async fn connect(config: &Config) -> Connection {
    loop {
        if let Ok(connection) = Connection::connect("server:7000", config.clone()).await {
            return connection;
        }
    }
}

async fn is_open(connection: &Connection) -> bool {
    connection.write("hello").await.is_ok() && connection.read().await.is_ok()
}

/// Checks when the client notices that the other end is gone.
async fn notices(
    stage: &Stage,
    connection: &Connection,
    expected: std::ops::RangeInclusive<Duration>,
    what: &str,
) {
    let start = stage.world().now();
    let lost = timeout(2 * *expected.end(), connection.read()).await;
    let took = stage.world().now() - start;
    stage.claim(
        matches!(lost, Ok(Err(_))) && expected.contains(&took),
        "a lost connection is noticed in time",
        || format!("the client noticed {what} after {took:?}, and {expected:?} are expected: {lost:?}"),
    );
}
