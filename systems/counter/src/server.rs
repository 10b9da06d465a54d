//! The server, which keeps its [`Counter`] in memory.

use std::io;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::sequential::{Executions, serve};
use stormglass_base::server_config::ServerConfig;

use crate::bugs::Bug;
use crate::message::Add;
use crate::protocol::Counter;
use crate::spec::Count;

requests! { Add -> u64; }

/// Runs a server until its port fails.
///
/// # Errors
/// When the port cannot be opened or fails.
pub fn run(config: ServerConfig<Bug, Executions<Count>>) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let (mut state, bugs) = (Counter::default(), config.bugs);
        serve(config, move |add| state.step(add, bugs)).await
    })
}
