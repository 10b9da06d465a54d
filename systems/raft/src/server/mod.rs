//! A running server: the protocol with a disk, a network and a state machine.
//!
//! # The path of a request
//!
//! 1. A request handler (of [`list`](crate::list) or `kvraft`, say) passes a command to the
//!    [`ProposalQueue`].
//! 2. The `EventLoop` takes the events that wait: commands, messages of other servers, replies, timers. It
//!    passes them to the [protocol](crate::protocol) and collects the effects.
//! 3. New entries leave for the followers through the `Transport`, while the [storage](crate::storage) writes
//!    them with a single fsync. Then everything that depends on the disk is sent.
//! 4. The followers do the same and reply. With a quorum of replies the protocol commits the entries.
//! 5. The `Applier` applies them to the [`StateMachine`] in order, and answers the caller with the result.
//!
//! Events that arrive during a write wait and share the next one, so that a slow disk costs latency rather
//! than throughput. The `Applier` is a task of its own: a slow state machine delays no heartbeat. A message
//! that finds the queue full is dropped without effect. Callers in the same process are refused as busy once
//! half the queue is full, so that clients cannot crowd out servers. Replies and the server's own reports
//! always enter it: each belongs to something that the server has begun.

mod admission;
mod applier;
mod config;
mod event_loop;
mod mailbox;
mod proposal_queue;
mod shared;
#[cfg(test)]
mod tests;
mod transport;
mod wrong_directory;

use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use applier::{Applier, Replica};
use config::BoxedMachine;
use event_loop::EventLoop;
use futures::future::LocalBoxFuture;
use mailbox::mailbox;
use proposal_queue::Event;
use shared::Shared;
use stormglass_base::server_error::ServerError;
use stormglass_base::storage::log::LogError;
use stormglass_sim::net::rpc;
use stormglass_sim::rand;
use stormglass_sim::task::JoinSet;
use stormglass_sim::time::Instant;
use transport::Transport;

use crate::message::{Index, ServerId};
use crate::protocol::Raft;
use crate::spec::{Mark, Observation, Probe, digest_bytes};
use crate::storage::{Found, Storage, StorageError};

pub use config::{Config, MakeMachine, Serve, SnapshotPolicy};
pub use proposal_queue::{ProposalQueue, Status, SubmitError};
pub use stormglass_base::rsm::StateMachine;

/// Why a server stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk failed, or holds damaged data.
    #[error("the server stops because of its disk: {0}")]
    Storage(#[from] StorageError),
    /// The server cannot listen at its address.
    #[error("the server stops because it cannot listen at {address}: {source}")]
    Port {
        /// The address.
        address: String,
        /// The error of the network.
        source: io::Error,
    },
    /// Another server violated a guarantee on which all rely.
    #[error(
        "the server stops because {0}: the servers belong to different clusters, or one of them has lost its data"
    )]
    Broken(String),
    /// The server is a member of its cluster, but no longer has its log.
    #[error(
        "{} has no data, but this server is a member of a cluster that exists already, and would lose acknowledged \
         writes without its log",
        directory.display()
    )]
    LostState {
        /// The directory in which the log is missing.
        directory: PathBuf,
    },
    /// The record of the server's admission cannot be read or written.
    #[error("the server stops because of its disk: {0}")]
    Admission(LogError),
    /// The state machine cannot read a snapshot that is undamaged.
    #[error(
        "the server stops because its state machine cannot read the snapshot up to entry {index}: {reason}"
    )]
    Snapshot {
        /// The last entry that the snapshot replaces.
        index: Index,
        /// The error of the state machine.
        reason: String,
    },
}

impl From<ServerError> for Error {
    fn from(error: ServerError) -> Error {
        match error {
            ServerError::Log(error @ LogError::Content { .. }) => Error::Storage(error.into()),
            ServerError::Log(error) => Error::Admission(error),
            ServerError::LostState { directory } => Error::LostState { directory },
            ServerError::Port { address, source } => Error::Port { address, source },
        }
    }
}

/// Runs a server until it fails. Never returns `Ok`.
///
/// With an empty directory it first waits to be admitted: a founder until all founders have started, and any other
/// server until it reaches the leader.
///
/// # Errors
/// See [`Error`]. The caller should start the server again: only a new start finds out what is on disk after
/// a failed fsync. After [`Error::LostState`] or [`StorageError::Damaged`], remove the server from the cluster. To add it
/// again, start it with an empty directory and an empty [`Config::initial`].
pub fn run<S: StateMachine>(config: Config<S>) -> LocalBoxFuture<'static, Result<(), Error>> {
    run_boxed(config.boxed())
}

