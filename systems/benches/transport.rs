//! Measures the messages per second of one connection by its window and the loss of datagrams. Run by `cargo
//! xtask figure transport`.

use std::io;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::transport::connection::{Config, Connection};
use stormglass_systems::transport::listener::Listener;
use stormglass_systems::transport::protocol::Settings;

/// The latency of a datagram.
const ONE_WAY: Duration = Duration::from_millis(5);
/// The number of messages of a measurement.
const MESSAGES: u32 = 2000;

fn main() {
    figure::table("window | window / round trip | 0 % lost | 1 % lost | 5 % lost | 10 % lost");
    for window in [1, 8, 32] {
        let rates = [0, 1, 5, 10].map(|loss| {
            format!("{:.0}", Sim::new(Seed(1)).run(move |world| measure(world, window, loss)).unwrap())
        });
        let limit = window as f64 / (2 * ONE_WAY).as_secs_f64();
        println!("| {window} | {limit:.0} | {} |", rates.join(" | "));
    }
}

async fn measure(world: World, window: u64, loss: u64) -> f64 {
    let link = LinkConfig::with_latency(Latency::Constant(ONE_WAY)).loss(Ratio::percent(loss));
    world.links(link);
    let settings = Settings {
        epoch: 2 * 2 * ONE_WAY,
        epoch_limit: 1000,
        window,
        max_back_off: 0,
        ..Settings::default()
    };
    let config = Config { settings, ..Config::default() };
    let server = config.clone();
    world.node("server", move || receive(server.clone()));
    let connection = Connection::connect("server:7000", config).await.expect("the server runs");
    let start = world.now();
    for _ in 0..MESSAGES {
        connection.write("message").await.expect("the connection is open");
    }
    connection.close().await.expect("the server receives all messages");
    f64::from(MESSAGES) / (world.now() - start).as_secs_f64()
}

/// Reads all messages of one connection.
async fn receive(config: Config) -> io::Result<()> {
    let mut listener = Listener::bind("0.0.0.0:7000", config).await?;
    let connection = listener.accept().await?;
    loop {
        connection.read().await?;
    }
}
