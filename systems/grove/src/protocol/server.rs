//! A server: begins an epoch with a state, works in it as the primary or a backup, until a reconfigurer seals it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Record;
use super::replication::Backup;
use crate::bugs::{Bug, Bugs};
use crate::message::{Config, Stamped, State, Status, Store, Version};

/// What a server has accepted, and must have on disk before it calls [`Server::stored`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "no other server or client may learn of an update before it is durable"]
pub struct Written {
    pub(super) epoch: u64,
    /// The number of the last update.
    pub last: u64,
}

/// What a server has read for a client, which may learn it when the version is committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// The epoch of the server.
    pub epoch: u64,
    /// The value.
    pub found: Option<Stamped<String>>,
}

/// What an observer sees of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct View {
    /// What it does.
    pub status: Status,
    /// The updates that are committed, as far as it knows.
    pub store: Store,
    /// Its other updates.
    pub pending: Vec<Version>,
    /// The number of the last update of this epoch that is on disk.
    pub durable: u64,
}

/// One server.
#[derive(Debug, Default)]
pub struct Server {
    pub(super) id: u32,
    /// The servers of its epoch.
    pub(super) config: Config,
    /// Whether a reconfigurer has ended its work in this epoch.
    pub(super) is_sealed: bool,
    pub(super) is_primary: bool,
    /// Whether it can become the primary: the epoch has begun here since the last start.
    pub(super) can_become_primary: bool,
    /// What the primary knows of the others.
    pub(super) backups: BTreeMap<u32, Backup>,
    /// Until when it may answer queries.
    lease: Duration,
    pub(super) store: Store,
    pub(super) pending: VecDeque<Version>,
    pub(super) durable: u64,
    pub(super) records: Vec<Record>,
    pub(super) bugs: Bugs,
}

impl Server {
    /// Creates a server without data, in epoch 0, which has no servers.
    pub fn new(id: u32, bugs: Bugs) -> Server {
        Server { id, bugs, ..Server::default() }
    }

    /// Returns what the server does.
    pub fn status(&self) -> Status {
        Status { epoch: self.config.epoch, is_primary: self.is_primary, is_sealed: self.is_sealed }
    }

    /// Ends the work in this epoch, and returns the state. The error is the epoch, if it is 0 or not earlier than the
    /// given one.
    pub fn get_state(&mut self, epoch: u64) -> Result<State, u64> {
        // A member of a configuration that is in epoch 0 has lost its disk.
        if self.config.epoch == 0 || epoch <= self.config.epoch {
            return Err(self.config.epoch);
        }
        if !self.bugs.has(Bug::DoesNotSeal) {
            self.seal();
        }
        Ok(self.state())
    }

    fn seal(&mut self) {
        if !self.is_sealed && !self.bugs.has(Bug::SealsInMemory) {
            self.records.push(Record::Sealed);
        }
        self.is_sealed = true;
    }

    fn state(&self) -> State {
        let mut store = self.store.clone();
        if self.bugs.has(Bug::ForgetsClients) {
            store.clients.clear();
        }
        State { store, versions: self.pending.iter().cloned().collect() }
    }

    /// Begins an epoch. The error is the epoch of the server, if it is later.
    pub fn set_state(&mut self, config: Config, state: State) -> Result<Written, u64> {
        if config.epoch < self.config.epoch && !self.bugs.has(Bug::GoesBack) {
            return Err(self.config.epoch);
        }
        // A copy of the message must not undo the updates since.
        if config.epoch != self.config.epoch {
            self.records.push(Record::Began(config.clone(), state.clone()));
            self.begin(config, state);
            self.can_become_primary = true;
        }
        Ok(self.written())
    }

    pub(super) fn begin(&mut self, config: Config, State { store, versions }: State) {
        let (id, bugs, records) = (self.id, self.bugs, std::mem::take(&mut self.records));
        let (pending, lease) = (versions.into(), self.lease);
        *self = Server { id, config, store, pending, lease, records, bugs, ..Server::default() };
    }

    /// Extends the lease. It stays when the next epoch begins here, so that queries are answered meanwhile.
    pub fn extend_lease(&mut self, until: Duration) {
        self.lease = until;
    }

    /// Reads an object, if the server has a lease. The client may learn the value only when [`Server::is_readable`].
    pub fn read(&self, key: &str, now: Duration) -> Option<Reading> {
        (now < self.lease).then(|| Reading { epoch: self.config.epoch, found: self.newest(key) })
    }

    /// Returns whether all servers have what was read; `None` while that is open, and `Some(false)` if the epoch has ended.
    pub fn is_readable(&self, reading: &Reading) -> Option<bool> {
        if reading.epoch != self.config.epoch {
            return Some(false);
        }
        let version = reading.found.as_ref().map_or(0, |found| found.version);
        (version <= self.store.committed || self.bugs.has(Bug::ReadsUncommitted)).then_some(true)
    }

    /// Returns the records that must be appended to the log, once.
    pub fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    /// Returns what an observer sees.
    pub fn view(&self) -> View {
        let pending = self.pending.iter().cloned().collect();
        View { status: self.status(), store: self.store.clone(), pending, durable: self.durable }
    }

    pub(super) fn newest(&self, key: &str) -> Option<Stamped<String>> {
        let pending = self.pending.iter().rev().find(|version| version.key == key);
        let stamped = |found: &Version| Stamped { version: found.number, value: found.value.clone() };
        pending.map(stamped).or_else(|| self.store.objects.get(key).cloned())
    }

    /// Returns the number of the last update that this server has.
    pub(super) fn last(&self) -> u64 {
        self.pending.back().map_or(self.store.committed, |version| version.number)
    }

    pub(super) fn written(&self) -> Written {
        Written { epoch: self.config.epoch, last: self.last() }
    }

    pub(super) fn accept(&mut self, version: Version) {
        self.records.push(Record::Accepted(version.clone()));
        self.pending.push_back(version);
    }
}
