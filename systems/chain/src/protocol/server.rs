//! A server: keeps committed updates apart from those in process, for which no acknowledgement has come from the tail.

use std::collections::VecDeque;
use std::time::Duration;

use super::Record;
use crate::bugs::{Bug, Bugs};
use crate::message::{
    Ack, Chain, Change, Fetch, Forward, Heartbeat, Received, Store, Update, Updates, Version, WriteId,
};

/// What a server has accepted, and must have on disk before it calls [`Server::stored`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "no other server or client may learn of an update before it is durable"]
pub struct Written {
    /// The number of the last update.
    pub last: u64,
    /// The epoch for which the server has fetched all that it lacked.
    ready_for: Option<u64>,
    /// How often the server had dropped updates.
    drops: u64,
}

/// What an observer sees of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct View {
    /// The committed updates.
    pub store: Store,
    /// The updates in process.
    pub pending: Vec<Version>,
    /// The number of the last durable update.
    pub durable: u64,
}

/// One server, in the chain or outside of it.
#[derive(Debug, Default)]
pub struct Server {
    pub(super) id: u32,
    /// Whether every server answers queries (CRAQ), not only the tail.
    pub(super) is_apportioned: bool,
    pub(super) chain: Chain,
    /// Until when it may answer queries.
    pub(super) lease: Duration,
    /// See [`Heartbeat::is_ready`].
    pub(super) is_ready: bool,
    pub(super) store: Store,
    pub(super) pending: VecDeque<Version>,
    /// The number of the last update on disk.
    pub(super) durable: u64,
    /// How often it has dropped updates.
    drops: u64,
    /// The number of the last update that the successor has; `None` in a new epoch, until it answers.
    received: Option<u64>,
    /// The number of the last update of which the predecessor knows that it is committed.
    acknowledged: u64,
    records: Vec<Record>,
    pub(super) bugs: Bugs,
}

impl Server {
    /// Creates a server without data that knows no chain. `is_apportioned`: every server answers queries (CRAQ), not only
    /// the tail.
    pub fn new(id: u32, is_apportioned: bool, bugs: Bugs) -> Server {
        Server { id, is_apportioned, bugs, ..Server::default() }
    }

    /// Returns the chain as far as the server knows it.
    pub fn chain(&self) -> &Chain {
        &self.chain
    }

    /// Returns what the server tells the master.
    pub fn heartbeat(&self) -> Heartbeat {
        Heartbeat {
            server: self.id,
            epoch: self.chain.epoch,
            is_ready: self.is_ready,
            has_updates: self.last() > 0,
        }
    }

    /// Takes the master's answer to a heartbeat. A member of the chain may answer queries until `lease`.
    pub fn adopt(&mut self, chain: Chain, lease: Duration) {
        if chain.servers.contains(&self.id) {
            self.lease = lease;
        }
        if chain.epoch == self.chain.epoch {
            return;
        }
        self.is_ready = self.remains_ready(&chain);
        self.chain = chain;
        self.received = self.bugs.has(Bug::AssumesReceived).then_some(self.durable);
        self.acknowledged = 0;
        if !self.is_member() {
            self.drop_pending();
        }
        self.commit_at_tail();
    }

    /// Returns whether the server can go on in the next chain without fetching updates.
    fn remains_ready(&self, next: &Chain) -> bool {
        let is_new_tail = next.is_extending && next.tail() == Some(self.id);
        let has_all = !is_new_tail || (self.is_member() && self.is_ready);
        next.servers.contains(&self.id) && (has_all || self.bugs.has(Bug::AnswersTooSoon))
    }

    /// Drops the updates in process, because the chain may go on without them.
    fn drop_pending(&mut self) {
        if !self.bugs.has(Bug::KeepsUpdates) {
            self.pending.clear();
            self.records.push(Record::Left);
        }
        self.durable = self.durable.min(self.last());
        self.drops += 1;
    }

