//! The master: which chunkservers have current replicas, and which of them hold leases. It forgets both in a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_base::storage::journal::Logged;

use super::{LogRecord, Metadata, SILENCE, lease_limit};
use crate::bugs::{Bug, Bugs, unlisted};
use crate::message::{ChunkHandle, Heartbeat, LeaseHolder, Orders, UsedLease};

/// For how long a chunkserver gets no new replicas after it has not carried out an order.
const PAUSE: Duration = Duration::from_secs(5);

/// What an operator chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The number of replicas that each chunk should have.
    pub replicas: usize,
    /// The size of a chunk in bytes.
    pub chunk_size: u64,
    /// For how long a lease lasts that is not extended.
    pub lease: Duration,
    /// For how long a deleted file is kept. The time begins again when the master restarts.
    pub hidden: Duration,
}

impl Default for Settings {
    /// Those of the paper: three replicas, 64 MiB, a minute, and three days.
    fn default() -> Self {
        let (lease, hidden) = (Duration::from_secs(60), Duration::from_secs(3 * 24 * 60 * 60));
        Settings { replicas: 3, chunk_size: 64 << 20, lease, hidden }
    }
}

/// What one operation of the master works on, so that no other one does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The end of a file.
    File(u64),
    /// A chunk, which gets a lease, or is copied or created.
    Chunk(ChunkHandle),
}

/// A lease as the master knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// The version of the chunk.
    pub version: u64,
    /// The chunkservers, of which the first is the primary. Empty: a former process of the master may have granted a lease, and
    /// this one does not know to whom.
    pub replicas: Vec<String>,
    /// When the lease has certainly ended, by the master's clock.
    pub until: Duration,
    /// Whether it may be extended.
    pub is_extensible: bool,
}

impl Lease {
    /// Returns whether the primary is known, and was not asked to return it.
    pub fn is_returnable(&self) -> bool {
        self.is_extensible && !self.replicas.is_empty()
    }
}

/// A chunkserver as its heartbeats describe it.
#[derive(Debug, Clone, Default)]
pub(super) struct ChunkServer {
    pub(super) heard: Duration,
    session: u64,
    /// When the last heartbeat was sent, by the clock of the chunkserver.
    sent: Duration,
    /// Its replicas with their versions.
    pub(super) chunks: BTreeMap<ChunkHandle, u64>,
    /// From when on it may get new replicas.
    pub(super) usable_from: Duration,
}

/// The master.
#[derive(Debug, Default)]
pub struct Master {
    /// What it has on disk.
    pub metadata: Metadata,
    pub(super) settings: Settings,
    pub(super) servers: BTreeMap<String, ChunkServer>,
    pub(super) leases: BTreeMap<ChunkHandle, Lease>,
    busy: BTreeSet<Subject>,
    /// The number of chunks that are copied at the moment.
    pub(super) copies: usize,
    /// When this process has first seen that a file is hidden.
    hidden: BTreeMap<u64, Duration>,
    pub(super) bugs: Bugs,
}

impl Master {
    /// Creates a master without files.
    pub fn new(settings: Settings, bugs: Bugs) -> Master {
        Master { settings, bugs, ..Master::default() }
    }

    /// Begins to work after the log was read. A former process may have granted leases, which this one must wait for.
    pub fn restart(&mut self) {
        self.metadata.restart();
        let until = lease_limit(self.settings.lease);
        for (chunk, state) in self.metadata.chunks() {
            let (version, replicas) = (state.version, Vec::new());
            self.leases.insert(*chunk, Lease { version, replicas, until, is_extensible: true });
        }
    }

    /// Reserves a subject for one operation, unless another one has it.
    pub fn reserve(&mut self, subject: Subject) -> bool {
        self.busy.insert(subject)
    }

    /// Ends the operation on a subject.
    pub fn release(&mut self, subject: Subject) {
        self.busy.remove(&subject);
    }

    /// Returns whether an operation has the subject.
    pub fn is_busy(&self, subject: Subject) -> bool {
        self.busy.contains(&subject)
    }

    /// Returns the chunkservers that were heard of lately, and have a current replica.
    pub fn replicas(&self, chunk: ChunkHandle, now: Duration) -> Vec<String> {
        let Some(version) = self.metadata.chunk(chunk).map(|chunk| chunk.version) else { return Vec::new() };
        let is_current = |server: &ChunkServer| {
            server.chunks.get(&chunk).is_some_and(|own| *own >= version || self.bugs.has(Bug::ReturnsStale))
        };
        let current =
            self.servers.iter().filter(|(_, server)| is_current(server)).map(|(address, _)| address);
        current.filter(|address| self.is_alive(address, now)).cloned().collect()
    }

    /// Returns whether a chunkserver was heard of lately.
    pub fn is_alive(&self, server: &str, now: Duration) -> bool {
        self.servers.get(server).is_some_and(|server| now.saturating_sub(server.heard) <= SILENCE)
    }

    /// Returns the lease of a chunk that may still be valid.
    pub fn lease(&self, chunk: ChunkHandle, now: Duration) -> Option<&Lease> {
        self.leases.get(&chunk).filter(|lease| now < lease.until)
    }

