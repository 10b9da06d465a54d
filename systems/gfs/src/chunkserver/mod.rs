//! The process of a chunkserver, which keeps replicas, and orders the mutations of those chunks for which it has a lease.

mod primary;

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use stormglass_base::pieces::PIECE;
use stormglass_base::requests;
use stormglass_base::retry::Retry;
use stormglass_base::shared_state::{SharedState, on};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::time::{sleep, sleep_until};

use crate::bugs::Bugs;
use crate::locks::Locks;
use crate::message::{
    Apply, ChunkHandle, CopyChunk, CreateReplica, Failure, Found, GrantLease, Heartbeat, Mutate, Orders,
    PushData, RaiseVersion, Read, RevokeLease,
};
use crate::protocol::{Buffer, HEARTBEAT, Leases, Replicas};
use crate::spec::Probe;
use crate::store::{Store, Tasks};

pub use stormglass_base::server_error::ServerError;

requests! {
    PushData -> bool;
    Mutate -> Result<u64, Failure>;
    Apply -> bool;
    Read -> Option<Found>;
    Heartbeat -> Orders;
    CreateReplica -> bool;
    RaiseVersion -> bool;
    GrantLease -> bool;
    RevokeLease -> ();
    CopyChunk -> bool;
}

/// The time between two replicas whose checksums are compared although nothing reads them.
const SCAN: Duration = Duration::from_secs(10);

/// Returns the time limit for data that are pushed to this many chunkservers, one after the other.
pub(super) fn push_limit(length: usize, servers: usize) -> Duration {
    Retry::default().reply * servers as u32 * (1 + (length >> 20) as u32)
}

/// Returns the time limit for secondaries that apply a mutation of this length: half a second, and one for each 4 MiB.
pub(super) fn apply_limit(length: usize) -> Duration {
    Duration::from_millis(500 + (length >> 12) as u64)
}

/// The configuration of a chunkserver.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address at which the master, the clients and the others reach it, "name:port".
    pub name: String,
    /// The address of the master.
    pub master: String,
    /// The directory of the log and the replicas, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// The number of bytes that are kept for mutations that have not come yet.
    pub buffer: usize,
    /// The length of the pieces in which chunks are copied.
    pub piece: usize,
    /// How many bytes of pushed data it receives in a second. Unlimited except in experiments.
    pub receives: Option<u64>,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `gfs`, a compaction after 64 MiB, and a buffer of the same size.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            name: "localhost:7000".into(),
            master: "master:7000".into(),
            directory: "gfs".into(),
            compact_after: 64 << 20,
            buffer: 64 << 20,
            piece: PIECE,
            receives: None,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a chunkserver until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let (place, name) = (Place::new(&config.directory, config.compact_after), config.name.clone());
        let (store, tasks) = Store::open(place, name, config.bugs, config.probe.clone()).await?;
        let running = Rc::new(Running {
            store,
            session: random_u64(),
            leases: RefCell::new(Leases::new(config.bugs)),
            buffer: RefCell::new(Buffer::new(config.buffer)),
            receives_until: Cell::default(),
            turns: Locks::default(),
            config,
        });
        on(&mut server, &running, Running::receive_data);
        on(&mut server, &running, Running::mutate);
        on(&mut server, &running, Running::apply);
        on(&mut server, &running, Running::read);
        on(&mut server, &running, Running::create);
        on(&mut server, &running, Running::raise);
        on(&mut server, &running, Running::take_lease);
        on(&mut server, &running, Running::return_lease);
        on(&mut server, &running, Running::copy);
        let Tasks { writer, mut failures } = tasks;
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            Some(failure) = failures.recv() => Err(ServerError::Log(failure)),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.report_always() => match never {},
            never = running.scan() => match never {},
        }
    })
}

struct Running {
    config: Config,
    store: Store,
    session: u64,
    leases: RefCell<Leases>,
    buffer: RefCell<Buffer>,
    /// When the pushed data so far are received: see [`Config::receives`].
    receives_until: Cell<Duration>,
    /// As the primary, it executes one mutation of a chunk at a time.
    turns: Locks,
}

impl Deref for Running {
    type Target = SharedState<Replicas>;

    fn deref(&self) -> &Self::Target {
        &self.store.shared
    }
}

impl Running {
    /// Keeps data for a mutation, and passes them on at the same time.
    async fn receive_data(self: Rc<Self>, mut push: PushData) -> Option<bool> {
        if let Some(rate) = self.config.receives {
            let time = Duration::from_secs(1) * push.bytes.len() as u32 / rate as u32;
            self.receives_until.set(self.receives_until.get().max(self.start.elapsed()) + time);
            sleep_until(self.start + self.receives_until.get()).await;
        }
        self.buffer.borrow_mut().insert(push.clone());
        if push.next.is_empty() {
            return Some(true);
        }
        let server = push.next.remove(0);
        let limit = push_limit(push.bytes.len() * push.parts as usize, push.next.len() + 1);
        Some(rpc::call(server, &push, limit).await.unwrap_or(false))
    }