    /// Returns which server to ask for updates, unless this one is ready. One that is not part of the chain waits while
    /// another joins.
    pub fn fetch(&self) -> Option<(u32, Fetch)> {
        let source = match self.chain.predecessor(self.id) {
            None if self.chain.is_extending => return None,
            None => self.chain.tail()?,
            Some(predecessor) => predecessor,
        };
        (!self.is_ready).then(|| (source, Fetch { epoch: self.chain.epoch, after: self.last() }))
    }

    /// Adds the updates that it has fetched from a server in this epoch.
    pub fn fetched(&mut self, epoch: u64, updates: Updates) -> Written {
        if epoch == self.chain.epoch {
            self.append(updates);
        }
        Written { ready_for: Some(epoch), ..self.written() }
    }

    /// Accepts an update as the head, unless it has it already. The error is the head, if it is known.
    pub fn update(&mut self, update: Update) -> Result<Written, Option<u32>> {
        if self.chain.head() != Some(self.id) {
            return Err(self.chain.head());
        }
        let Update { id, key, change } = update;
        let is_copy = |other: WriteId| other.session == id.session && other.number >= id.number;
        let is_pending = self.pending.iter().any(|version| is_copy(version.id));
        if !is_pending && (!self.has_committed(id) || self.bugs.has(Bug::ExecutesResends)) {
            let value = match change {
                Change::Put(value) => value,
                Change::Append(value) => {
                    let before = self.newest(&key).map(|object| object.value);
                    before.unwrap_or_default() + &value
                }
            };
            self.accept(Version { number: self.last() + 1, id, key, value });
        }
        Ok(self.written())
    }

    /// Returns whether an update is committed; `None` while it is in process. `Some(false)`: the server has dropped it, and
    /// does not know what has become of it.
    pub fn outcome(&self, id: WriteId, written: Written) -> Option<bool> {
        let is_done = self.has_committed(id) || self.bugs.has(Bug::AnswersFromHead);
        (is_done || written.drops != self.drops).then_some(is_done)
    }

    /// Returns the next message for the successor.
    pub fn forward(&self) -> Option<(u32, Forward)> {
        let successor = self.chain.successor(self.id)?;
        let epoch = self.chain.epoch;
        match self.received {
            None => {
                let updates = Updates { after: self.durable, ..Updates::default() };
                Some((successor, Forward { epoch, updates }))
            }
            Some(last) if last < self.durable => {
                Some((successor, Forward { epoch, updates: self.updates(last) }))
            }
            Some(_) => None,
        }
    }

    /// Returns the durable updates after this one, for another server.
    pub fn updates(&self, after: u64) -> Updates {
        let mut copy = (after < self.store.committed).then(|| self.store.since(after));
        if self.bugs.has(Bug::ForgetsClients) {
            copy.iter_mut().for_each(|copy| copy.clients.clear());
        }
        let is_next = |version: &&Version| version.number > after && version.number <= self.durable;
        Updates { after, copy, versions: self.pending.iter().filter(is_next).cloned().collect() }
    }

    /// Notes what the successor has, by its reply to a message of this epoch.
    pub fn forwarded(&mut self, epoch: u64, received: Received) {
        if epoch == self.chain.epoch {
            self.received = Some(received.last);
            let is_early = self.bugs.has(Bug::CommitsWhenForwarded);
            self.commit(if is_early { received.last } else { received.committed });
        }
    }

    /// Accepts updates from the predecessor. The error is the epoch, if it differs.
    pub fn receive(&mut self, forward: Forward) -> Result<Written, u64> {
        if forward.epoch != self.chain.epoch && !self.bugs.has(Bug::IgnoresEpochs) {
            return Err(self.chain.epoch);
        }
        self.append(forward.updates);
        Ok(self.written())
    }