    /// Notes that the primary has returned its lease, or will get no extension.
    pub fn end_lease(&mut self, chunk: ChunkHandle, version: u64, is_returned: bool) {
        if let Some(lease) = self.leases.get_mut(&chunk).filter(|lease| lease.version == version) {
            lease.is_extensible = false;
            if is_returned {
                lease.until = Duration::ZERO;
            }
        }
    }

    /// Notes a new lease for the first of these chunkservers, which all have this version on disk.
    pub fn grant(&mut self, chunk: ChunkHandle, version: u64, replicas: Vec<String>, now: Duration) {
        let until = now + lease_limit(self.settings.lease);
        self.leases.insert(chunk, Lease { version, replicas, until, is_extensible: true });
    }

    /// Returns what a client needs for a mutation, if a known chunkserver has the lease.
    pub fn holder(&self, index: u64, chunk: ChunkHandle, now: Duration) -> Option<LeaseHolder> {
        let Lease { version, replicas, .. } =
            self.lease(chunk, now).filter(|lease| lease.is_returnable())?.clone();
        Some(LeaseHolder { index, chunk, version, replicas })
    }

    /// Notes that a chunkserver has a replica with this version on disk, or `None` if it has not carried out an order. It then
    /// gets no new replicas for a while.
    pub fn ordered(&mut self, server: &str, chunk: ChunkHandle, version: Option<u64>, now: Duration) {
        let Some(server) = self.servers.get_mut(server) else { return };
        if let Some(version) = version {
            let known = server.chunks.entry(chunk).or_default();
            *known = version.max(*known);
        } else {
            server.usable_from = now + PAUSE;
        }
    }

    /// Takes a heartbeat: extends leases, and finds garbage. Its orders may be sent when the log is durable.
    pub fn heartbeat(&mut self, heartbeat: Heartbeat, now: Duration) -> Orders {
        let Heartbeat { server, system, session, sent, chunks, leases } = heartbeat;
        let orders =
            Orders { system: self.metadata.system(), lease: self.settings.lease, ..Orders::default() };
        if system != 0 && system != orders.system {
            return orders;
        }
        let known = self.servers.entry(server.clone()).or_default();
        if known.session != session {
            // It may have lost its disk.
            *known = ChunkServer { session, ..ChunkServer::default() };
        }
        known.heard = now;
        // One that was overtaken may have replicas that were removed since.
        let chunks = if sent < known.sent { Vec::new() } else { chunks };
        known.sent = sent.max(known.sent);
        let unlisted = unlisted(self.bugs, &known.chunks, &chunks);
        for &(chunk, version) in &chunks {
            let known = known.chunks.entry(chunk).or_default();
            // The replica may have got a later version meanwhile. A damaged one has version 0.
            *known = if version == 0 { 0 } else { version.max(*known) };
        }
        let extended = leases.into_iter().filter_map(|lease| self.extend(&server, lease, now)).collect();
        let is_garbage = |(chunk, _): &(ChunkHandle, u64)| self.is_garbage(&server, *chunk, now);
        let garbage: Vec<_> = chunks.into_iter().filter(is_garbage).chain(unlisted).collect();
        if let Some(known) = self.servers.get_mut(&server) {
            garbage.iter().for_each(|(chunk, _)| _ = known.chunks.remove(chunk));
        }
        Orders { extended, garbage, ..orders }
    }

    /// Extends a lease, unless the master has ended it. A restarted master learns in this way whom it can ask to return one.
    fn extend(&mut self, server: &str, used: UsedLease, now: Duration) -> Option<(ChunkHandle, u64)> {
        let UsedLease { chunk, version, secondaries } = used;
        let until = now + lease_limit(self.settings.lease);
        let lease =
            self.leases.get_mut(&chunk).filter(|lease| now < lease.until && lease.version == version)?;
        if lease.replicas.is_empty() {
            // The former process may have ended it, and added a replica with this version that would miss its mutations.
            lease.replicas = [server.to_owned()].into_iter().chain(secondaries).collect();
            lease.is_extensible = false;
        }
        if !lease.is_extensible || lease.replicas[0] != server {
            return None;
        }
        lease.until = until;
        Some((chunk, version))
    }

    /// Returns whether a replica is not needed: no file has the chunk, or the replica is stale and there is a current one.
    fn is_garbage(&self, server: &str, chunk: ChunkHandle, now: Duration) -> bool {
        if self.is_busy(Subject::Chunk(chunk)) {
            return false;
        }
        let Some(state) = self.metadata.chunk(chunk) else { return true };
        let version = self.servers.get(server).and_then(|server| server.chunks.get(&chunk));
        let is_stale = version.is_some_and(|version| *version < state.version);
        is_stale && !self.replicas(chunk, now).is_empty()
    }

    /// Removes the files that were deleted long ago, and forgets the leases that are over.
    pub fn clean_up(&mut self, now: Duration) {
        self.leases.retain(|_, lease| now < lease.until);
        for file in self.metadata.hidden().collect::<Vec<_>>() {
            let since = *self.hidden.entry(file).or_insert(now);
            if now - since >= self.settings.hidden {
                self.metadata.remove(file);
                self.hidden.remove(&file);
            }
        }
    }
}

impl Logged for Master {
    type Record = LogRecord;

    fn replay(&mut self, record: LogRecord) {
        self.metadata.replay(record);
    }

    fn snapshot(&self) -> Vec<LogRecord> {
        self.metadata.checkpoint()
    }
}
