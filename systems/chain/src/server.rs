//! The process of a server: carries out what [`protocol::Server`] decides.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::admission;
use stormglass_base::pieces::{self, Long, PIECE, Pieces};
use stormglass_base::requests;
use stormglass_base::retry::Retry;
use stormglass_base::rsm::Reply;
use stormglass_base::shared_state::{Recorded, SharedState, on};
use stormglass_base::storage::journal;
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{reachable, select};

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Ack, Chain, Fetch, Forward, Heartbeat, Query, Received, Stamped, Update, Updates, VersionQuery,
};
use crate::protocol::{self, Answer, HEARTBEAT, LEASE, Record, Written};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    VersionQuery -> Option<u64>;
    Forward -> Result<Received, u64>;
    Ack -> Result<u64, u64>;
    Fetch -> Result<Long<Updates>, u64>;
    Heartbeat -> Chain;
}

/// The pause before a message between servers is sent again.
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
    /// The address of the master.
    pub master: String,
    /// Whether every server answers queries (CRAQ), not only the tail.
    pub is_apportioned: bool,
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
    /// Port 7000, directory `chain`, a compaction after 1 MiB.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            index: 0,
            servers: Vec::new(),
            master: "master:7000".into(),
            is_apportioned: false,
            directory: "chain".into(),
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
        admission::answer(&mut server, &config.directory);
        let state = protocol::Server::new(config.index, config.is_apportioned, config.bugs);
        let state = Rc::new(RefCell::new(state));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        let (index, probe) = (config.index, config.probe.clone());
        let shared = SharedState::new(state, journal, config.work, move |state: &protocol::Server| {
            probe.observe(|| Observation::Server { server: index, state: state.view() });
        });
        let pieces = Pieces::serve(&mut server, config.piece);
        let running = Rc::new(Running { config, shared, pieces, hurry: Notify::new() });
        on(&mut server, &running, Running::update);
        on(&mut server, &running, Running::query);
        on(&mut server, &running, Running::committed_version);
        on(&mut server, &running, Running::receive);
        on(&mut server, &running, Running::receive_ack);
        on(&mut server, &running, Running::updates);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.forward() => match never {},
            never = running.acknowledge() => match never {},
            never = running.report() => match never {},
            never = running.fetch() => match never {},
        }
    })
}

