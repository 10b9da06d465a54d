//! What a server or the master does before it starts with an empty directory, which may mean that it has lost its log.

use std::collections::BTreeSet;

use futures::future::LocalBoxFuture;
use stormglass_base::admission::{Admission, Applicant, PAUSE, REPLY, Witnesses, answer_as_new};
use stormglass_base::rsm::ServerId;
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::select;
use stormglass_sim::sync::mpsc;
use stormglass_sim::time::sleep;

use crate::bugs::Bug;
use crate::message::Heartbeat;
use crate::server::Config;
use crate::{master, server};

/// The number of the master among the founders. It is admitted after all servers, so it remembers them even if all of them
/// lose their directories.
const MASTER: ServerId = ServerId::MAX;

/// Runs a server like [`server::run`], but with an empty directory it first awaits [`of_server`].
///
/// # Errors
/// Those of these two functions.
pub fn run_server(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let Config { index, address, directory, .. } = &config;
        let applicant = Applicant { id: (*index).into(), address, directory };
        let admission = match applicant.recall().await? {
            Some(known) => known,
            None => of_server(applicant, &config).await?,
        };
        applicant.run(&admission, server::run(config.clone())).await
    })
}

/// Runs the master like [`master::run`], but with an empty directory it first awaits [`of_master`].
///
/// # Errors
/// Those of these two functions.
pub fn run_master(config: master::Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let applicant = Applicant { id: MASTER, address: &config.address, directory: &config.directory };
        let admission = match applicant.recall().await? {
            Some(known) => known,
            None => of_master(applicant, config.servers).await?,
        };
        applicant.run(&admission, master::run(config.clone())).await
    })
}

/// Waits until all servers and the master have agreed that they are new. A server that has lost its log waits until the
/// master has removed it from the chain instead, so that it joins at the tail.
///
/// # Errors
/// [`ServerError::LostState`] if the chain has no other server, and errors of the disk and the port.
pub async fn of_server(applicant: Applicant<'_>, config: &Config) -> Result<Admission, ServerError> {
    let master = (!config.bugs.has(Bug::StartsEmpty)).then(|| (MASTER, config.master.clone()));
    let founders = (0..).zip(config.servers.iter().cloned()).chain(master).collect();
    match applicant.found(&Witnesses { founders, ..Witnesses::default() }).await {
        Err(ServerError::LostState { .. }) => {}
        other => return other,
    }
    let mut has_warned = false;
    // The master answers the heartbeat of an unknown server with the chain, and takes no one for alive.
    let question = Heartbeat { server: u32::MAX, epoch: 0, is_ready: false, has_updates: false };
    loop {
        match rpc::call(&config.master, &question, REPLY).await {
            Ok(chain) if !chain.servers.contains(&config.index) => {
                return applicant.admit(Admission::default()).await;
            }
            Ok(chain) if chain.servers.len() == 1 => {
                return Err(ServerError::LostState { directory: applicant.directory.to_owned() });
            }
            _ => {}
        }
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                "{} has no data, although the chain exists; this server joins when another one has taken its place. If \
                 no other has the data, start it with the directory that it had",
                applicant.directory.display()
            );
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
    // The master needs no token, because it stays new until no server waits any longer.
    answer_as_new(&mut server, MASTER, 0);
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
