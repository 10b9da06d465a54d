//! A shared disk that [refuses to start](stormglass_base::identity) without the directory that it had.
//!
//! An empty disk would halt the hosts that have the machine, and let a restarted host start a second one. The hosts
//! remember the disk in their memory, which is where the machine is too.

use futures::future::LocalBoxFuture;
use stormglass_base::identity::Keeper;
use stormglass_base::server_error::ServerError;

use crate::bugs::Bug;
use crate::disk::{self, Config};

/// Runs the disk like [`disk::run`]. With an empty directory it first waits until a host names all hosts, and asks them.
///
/// # Errors
/// [`ServerError::LostState`] if one of them knows that the machine was started, and those of [`disk::run`].
pub fn run_disk(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    let server = disk::run(config.clone());
    if config.bugs.has(Bug::StartsEmpty) {
        return server;
    }
    Box::pin(async move {
        let Config { address, directory, .. } = &config;
        Keeper { address, directory, index: None, peers: None }.run(server).await
    })
}
