//! Servers that [refuse to start](stormglass_base::identity) without the directory that they had.
//!
//! An empty participant would serve its keys as empty, and an empty coordinator would presume that its commits were aborted.
//! So coordinators remember the participants, and participants the coordinators. All servers must be started in this way,
//! and all of them must run before the first transaction. A coordinator with a new index may be added later.

use futures::future::LocalBoxFuture;
use stormglass_base::identity::Keeper;
use stormglass_base::server_error::ServerError;

use crate::bugs::Bug;
use crate::{coordinator, participant};

/// Runs a coordinator like [`coordinator::run`]. With an empty directory it first asks all participants.
///
/// # Errors
/// [`ServerError::LostState`] if one of them knows a coordinator of this index, and those of [`coordinator::run`].
pub fn run_coordinator(config: coordinator::Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    let server = coordinator::run(config.clone());
    if config.bugs.has(Bug::StartsEmpty) {
        return server;
    }
    Box::pin(async move {
        let coordinator::Config { address, directory, index, participants, .. } = &config;
        Keeper { address, directory, index: Some((*index).into()), peers: Some(participants) }
            .run(server)
            .await
    })
}

/// Runs a participant like [`participant::run`]. With an empty directory it first asks all coordinators.
///
/// # Errors
/// [`ServerError::LostState`] if one of them knows other participants, and those of [`participant::run`].
pub fn run_participant(config: participant::Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    let server = participant::run(config.clone());
    if config.bugs.has(Bug::StartsEmpty) {
        return server;
    }
    Box::pin(async move {
        let participant::Config { address, directory, coordinators, .. } = &config;
        Keeper { address, directory, index: None, peers: Some(coordinators) }.run(server).await
    })
}
