//! The stories of the transport.

mod calls;
mod costs;
mod messages;
mod silence;

use stormglass_harness::Story;
use stormglass_sim::time::sleep;
use stormglass_transport::connection::{Config, Connection};
use stormglass_transport::listener::Listener;

pub(super) fn stories() -> Vec<Story> {
    vec![
        messages::story(),
        silence::story(),
        calls::exactly_once(),
        calls::at_most_once(),
        calls::at_least_once(),
        costs::story(),
    ]
}

/// The server of the stories about connections: sends each message back.
async fn echo(config: Config) -> std::io::Result<()> {
    let mut listener = Listener::bind("0.0.0.0:7000", config).await?;
    loop {
        drop(stormglass_sim::task::spawn(echo_on(listener.accept().await?)));
    }
}

/// Sends the messages of one connection back. The pauses let messages wait.
async fn echo_on(connection: Connection) -> std::io::Result<()> {
    loop {
        let message = connection.read().await?;
        if stormglass_sim::rand::below(8) == 0 {
            sleep(std::time::Duration::from_millis(stormglass_sim::rand::below(100))).await;
        }
        connection.write(message).await?;
    }
}
