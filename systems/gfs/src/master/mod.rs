//! The process of the master: carries out what [`protocol::Master`] decides.

mod leases;
mod replication;

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::shared_state::{Recorded, SharedState, on};
use stormglass_base::storage::{journal, log};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Create, Delete, FindLeaseHolder, FindLocations, Heartbeat, LeaseHolder, Locations, NoLease, Open, Opened,
    Orders, Snapshot,
};
use crate::protocol::{self, LogRecord, Place, Settings, Subject};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Create -> bool;
    Delete -> ();
    Open -> Option<Opened>;
    Snapshot -> Result<bool, NoLease>;
    FindLocations -> Option<Locations>;
    FindLeaseHolder -> Result<LeaseHolder, NoLease>;
}

/// The configuration of the master.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The number of replicas, the size of chunks, and how long leases and deleted files last.
    pub settings: Settings,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is replaced by a checkpoint after this many bytes, or as many as that had if it is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `gfs`, a checkpoint after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            settings: Settings::default(),
            directory: "gfs".into(),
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
        let state = Rc::new(RefCell::new(protocol::Master::new(config.settings, config.bugs)));
        let place = log::Place::new(&config.directory, config.compact_after);
        let (journal, writer) = journal::open(place, &state).await?;
        state.borrow_mut().restart();
        config.probe.observe(|| {
            Observation::MasterStarted(state.borrow().metadata.clone(), config.settings.chunk_size)
        });
        // Handlers of a process whose log has failed may go on for a while. What they change is lost.
        let (probe, seen, log) = (config.probe.clone(), Cell::new(0), journal.clone());
        let shared = SharedState::new(state, journal, Duration::ZERO, move |master: &protocol::Master| {
            if seen.replace(master.metadata.changes()) != master.metadata.changes() && !log.has_ended() {
                probe.observe(|| Observation::Metadata(master.metadata.clone()));
            }
        });
        shared.change(|master| master.metadata.found(random_u64()));
        let master = Rc::new(Running { config, shared });
        on(&mut server, &master, Running::create);
        on(&mut server, &master, Running::delete);
        on(&mut server, &master, Running::open);
        on(&mut server, &master, Running::snapshot);
        on(&mut server, &master, Running::find_locations);
        on(&mut server, &master, Running::find_lease_holder);
        on(&mut server, &master, Running::heartbeat);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = master.replicate() => match never {},
        }
    })
}

struct Running {
    config: Config,
    shared: SharedState<protocol::Master>,
}

impl Deref for Running {
    type Target = SharedState<protocol::Master>;

    fn deref(&self) -> &Self::Target {
        &self.shared
    }
}

impl Recorded for protocol::Master {
    fn take_records(&mut self) -> Vec<LogRecord> {
        self.metadata.take_records()
    }
}

impl Running {
    /// Returns the time since the start of the process.
    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns an answer when everything that it may depend on is on disk. Returns `None` if the process has ended.
    async fn answer<T>(&self, answer: T) -> Option<T> {
        if !self.config.bugs.has(Bug::AnswersBeforeLog) {
            self.journal.force(Vec::new()).await?;
        }
        Some(answer)
    }

    /// Waits until no other operation works on a subject, and reserves it.
    async fn reserve(&self, subject: Subject) {
        self.until(|master| (!master.is_busy(subject)).then_some(())).await;
        self.state.borrow_mut().reserve(subject);
    }

    /// Lets the next operation work on a subject.
    fn release(&self, subject: Subject) {
        self.change(|master| master.release(subject));
    }

    async fn create(self: Rc<Self>, create: Create) -> Option<bool> {
        let Create { id, path, file } = create;
        let is_created =
            self.change(|master| master.metadata.once(id, |files| Some(files.create(&path, file))));
        self.answer(is_created?).await
    }

    async fn delete(self: Rc<Self>, delete: Delete) -> Option<()> {
        self.change(|master| master.metadata.delete(&delete.path, delete.file));
        self.answer(()).await
    }

    async fn open(self: Rc<Self>, open: Open) -> Option<Option<Opened>> {
        let chunk_size = self.config.settings.chunk_size;
        let found = self.state.borrow().metadata.open(&open.path, chunk_size);
        self.answer(found).await
    }

    async fn find_locations(self: Rc<Self>, find: FindLocations) -> Option<Option<Locations>> {
        self.answer(()).await?;
        let place = self.state.borrow().metadata.place(find.file, Some(find.index));
        let Place::Chunk(_, chunk) = place else { return Some(None) };
        let replicas = self.state.borrow().replicas(chunk, self.now());
        self.config.probe.observe(|| Observation::Located { chunk, replicas: replicas.clone() });
        Some(Some(Locations { chunk, replicas }))
    }

    async fn heartbeat(self: Rc<Self>, heartbeat: Heartbeat) -> Option<Orders> {
        let orders = self.change(|master| master.heartbeat(heartbeat, self.now()));
        // A chunk is garbage when the log says so.
        self.answer(orders).await
    }
}
