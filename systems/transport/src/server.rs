//! The server of the counters: executes calls and answers them on the connections on which they arrive.

use std::cell::RefCell;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::select;
use stormglass_sim::task::JoinSet;

use crate::bugs::{Bug, Bugs};
use crate::connection::{self, Connection};
use crate::listener::Listener;
use crate::message::{Call, Reply, Request};
use crate::protocol::{Ledger, Record, Settings};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// The parameters of connections.
    pub settings: Settings,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `transport`, a compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            directory: "transport".into(),
            compact_after: 1 << 20,
            settings: Settings::default(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let Config { address, directory, compact_after, settings, bugs, probe } = config;
        let failed = |error| ServerError::port(&address, Err(error));
        let ends = connection::Config { settings, bugs, probe: probe.clone() };
        let listener = Listener::bind(&address, ends).await.map_err(failed)?;
        let state = Rc::new(RefCell::new(Ledger::new(bugs)));
        let (journal, writer) = journal::open(Place::new(&directory, compact_after), &state).await?;
        let service = Rc::new(Service { state, journal, bugs, probe });
        select! {
            ended = writer.run() => Err(ended.map_or_else(ServerError::Log, |never| match never {})),
            error = serve(listener, service) => Err(failed(error)),
        }
    })
}

/// Serves all connections until the port fails.
async fn serve(mut listener: Listener, service: Rc<Service>) -> io::Error {
    let mut connections = JoinSet::new();
    loop {
        select! {
            accepted = listener.accept() => match accepted {
                Ok(connection) => connections.spawn(service.clone().serve(connection)),
                Err(error) => return error,
            },
            Some(_) = connections.join_next(), if !connections.is_empty() => {}
        }
    }
}

struct Service {
    state: Rc<RefCell<Ledger>>,
    journal: Journal<Record>,
    bugs: Bugs,
    probe: Probe,
}

impl Service {
    /// Answers the calls on one connection until it is lost.
    async fn serve(self: Rc<Self>, connection: Connection) -> io::Result<Infallible> {
        loop {
            let message = connection.read().await?;
            let call: Call = postcard::from_bytes(&message).map_err(io::Error::other)?;
            if let Some(reply) = self.execute(call).await {
                connection.write(postcard::to_stdvec(&reply).map_err(io::Error::other)?).await?;
            }
        }
    }

    async fn execute(&self, call: Call) -> Option<Reply> {
        let (client, number) = (call.client, call.number);
        let is_read = matches!(call.request, Request::Read { .. });
        let effects = self.state.borrow_mut().execute(call);
        if effects.record.is_some() {
            self.probe.observe(|| Observation::Executed { client, number });
        }
        // A read waits, too: what it has seen must not be lost after the reply.
        let durable = self.journal.force(effects.record.into_iter().collect());
        if is_read || !self.bugs.has(Bug::RepliesBeforeSync) {
            durable.await?;
        }
        effects.reply
    }
}
