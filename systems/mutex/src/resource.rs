//! The process of the resource.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::{select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::message::{Fenced, FencingToken, Read, Write};
use crate::protocol::{Record, Resource};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Read -> Fenced<Option<String>>;
    Write -> Fenced<()>;
}

/// The configuration of the resource.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The directory of its log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `mutex`, a compaction after 1 MiB.
    fn default() -> Self {
        let (address, directory) = (":7000".into(), "mutex".into());
        Config { address, directory, compact_after: 1 << 20, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs the resource until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let (address, probe, bugs) = (config.address.clone(), config.probe, config.bugs);
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let state = Rc::new(RefCell::new(Resource::new(bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        probe.observe(|| Observation::Recovered);
        let (resource, log, seen) = (state.clone(), journal.clone(), probe.clone());
        server.on_maybe(move |_, read: Read| {
            let (found, records) = resource.borrow_mut().read(&read);
            reply(&log, &seen, bugs, read.token, found, records)
        });
        server.on_maybe(move |_, write: Write| {
            let token = write.token;
            let (written, records) = state.borrow_mut().write(write);
            reply(&journal, &probe, bugs, token, written, records)
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
        }
    })
}

/// Replies when the records are durable.
fn reply<T>(
    journal: &Journal<Record>,
    probe: &Probe,
    bugs: Bugs,
    token: FencingToken,
    result: Fenced<T>,
    records: Vec<Record>,
) -> impl Future<Output = Option<Fenced<T>>> + use<T> {
    sometimes!(result.is_err(), "mutex: the resource refuses an earlier entry");
    if result.is_ok() {
        probe.observe(|| Observation::Accepted { token });
    }
    let (durable, probe) = (journal.force(records), probe.clone());
    async move {
        if !bugs.has(Bug::AnswersBeforeFsync) {
            durable.await?;
        }
        if result.is_ok() {
            probe.observe(|| Observation::Answered { token });
        }
        Some(result)
    }
}