struct Running {
    config: Config,
    shared: SharedState<protocol::Server>,
    pieces: Pieces,
    /// Makes [`Running::report`] send the next heartbeat at once.
    hurry: Notify,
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
        if !self.config.bugs.has(Bug::ForwardsBeforeForce) {
            durable.await?;
        }
        // The log may have failed since, and the next server may run in this process.
        if self.journal.has_ended() {
            return None;
        }
        self.change(|state| state.stored(written));
        Some(())
    }

    async fn update(self: Rc<Self>, update: Update) -> Option<Reply<()>> {
        let id = update.id;
        let written = match self.change(|state| state.update(update)) {
            Ok(written) => written,
            Err(head) => return Some(self.elsewhere(head)),
        };
        self.store(written).await?;
        // A client that has waited longer has sent the update again.
        let is_done = timeout(WAIT, self.until(|state| state.outcome(id, written))).await.ok()?;
        Some(if is_done { Reply::Done(()) } else { Reply::Unknown })
    }

    async fn query(self: Rc<Self>, Query { key }: Query) -> Option<Reply<Option<String>>> {
        let answer = self.state.borrow().query(&key, self.start.elapsed());
        let (found, named) = match answer {
            Answer::Value(found) => (found, None),
            Answer::Elsewhere(server) => return Some(self.elsewhere(server)),
            Answer::Ask(tail) => {
                let epoch = self.state.borrow().chain().epoch;
                let query = VersionQuery { epoch, key: key.clone() };
                let named = rpc::call(self.address(tail)?, &query, Retry::default().reply).await.ok()?;
                if self.journal.has_ended() {
                    return None;
                }
                let found = named.and_then(|version| self.state.borrow().read_at(&key, version));
                let Some(found) = found else { return Some(Reply::Refused) };
                reachable!("chain: a server asked the tail for a version");
                (found, named)
            }
        };
        self.config.probe.observe(|| {
            let (server, found) = (self.config.index, found.clone());
            Observation::Read { server, key, found, named }
        });
        Some(Reply::Done(found.map(|Stamped { value, .. }| value)))
    }

    async fn committed_version(self: Rc<Self>, query: VersionQuery) -> Option<Option<u64>> {
        let version = self.state.borrow().committed_version(&query, self.start.elapsed());
        if let Some(version) = version {
            let (server, key) = (self.config.index, query.key);
            self.config.probe.observe(|| Observation::Named { server, key, version });
        }
        Some(version)
    }

    async fn receive(self: Rc<Self>, forward: Forward) -> Option<Result<Received, u64>> {
        self.compare(forward.epoch);
        let written = match self.change(|state| state.receive(forward)) {
            Ok(written) => written,
            Err(epoch) => return Some(Err(epoch)),
        };
        self.store(written).await?;
        Some(self.state.borrow().received(written))
    }

    async fn receive_ack(self: Rc<Self>, ack: Ack) -> Option<Result<u64, u64>> {
        self.compare(ack.epoch);
        Some(self.change(|state| state.receive_ack(ack)))
    }

    async fn updates(self: Rc<Self>, fetch: Fetch) -> Option<Result<Long<Updates>, u64>> {
        self.compare(fetch.epoch);
        let state = self.state.borrow();
        let epoch = state.chain().epoch;
        Some(if epoch == fetch.epoch { Ok(self.pieces.send(state.updates(fetch.after))) } else { Err(epoch) })
    }

    /// Asks the master for the chain at once if this epoch is later than the server's.
    fn compare(&self, epoch: u64) {
        if epoch > self.state.borrow().chain().epoch {
            self.hurry.notify_one();
        }
    }

    /// Sends a message to another server, once. After a failure it returns `None` after a pause.
    async fn send<T, R: Request<Reply = Result<T, u64>>>(
        &self,
        server: u32,
        message: &R,
        limit: Duration,
    ) -> Option<T> {
        if let Some(address) = self.address(server) {
            match rpc::call(address, message, limit).await {
                Ok(Ok(reply)) => return Some(reply),
                Ok(Err(epoch)) => self.compare(epoch),
                Err(_) => {}
            }
        }
        sleep(PAUSE).await;
        None
    }

    /// Sends updates to the successor, one message at a time.
    async fn forward(&self) -> Infallible {
        loop {
            let (successor, message) = self.until(protocol::Server::forward).await;
            if let Some(received) = self.send(successor, &message, Retry::default().reply).await {
                self.change(|state| state.forwarded(message.epoch, received));
            }
        }
    }

    /// Sends acknowledgements to the predecessor, one at a time.
    async fn acknowledge(&self) -> Infallible {
        loop {
            let (predecessor, ack) = self.until(protocol::Server::acknowledge).await;
            let reply = self.send(predecessor, &ack, Retry::default().reply).await;
            if reply.is_some() || self.config.bugs.has(Bug::AcknowledgesOnce) {
                self.change(|state| state.acknowledged(ack.epoch, ack.committed));
            }
        }
    }

    /// Sends heartbeats to the master.
    async fn report(&self) -> Infallible {
        loop {
            let (heartbeat, sent) = (self.state.borrow().heartbeat(), self.start.elapsed());
            if let Ok(chain) = rpc::call(&self.config.master, &heartbeat, LEASE / 2).await {
                // The master may have received the heartbeat at any time since.
                let from =
                    if self.config.bugs.has(Bug::LeasesFromReply) { self.start.elapsed() } else { sent };
                if chain.epoch == self.state.borrow().chain().epoch {
                    // Only the lease is new, for which no task waits.
                    self.state.borrow_mut().adopt(chain, from + LEASE);
                } else {
                    self.change(|state| state.adopt(chain, from + LEASE));
                }
            }
            select! {
                () = sleep(HEARTBEAT) => {}
                () = self.hurry.notified() => {}
            }
        }
    }

    /// Fetches the updates that the server lacks when it joins.
    async fn fetch(&self) -> Infallible {
        let mut failures = 0;
        loop {
            let (server, fetch) = self.until(protocol::Server::fetch).await;
            // There may be many, and the link may be slow.
            let limit = Retry::default().reply * (1 + failures).min(8);
            if let Some(updates) = self.updates_of(server, &fetch, limit).await {
                reachable!("chain: a server fetched updates");
                let written = self.change(|state| state.fetched(fetch.epoch, updates));
                _ = self.store(written).await;
                self.hurry.notify_one();
                failures = 0;
            } else {
                failures += 1;
                sleep(PAUSE).await;
            }
        }
    }

    async fn updates_of(&self, server: u32, fetch: &Fetch, limit: Duration) -> Option<Updates> {
        let updates = self.send(server, fetch, limit).await?;
        pieces::download(self.address(server)?, updates, self.config.piece, limit).await
    }

    fn address(&self, server: u32) -> Option<&str> {
        self.config.servers.get(server as usize).map(String::as_str)
    }

    fn elsewhere<T>(&self, server: Option<u32>) -> Reply<T> {
        Reply::Elsewhere(server.and_then(|server| self.address(server)).map(str::to_owned))
    }
}
