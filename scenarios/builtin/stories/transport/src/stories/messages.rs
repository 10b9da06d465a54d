//! Messages through a network that loses, repeats, reorders and damages datagrams, and servers that crash.

use std::io;
use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit as kit;
use stormglass_kit::{Clients, values};
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_transport::bugs::Bug;
use stormglass_transport::connection::{Config, Connection};
use stormglass_transport::protocol::Settings;
use stormglass_transport::spec::{Ghost, Probe};

use super::echo;

pub(super) fn story() -> Story {
    Story::new(
        "transport/messages",
        "Messages arrive once, undamaged and in order, whatever the network does to datagrams",
        run,
    )
    .sometimes("a message arrived again")
    .sometimes("a connection was lost")
}

async fn run(stage: Stage) {
    let world = stage.world();
    let probe: Probe = kit::observer(&stage);
    let draw = world.stream("settings");
    let settings = Settings {
        epoch: Duration::from_millis(50),
        epoch_limit: 10 + draw.below(20) as u32,
        window: 1 + draw.below(8),
        max_back_off: draw.below(4) as u32,
        unread: 1 + draw.below(4) as usize,
    };
    let config = Config { settings, bugs: kit::planted_bugs::<Bug>(&stage), probe: probe.clone() };
    world.links(some_link(draw));
    let server = kit::start_server(world, "server", config.clone(), echo);
    let clients = Clients::new(&stage);
    for _ in 0..1 + draw.below(3) {
        let (config, messages) = (config.clone(), 1 + draw.below(30));
        clients.start(move |handle| async move {
            let mut written = 0;
            for _ in handle.steps(0..3) {
                let exchange = async {
                    while exchange(&config, messages, &mut written).await.is_err() {
                        handle.stage().sometimes("a connection was lost");
                    }
                };
                handle.perform(format!("{messages} messages"), exchange).await;
            }
        });
    }
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20));
    clients.storm(weather.partitions().pauses().crashes(), &[server], Duration::from_secs(60)).await;
    let counts = probe.ghost(Ghost::counts).unwrap_or_default();
    kit::report_events(&stage, [(counts.copies, "a message arrived again")]);
}

/// Draws what the network does to datagrams.
fn some_link(draw: Stream) -> LinkConfig {
    let share = || Ratio::percent(draw.below(4) * 5);
    LinkConfig {
        loss: share(),
        duplicate: share(),
        corrupt: share(),
        reorder: share(),
        ..LinkConfig::with_latency(Latency::Uniform(Duration::from_millis(1), Duration::from_millis(10)))
    }
}

/// Writes messages on a new connection, and reads them back. `written` counts the messages of the client.
async fn exchange(config: &Config, messages: u64, written: &mut u64) -> io::Result<()> {
    let connection = Connection::connect("server:7000", config.clone()).await?;
    for _ in 0..messages {
        *written += 1;
        connection.write(values::value(&written.to_string())).await?;
    }
    for _ in 0..messages {
        connection.read().await?;
    }
    // A message that the server does not wait for.
    connection.write("").await?;
    connection.close().await
}