/// Not generic, so that the server is compiled once, in this crate.
fn run_boxed(config: Config<BoxedMachine>) -> LocalBoxFuture<'static, Result<(), Error>> {
    Box::pin(serve(config))
}

async fn serve(mut config: Config<BoxedMachine>) -> Result<(), Error> {
    let (address, probe, id) = (config.address.clone(), config.probe.clone(), config.protocol.id);
    let port_error = move |source| Error::Port { address: address.clone(), source };
    let admitted = admission::enter(&config).await?;
    // First the port: recovery rewrites the log, which a server started twice by mistake must not do.
    let mut server = rpc::Server::bind(&config.address).await.map_err(&port_error)?;
    let has_watermark = !config.trusts_empty_directory;
    let opened = Storage::open(config.storage.clone(), config.protocol.bugs, has_watermark).await;
    if let Err(error @ StorageError::Damaged { .. }) = &opened {
        probe.observe(|| Observation::Unreadable { server: id, reason: error.to_string() });
    }
    let (storage, mut found) = opened?;
    if let Some(admission) = &admitted {
        config.applicant().note_log(admission).await?;
        found.recovered.admitted_at = admission.entry;
    }
    if found.snapshot.is_none() {
        found.recovered.snapshot.config = config.initial.clone();
    }
    config.protocol.observed = probe.ghost(|_| ()).is_some();
    let config = Rc::new(config);

    let _stopped = ReportStop(probe, id);
    let started = Instant::now();
    let raft = start_protocol(&config, &mut found);
    let admission = admitted.clone().unwrap_or_default();
    let shared = Rc::new(Shared::new(id, raft, config.storage.clone(), admission.roster.clone()));
    let replica = Rc::new(Replica { machine: RefCell::new((config.machine)()), applied: Cell::new(0) });
    if let Some(snapshot) = &found.snapshot {
        applier::restore(&config, &replica, snapshot)?;
    }

    let (events, waiting) = mailbox(config.queue.max(1));
    transport::serve(&mut server, config.cluster, id, &events);
    admission::serve(&mut server, &config, admission);
    admitted.iter().for_each(|own| wrong_directory::serve(&mut server, &config, own));
    (config.serve)(&mut server, &config.door);
    let transport =
        Rc::new(Transport::new(config.cluster, id, &config.peers, config.patience, events.clone()));
    let (work, orders) = mailbox(usize::MAX);
    let mut tasks = JoinSet::new();
    let applier = Applier::new(config.clone(), shared.clone(), replica.clone(), orders, events.clone());
    tasks.spawn(applier.run());
    let errors = events.clone();
    tasks.spawn(async move {
        let closed = server.serve().await.err();
        let error = port_error(closed.unwrap_or_else(|| io::Error::other("the port was closed")));
        errors.send(Event::Failed(error));
    });
    // Check only after the port is served. Otherwise two servers that start together could not answer each other.
    if let Some(own) = &admitted {
        let members = shared.raft.borrow().configuration().clone();
        wrong_directory::check_members(&config, &members, &own.roster).await?;
    }
    let event_loop =
        EventLoop::new(config.clone(), shared.clone(), replica, storage, transport, work, started);
    let _open = config.door.open(events, shared);
    Err(event_loop.run(waiting).await)
}

/// Creates the protocol from the recovered state.
fn start_protocol<S: StateMachine>(config: &Config<S>, found: &mut Found) -> Raft {
    let recovered = std::mem::take(&mut found.recovered);
    let (hard, meta) = (recovered.hard, &recovered.snapshot);
    let snapshot = (meta.last_index, meta.last_term);
    let marks = || recovered.entries.iter().map(Mark::of).collect();
    let log: Vec<Mark> = if config.protocol.observed { marks() } else { Vec::new() };
    let raft = Raft::new(config.protocol.clone(), recovered, Duration::ZERO, Box::new(rand::below));
    config.probe.observe(|| Observation::Booted {
        server: config.protocol.id,
        term: hard.term,
        voted_for: hard.voted_for,
        snapshot,
        snapshot_digest: found.snapshot.as_ref().map_or(0, |snapshot| digest_bytes(&snapshot.bytes)),
        log,
        config: raft.configuration().clone(),
    });
    // An admission raises the term, which the status shows before the first effects are carried out.
    if raft.term() > hard.term {
        config.probe.observe(|| Observation::TermRose { server: config.protocol.id, term: raft.term() });
    }
    raft
}

/// Reports the end of a server to the observer when dropped: after an error as well as after a crash.
struct ReportStop(Probe, ServerId);

impl Drop for ReportStop {
    fn drop(&mut self) {
        self.0.observe(|| Observation::Gone { server: self.1 });
    }
}
