//! The process of the master: carries out what [`protocol::Master`] decides.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::admission;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::select;
use stormglass_sim::time::{Instant, sleep};

use crate::bugs::{Bug, Bugs};
use crate::message::{Chain, Heartbeat};
use crate::protocol::{self, HEARTBEAT};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

/// The configuration of the master.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The number of servers. The first chain has all of them.
    pub servers: u32,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, three servers, directory `chain`, a compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            servers: 3,
            directory: "chain".into(),
            compact_after: 1 << 20,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs the master until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        admission::answer(&mut server, &config.directory);
        let state = Rc::new(RefCell::new(protocol::Master::new(config.servers, config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        config.probe.observe(|| Observation::MasterStarted(state.borrow().chain().clone()));
        let master =
            Rc::new(Running { config, state, journal, announced: Cell::new(0), start: Instant::now() });
        let running = master.clone();
        server.on_maybe(move |_, heartbeat: Heartbeat| {
            let running = running.clone();
            async move { running.change(|master, now| master.heartbeat(heartbeat, now)).await }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = master.suspect() => match never {},
        }
    })
}

struct Running {
    config: Config,
    state: Rc<RefCell<protocol::Master>>,
    journal: Journal<Chain>,
    /// The last epoch that is certainly on disk.
    announced: Cell<u64>,
    start: Instant,
}

impl Running {
    /// Looks for silent servers, again and again.
    async fn suspect(&self) -> Infallible {
        loop {
            sleep(HEARTBEAT).await;
            // `None` when the log has failed, with which the master ends.
            _ = self.change(protocol::Master::suspect).await;
        }
    }

    /// Calls `act`, which returns whether it has changed the chain, and then returns the chain when it is durable; `None` if
    /// the master has ended.
    async fn change(&self, act: impl FnOnce(&mut protocol::Master, Duration) -> bool) -> Option<Chain> {
        let has_changed = act(&mut self.state.borrow_mut(), self.start.elapsed());
        let chain = self.state.borrow().chain().clone();
        if chain.epoch > self.announced.get() {
            let durable = self.journal.force(has_changed.then(|| chain.clone()).into_iter().collect());
            if !self.config.bugs.has(Bug::AnnouncesBeforeForce) {
                durable.await?;
            }
            self.announced.set(chain.epoch.max(self.announced.get()));
            self.config.probe.observe(|| Observation::Chain(chain.clone()));
        }
        Some(chain)
    }
}