    /// Returns the reply to a message with updates, which are on disk. The error is the epoch, if it has dropped them.
    pub fn received(&self, written: Written) -> Result<Received, u64> {
        let received = Received { last: written.last, committed: self.store.committed.min(written.last) };
        if written.drops == self.drops { Ok(received) } else { Err(self.chain.epoch) }
    }

    /// Notes that what was accepted is on disk. The tail commits it.
    pub fn stored(&mut self, written: Written) {
        // The updates may have been dropped meanwhile, and others may have their numbers.
        if written.drops == self.drops {
            self.durable = self.durable.max(written.last);
            // In a later chain it may lack updates again.
            self.is_ready |= written.ready_for == Some(self.chain.epoch);
            self.commit_at_tail();
        }
    }

    /// Returns the next message for the predecessor.
    pub fn acknowledge(&self) -> Option<(u32, Ack)> {
        let predecessor = self.chain.predecessor(self.id)?;
        let ack = Ack { epoch: self.chain.epoch, committed: self.store.committed };
        (ack.committed > self.acknowledged).then_some((predecessor, ack))
    }

    /// Notes that the predecessor has an acknowledgement of this epoch.
    pub fn acknowledged(&mut self, epoch: u64, committed: u64) {
        if epoch == self.chain.epoch {
            self.acknowledged = committed;
        }
    }

    /// Commits the updates that the successor acknowledges. The error is the epoch, if it differs.
    pub fn receive_ack(&mut self, ack: Ack) -> Result<u64, u64> {
        if ack.epoch != self.chain.epoch {
            return Err(self.chain.epoch);
        }
        self.commit(ack.committed);
        if self.bugs.has(Bug::ClearsAll) {
            self.pending.clear();
        }
        Ok(ack.committed)
    }

    /// Returns the records that must be appended to the log, once.
    pub fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    /// Returns what an observer sees.
    pub fn view(&self) -> View {
        let pending = self.pending.iter().cloned().collect();
        View { store: self.store.clone(), pending, durable: self.durable }
    }

    pub(super) fn is_member(&self) -> bool {
        self.chain.servers.contains(&self.id)
    }

    fn has_committed(&self, id: WriteId) -> bool {
        self.store.clients.get(&id.session).is_some_and(|last| last.value >= id.number)
    }

    /// Returns the number of the last update that this server has.
    pub(super) fn last(&self) -> u64 {
        self.pending.back().map_or(self.store.committed, |version| version.number)
    }

    fn written(&self) -> Written {
        Written { last: self.last(), ready_for: None, drops: self.drops }
    }

    fn accept(&mut self, version: Version) {
        self.records.push(Record::Accepted(version.clone()));
        self.pending.push_back(version);
    }

    /// Adds updates that follow those it has.
    fn append(&mut self, updates: Updates) {
        if updates.after > self.last() && !self.bugs.has(Bug::AssumesReceived) {
            return;
        }
        if let Some(copy) = updates.copy.filter(|copy| copy.committed > self.last()) {
            self.records.push(Record::Copied(copy.clone()));
            self.install(copy);
        }
        for version in updates.versions {
            if version.number > self.last() {
                self.accept(version);
            }
        }
    }

    /// Adds the effect of committed updates. This server has none in process, or it would have these.
    pub(super) fn install(&mut self, copy: Store) {
        self.store.merge(copy);
    }

    /// Commits all updates if this server is the tail: then all servers of the chain have them.
    fn commit_at_tail(&mut self) {
        if self.chain.tail() == Some(self.id) && self.is_ready {
            self.commit(self.durable);
        }
    }

    fn commit(&mut self, through: u64) {
        let before = self.store.committed;
        self.execute(through);
        if self.store.committed > before {
            self.records.push(Record::Committed(self.store.committed));
        }
    }

    /// Executes the updates in process up to this one.
    pub(super) fn execute(&mut self, through: u64) {
        while self.pending.front().is_some_and(|version| version.number <= through) {
            self.pending.pop_front().into_iter().for_each(|version| self.store.apply(version));
        }
    }
}
