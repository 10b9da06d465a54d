//! A branch of the bank: its money, its clocks, its notice board, and its part in snapshots.

use std::collections::{BTreeMap, BTreeSet};

use super::{HybridClock, HybridTime, Notices, Recorder, VectorClock};
use crate::bugs::{Bug, Bugs};
use crate::message::{Message, Part, Post, Send, Snapshot, SnapshotId, Transfer, Write, WriteId};

/// What a branch knows about itself and the others.
#[derive(Debug, Clone, Copy)]
pub struct Config {
    /// The index of this branch.
    pub branch: u32,
    /// The number of branches.
    pub branches: u32,
    /// The money with which each branch begins.
    pub opening: u64,
    /// Planted bugs.
    pub bugs: Bugs,
}

/// Something that an observer may want to see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The branch has sent money.
    Sent {
        /// The receiver.
        to: u32,
        /// The transfer.
        transfer: Transfer,
    },
    /// The branch has received money. The clocks are those of the branch afterwards.
    Received {
        /// The sender.
        from: u32,
        /// The number of the transfer.
        number: u64,
        /// The branch's vector clock.
        vector: VectorClock,
        /// The branch's hybrid clock.
        time: HybridTime,
    },
    /// The branch has recorded its state.
    Recorded(SnapshotId),
    /// A snapshot that this branch has begun is complete.
    Completed(SnapshotId, Snapshot),
    /// The branch shows a post.
    Shown(Post),
}

/// The state of a branch.
#[derive(Debug)]
pub struct Branch {
    config: Config,
    balance: u64,
    /// The number of transfers that this branch has sent.
    transfers: u64,
    vector: VectorClock,
    clock: HybridClock,
    notices: Notices,
    recorder: Recorder,
    /// The number of snapshots that this branch has begun.
    begun: u64,
    /// The last snapshot that each client has begun here, with the parts that have arrived.
    snapshots: BTreeMap<u64, (SnapshotId, Snapshot)>,
    /// The last request of each client, with its result.
    last: BTreeMap<u64, (u64, Outcome)>,
    messages: Vec<(u32, Message)>,
    events: Vec<Event>,
}

/// The result of a client's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// Whether it was executed.
    Done(bool),
    /// The snapshot that it has begun.
    Begun(SnapshotId),
}

