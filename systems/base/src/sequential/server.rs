//! The server: passes each request to the system's protocol, and reports to the observer.

use std::cell::RefCell;
use std::io;

use stormglass_sim::net::rpc::Server;

use super::{Effects, Event, Executions, Numbered, Reply, Sequential};
use crate::server_config::ServerConfig;

/// Runs a server until its port fails. `step` is the protocol.
///
/// # Errors
/// When the port cannot be opened or fails.
pub async fn serve<S: Sequential, B>(
    config: ServerConfig<B, Executions<S>>,
    step: impl FnMut(&Numbered<S::Request>) -> Effects<Reply<S>> + 'static,
) -> io::Result<()> {
    let mut server = Server::bind(&config.address).await?;
    let (step, probe) = (RefCell::new(step), config.probe);
    server.on_maybe(move |_, request| {
        let effects = step.borrow_mut()(&request);
        if effects.executed {
            probe.observe(|| Event::Executed(request));
        }
        async move { effects.reply }
    });
    server.serve().await
}
