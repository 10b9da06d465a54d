//! The process of a server: carries out what [`protocol::Server`] decides.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::pieces::{Long, PIECE, Pieces};
use stormglass_base::requests;
use stormglass_base::retry::Retry;
use stormglass_base::rsm::{CallOutcome, Client, Reply};
use stormglass_base::shared_state::{Recorded, SharedState, on};
use stormglass_base::storage::journal;
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::select;
use stormglass_sim::time::{sleep, timeout};

use crate::bugs::{Bug, Bugs};
use crate::message::{
    ApplyAsBackup, BecomePrimary, GetLease, GetState, GetStatus, Query, SetState, State, Status, Update,
};
use crate::protocol::{self, LEASE, Record, Written};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    ApplyAsBackup -> Result<u64, u64>;
    GetState -> Result<Long<State>, u64>;
    SetState -> Result<(), u64>;
    BecomePrimary -> Result<(), u64>;
    GetStatus -> Status;
}

/// The time between two requests for a lease.
pub const LEASE_INTERVAL: Duration = Duration::from_millis(200);

/// The time between two messages of the primary to a backup that seems to lack nothing.
pub const HEARTBEAT: Duration = Duration::from_millis(500);

/// The pause before an update is sent to a backup again.
const PAUSE: Duration = Duration::from_millis(50);

/// The time after which a server no longer waits for an update to be committed.
const WAIT: Duration = Duration::from_secs(2);

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the servers.
    pub index: u32,
    /// The addresses of all servers, in the same order at each.
    pub servers: Vec<String>,
    /// The addresses of the configuration service.
    pub config_service: Vec<String>,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// The time for which a request occupies the server, which handles one at a time. Zero except in experiments.
    pub work: Duration,
    /// The length of the pieces in which a long state is sent.
    pub piece: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, a configuration service at `config1:7000`, directory `grove`, a compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            servers: Vec::new(),
            config_service: vec!["config1:7000".into()],
            directory: "grove".into(),
            compact_after: 1 << 20,
            work: Duration::ZERO,
            piece: PIECE,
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
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let state = Rc::new(RefCell::new(protocol::Server::new(config.index, config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        let (index, probe) = (config.index, config.probe.clone());
        let shared = SharedState::new(state, journal, config.work, move |state: &protocol::Server| {
            probe.observe(|| Observation::Server { server: index, state: state.view() });
        });
        let pieces = Pieces::serve(&mut server, config.piece);
        let running = Rc::new(Running { config, shared, pieces });
        on(&mut server, &running, Running::update);
        on(&mut server, &running, Running::query);
        on(&mut server, &running, Running::apply_as_backup);
        on(&mut server, &running, Running::get_state);
        on(&mut server, &running, Running::set_state);
        on(&mut server, &running, Running::become_primary);
        on(&mut server, &running, Running::status);
        let backups =
            join_all((0..running.config.servers.len() as u32).map(|backup| running.replicate(backup)));
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.extend_lease() => match never {},
            _ = backups => Err(ServerError::port(&address, Ok(()))),
        }
    })
}

struct Running {
    config: Config,
    shared: SharedState<protocol::Server>,
    pieces: Pieces,
}

impl Deref for Running {
    type Target = SharedState<protocol::Server>;

    fn deref(&self) -> &Self::Target {
        &self.shared
    }
}

impl Recorded for protocol::Server {
    fn take_records(&mut self) -> Vec<Record> {
        self.take_records()
    }
}

impl Running {
    /// Waits until what was accepted is durable. Returns `None` if the server has ended.
    async fn store(&self, written: Written) -> Option<()> {
        let durable = self.journal.force(Vec::new());
        if !self.config.bugs.has(Bug::AnswersBeforeForce) {
            durable.await?;
        }
        self.change(|state| state.stored(written));
        Some(())
    }

    async fn update(self: Rc<Self>, update: Update) -> Option<Reply<()>> {
        let id = update.id;
        let written = match self.change(|state| state.update(update)) {
            Ok(written) => written,
            Err(primary) => {
                let address = primary.and_then(|primary| self.config.servers.get(primary as usize));
                return Some(Reply::Elsewhere(address.cloned()));
            }
        };
        self.store(written).await?;
        // A client that has waited longer has sent the update again.
        let is_done = timeout(WAIT, self.until(|state| state.outcome(id, written))).await.ok()?;
        Some(if is_done { Reply::Done(()) } else { Reply::Unknown })
    }

