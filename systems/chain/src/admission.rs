//! What a server or the master does before it starts with an empty directory, which may mean that it has lost its log.

use std::collections::BTreeSet;

use stormglass_base::admission::{Admission, Applicant, PAUSE, REPLY, Witnesses};
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::select;
use stormglass_sim::sync::mpsc;
use stormglass_sim::time::sleep;

use crate::message::Heartbeat;
use crate::server::Config;

/// Waits until all servers have agreed that they are new. A server that has lost its log waits until the master has
/// removed it from the chain instead, so that it joins at the tail.
///
/// # Errors
/// Those of the disk and the port.
pub async fn of_server(applicant: Applicant<'_>, config: &Config) -> Result<Admission, ServerError> {
    let founders = (0..).zip(config.servers.iter().cloned()).collect();
    match applicant.found(&Witnesses { founders, ..Witnesses::default() }).await {
        Err(ServerError::LostState { .. }) => {}
        other => return other,
    }
    tracing::warn!(
        "{} has no data, although the chain exists; this server joins when another one has taken its place",
        applicant.directory.display()
    );
    // The master answers the heartbeat of an unknown server with the chain, and takes no one for alive.
    let question = Heartbeat { server: u32::MAX, epoch: 0, is_ready: false, has_updates: false };
    loop {
        let chain = rpc::call(&config.master, &question, REPLY).await;
        if chain.is_ok_and(|chain| !chain.servers.contains(&config.index)) {
            return applicant.admit(Admission::default()).await;
        }
        sleep(PAUSE).await;
    }
}

/// Waits until each of `count` servers has shown that the chain is still the first one, with which a master begins.
///
/// # Errors
/// [`ServerError::LostState`] if the chain may have changed, and errors of the disk and the port.
pub async fn of_master(applicant: Applicant<'_>, count: u32) -> Result<Admission, ServerError> {
    let port_error = |result| ServerError::port(applicant.address, result);
    let mut server = Server::bind(applicant.address).await.map_err(|error| port_error(Err(error)))?;
    let (sender, mut heartbeats) = mpsc::unbounded_channel();
    server.on_maybe(move |_, heartbeat: Heartbeat| {
        // This fails only when the wait is over.
        _ = sender.send(heartbeat);
        async { None }
    });
    let hear_all = async {
        let mut silent = BTreeSet::from_iter(0..count);
        while let Some(
            Heartbeat { server, epoch: 1, .. } | Heartbeat { server, epoch: 0, has_updates: false, .. },
        ) = heartbeats.recv().await
        {
            silent.remove(&server);
            if silent.is_empty() {
                return applicant.admit(Admission::default()).await;
            }
        }
        Err(ServerError::LostState { directory: applicant.directory.to_owned() })
    };
    select! {
        closed = server.serve() => Err(port_error(closed)),
        admitted = hear_all => admitted,
    }
}