    /// Executes a mutation that has its place.
    async fn apply(self: Rc<Self>, apply: Apply) -> Option<bool> {
        let data = apply.mutation.data;
        let bytes = data.and_then(|data| self.buffer.borrow().get(data));
        let is_applied = self.store.apply(&apply, bytes).await;
        data.inspect(|data| self.buffer.borrow_mut().remove(*data));
        is_applied
    }

    async fn read(self: Rc<Self>, read: Read) -> Option<Option<Found>> {
        Some(self.store.read(read.chunk, read.offset, read.length).await)
    }

    async fn create(self: Rc<Self>, create: CreateReplica) -> Option<bool> {
        let CreateReplica { chunk, version, chunk_size } = create;
        self.store.store(chunk, version, chunk_size, false, Bytes::new()).await
    }

    async fn raise(self: Rc<Self>, raise: RaiseVersion) -> Option<bool> {
        self.store.raise(raise.chunk, raise.version).await
    }

    async fn take_lease(self: Rc<Self>, grant: GrantLease) -> Option<bool> {
        let (chunk, version) = (grant.chunk, grant.version);
        self.leases.borrow_mut().grant(grant, self.start.elapsed());
        self.report().await;
        Some(self.secondaries(chunk, version).is_some())
    }

    async fn return_lease(self: Rc<Self>, revoke: RevokeLease) -> Option<()> {
        self.leases.borrow_mut().revoke(revoke);
        Some(())
    }

    /// Copies a chunk from the first chunkserver that has all of it.
    async fn copy(self: Rc<Self>, copy: CopyChunk) -> Option<bool> {
        let CopyChunk { source, chunk, version, chunk_size, servers } = copy;
        if self.state.borrow().lacks(chunk, version) {
            for server in servers {
                if let Some((bytes, is_padded)) = self.fetch(&server, source).await {
                    return self.store.store(chunk, version, chunk_size, is_padded, bytes).await;
                }
            }
        }
        Some(self.state.borrow().get(chunk).is_some_and(|replica| replica.version == version))
    }

    /// Reads a whole chunk at another chunkserver, or at this one.
    async fn fetch(&self, server: &str, chunk: ChunkHandle) -> Option<(Bytes, bool)> {
        let (mut bytes, length) = (Vec::new(), self.config.piece as u64);
        loop {
            let read = Read { chunk, offset: bytes.len() as u64, length };
            let found = if server == self.config.name {
                self.store.read(chunk, read.offset, length).await
            } else {
                rpc::call(server, &read, Retry::default().reply).await.ok()?
            };
            let Found { bytes: piece, is_padded } = found?;
            bytes.extend_from_slice(&piece);
            if (piece.len() as u64) < length {
                return Some((bytes.into(), is_padded));
            }
        }
    }

    /// Sends heartbeats to the master, again and again.
    async fn report_always(&self) -> Infallible {
        loop {
            self.store.wait_for_disk().await;
            self.report().await;
            sleep(HEARTBEAT).await;
        }
    }

    /// Sends a heartbeat to the master, and carries out the orders in its reply.
    async fn report(&self) {
        let (sent, server) = (self.start.elapsed(), self.config.name.clone());
        let (system, chunks) = (self.state.borrow().system(), self.state.borrow().report());
        let leases = self.leases.borrow_mut().used(sent);
        let heartbeat = Heartbeat { server, system, session: self.session, sent, chunks, leases };
        let Ok(orders) = rpc::call(&self.config.master, &heartbeat, HEARTBEAT).await else { return };
        self.leases.borrow_mut().extend(&orders, sent, self.start.elapsed());
        if !self.change(|state| state.join(orders.system)) {
            tracing::warn!("the master at {} has another file system", self.config.master);
        }
        for (chunk, version) in orders.garbage {
            _ = self.store.remove(chunk, version).await;
        }
    }

    /// Compares the replicas with their checksums, one after the other, so that damage is found before the last copy is needed.
    async fn scan(&self) -> Infallible {
        let mut last = 0;
        loop {
            sleep(SCAN).await;
            let chunks = self.state.borrow().report();
            let next = chunks.iter().map(|(chunk, _)| *chunk).find(|chunk| *chunk > last);
            if let Some(next) = next.or(chunks.first().map(|(chunk, _)| *chunk)) {
                last = next;
                _ = self.store.read(next, 0, u64::MAX).await;
            }
        }
    }
}