    async fn query(self: Rc<Self>, Query { key }: Query) -> Option<Reply<Option<String>>> {
        let reading = self.state.borrow().read(&key, self.start.elapsed());
        let Some(reading) = reading else { return Some(Reply::Elsewhere(None)) };
        let seen = || (self.config.index, key.clone(), reading.clone());
        self.config.probe.observe(|| {
            let (server, key, reading) = seen();
            Observation::Reading { server, key, reading }
        });
        let is_readable = timeout(WAIT, self.until(|state| state.is_readable(&reading))).await.ok()?;
        if !is_readable {
            return Some(Reply::Refused);
        }
        self.config.probe.observe(|| {
            let (server, key, reading) = seen();
            Observation::Read { server, key, reading }
        });
        Some(Reply::Done(reading.found.map(|found| found.value)))
    }

    async fn apply_as_backup(self: Rc<Self>, message: ApplyAsBackup) -> Option<Result<u64, u64>> {
        match self.change(|state| state.apply_as_backup(message)) {
            Ok(written) => self.store(written).await.map(|()| Ok(written.last)),
            Err(epoch) => Some(Err(epoch)),
        }
    }

    /// Seals the server, and returns its state when that is durable.
    async fn get_state(self: Rc<Self>, GetState { epoch }: GetState) -> Option<Result<Long<State>, u64>> {
        let sealed = self.state.borrow().status().epoch;
        let state = self.change(|state| state.get_state(epoch));
        self.journal.force(Vec::new()).await?;
        if let Ok(state) = &state {
            let last = state.versions.last().map_or(state.store.committed, |version| version.number);
            let server = self.config.index;
            self.config.probe.observe(|| Observation::Sealed { server, epoch: sealed, next: epoch, last });
        }
        Some(state.map(|state| self.pieces.send(state)))
    }

    async fn set_state(self: Rc<Self>, SetState { config, state }: SetState) -> Option<Result<(), u64>> {
        let (epoch, received) = (config.epoch, self.pieces.receive(state)?);
        let written = match self.change(|state| state.set_state(config, received)) {
            Ok(written) => written,
            Err(epoch) => return Some(Err(epoch)),
        };
        self.store(written).await?;
        self.config.probe.observe(|| Observation::Begun { server: self.config.index, epoch });
        Some(Ok(()))
    }

    async fn become_primary(
        self: Rc<Self>,
        BecomePrimary { epoch }: BecomePrimary,
    ) -> Option<Result<(), u64>> {
        Some(self.change(|state| state.become_primary(epoch)))
    }

    async fn status(self: Rc<Self>, _: GetStatus) -> Option<Status> {
        // A server whose disk does not answer is replaced.
        self.journal.force(Vec::new()).await?;
        Some(self.state.borrow().status())
    }

    /// Sends updates to one backup, one message at a time, while this server is the primary.
    async fn replicate(&self, backup: u32) -> Infallible {
        loop {
            let next = timeout(HEARTBEAT, self.until(|state| state.next_for(backup))).await.ok();
            let next = next.or_else(|| self.state.borrow().message_for(backup));
            let (Some(message), Some(address)) = (next, self.config.servers.get(backup as usize)) else {
                continue;
            };
            match rpc::call(address.as_str(), &message, Retry::default().reply).await {
                Ok(Ok(last)) => {
                    let (epoch, committed) = (message.epoch, message.committed);
                    self.change(|state| state.applied(epoch, backup, last, committed));
                }
                Ok(Err(_)) => self.change(|state| state.replaced(message.epoch)),
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Asks for leases, several times in the length of one.
    async fn extend_lease(&self) -> Infallible {
        let mut service = Client::new(self.config.config_service.clone());
        loop {
            let (epoch, sent) = (self.state.borrow().status().epoch, self.start.elapsed());
            let lease = GetLease { server: self.config.index, epoch };
            if epoch > 0 && service.call(&lease, LEASE / 2).await == CallOutcome::Done(true) {
                // The service may have granted it at any time since.
                let from =
                    if self.config.bugs.has(Bug::LeasesFromReply) { self.start.elapsed() } else { sent };
                self.state.borrow_mut().extend_lease(from + LEASE);
            }
            sleep(LEASE_INTERVAL).await;
        }
    }
}