impl Branch {
    /// Creates the state of a branch.
    pub fn new(config: Config) -> Branch {
        let Config { branches, opening, bugs, .. } = config;
        Branch {
            config,
            balance: opening,
            transfers: 0,
            vector: VectorClock::new(branches),
            clock: HybridClock::new(bugs),
            notices: Notices::new(branches, bugs),
            recorder: Recorder::new(bugs),
            begun: 0,
            snapshots: BTreeMap::new(),
            last: BTreeMap::new(),
            messages: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Returns the money at this branch.
    pub fn balance(&self) -> u64 {
        self.balance
    }

    /// Returns the posts that this branch shows, in its order.
    pub fn posts(&self) -> &[Post] {
        self.notices.posts()
    }

    /// Returns the messages that must be sent, once, in this order.
    pub fn take_messages(&mut self) -> Vec<(u32, Message)> {
        std::mem::take(&mut self.messages)
    }

    /// Returns what has happened since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    fn others(&self) -> BTreeSet<u32> {
        (0..self.config.branches).filter(|other| *other != self.config.branch).collect()
    }

    fn send_all(&mut self, message: &Message) {
        self.messages.extend(self.others().into_iter().map(|other| (other, message.clone())));
    }

    /// Executes a client's request, unless it is a copy. `None` is the answer to one that its client no longer waits for.
    fn once(&mut self, id: WriteId, execute: impl FnOnce(&mut Branch) -> Outcome) -> Option<Outcome> {
        match self.last.get(&id.session) {
            Some((last, outcome)) if *last >= id.number => (*last == id.number).then_some(*outcome),
            _ => {
                let outcome = execute(self);
                self.last.insert(id.session, (id.number, outcome));
                Some(outcome)
            }
        }
    }

    /// Sends money to another branch. Returns whether there was enough.
    pub fn send(&mut self, send: Send, now: u64) -> Option<bool> {
        let outcome = self.once(send.id, |branch| {
            let is_known = send.to < branch.config.branches && send.to != branch.config.branch;
            let is_possible = is_known && send.amount <= branch.balance;
            if is_possible {
                branch.pay(send.to, send.amount, now);
            }
            Outcome::Done(is_possible)
        });
        Some(outcome? == Outcome::Done(true))
    }

    fn pay(&mut self, to: u32, amount: u64, now: u64) {
        self.balance -= amount;
        self.transfers += 1;
        self.vector.increment(self.config.branch);
        let (vector, time) = (self.vector.clone(), self.clock.tick(now));
        let transfer = Transfer { number: self.transfers, amount, vector, time };
        self.messages.push((to, Message::Transfer(transfer.clone())));
        self.events.push(Event::Sent { to, transfer });
    }

    fn receive_money(&mut self, from: u32, transfer: &Transfer, now: u64) {
        self.recorder.transfer(from, transfer);
        self.balance += transfer.amount;
        self.vector.merge(&transfer.vector);
        if !self.config.bugs.has(Bug::OnlyMerges) {
            self.vector.increment(self.config.branch);
        }
        let (vector, time) = (self.vector.clone(), self.clock.receive(transfer.time, now));
        self.events.push(Event::Received { from, number: transfer.number, vector, time });
    }

    /// Writes on the notice board.
    pub fn write(&mut self, Write { id, text }: Write) -> bool {
        let outcome = self.once(id, |branch| {
            let post = branch.notices.write(branch.config.branch, text);
            branch.send_all(&Message::Post(post.clone()));
            branch.events.push(Event::Shown(post));
            Outcome::Done(true)
        });
        outcome.is_some()
    }

    /// Begins a snapshot, and returns its identity. It replaces the last one of the same client.
    pub fn begin(&mut self, id: WriteId) -> Option<SnapshotId> {
        let session = id.session;
        let outcome = self.once(id, |branch| {
            branch.begun += 1;
            let id = SnapshotId { branch: branch.config.branch, number: branch.begun };
            branch.snapshots.insert(session, (id, Snapshot::new()));
            branch.record(id);
            branch.finish(id);
            Outcome::Begun(id)
        });
        if let Some(Outcome::Begun(id)) = outcome { Some(id) } else { None }
    }

    /// Returns a snapshot that this branch has begun, when it is complete.
    pub fn snapshot(&self, id: SnapshotId) -> Option<&Snapshot> {
        let (_, snapshot) = self.snapshots.values().find(|(known, _)| *known == id)?;
        (snapshot.len() == self.config.branches as usize).then_some(snapshot)
    }

    /// Records the state of this branch, and sends the markers in the same step: no other message may be between.
    fn record(&mut self, id: SnapshotId) {
        let state = Part { balance: self.balance, vector: self.vector.clone(), channels: BTreeMap::new() };
        self.recorder.record(id, state, self.others());
        self.events.push(Event::Recorded(id));
        if id.branch == self.config.branch || !self.config.bugs.has(Bug::MarksOnlyFirst) {
            self.send_all(&Message::Marker(id));
        }
    }

    fn marker(&mut self, id: SnapshotId, from: u32) {
        if !self.recorder.has_recorded(id) {
            self.record(id);
        }
        self.recorder.marker(id, from);
        self.finish(id);
    }

    /// Sends the part of this branch to the one that has begun the snapshot, when it is complete.
    fn finish(&mut self, id: SnapshotId) {
        let Some(mut part) = self.recorder.take_part(id) else { return };
        if self.config.bugs.has(Bug::RecordsLate) {
            part.balance = self.balance;
        }
        if id.branch == self.config.branch {
            self.collect(self.config.branch, id, part);
        } else {
            self.messages.push((id.branch, Message::Part { id, part }));
        }
    }

    fn collect(&mut self, from: u32, id: SnapshotId, part: Part) {
        if let Some((_, snapshot)) = self.snapshots.values_mut().find(|(known, _)| *known == id) {
            snapshot.insert(from, part);
        }
        if let Some(snapshot) = self.snapshot(id).cloned() {
            self.events.push(Event::Completed(id, snapshot));
        }
    }

    /// Handles a message of another branch. `now` is the physical clock in microseconds.
    pub fn receive(&mut self, from: u32, message: Message, now: u64) {
        match message {
            Message::Transfer(transfer) => self.receive_money(from, &transfer, now),
            Message::Marker(id) => self.marker(id, from),
            Message::Part { id, part } => self.collect(from, id, part),
            Message::Post(post) => {
                let shown = self.notices.posts().len();
                self.notices.receive(post);
                let new = self.notices.posts()[shown..].iter().cloned();
                self.events.extend(new.map(Event::Shown));
            }
        }
    }
}
