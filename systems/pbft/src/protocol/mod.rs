//! The replica as a pure state machine: messages and ticks go in, messages and records come out.
//!
//! | file | sections of the paper (OSDI 1999) |
//! | --- | --- |
//! | `agreement` | §4.2, normal-case operation |
//! | `checkpoint` | §4.3, garbage collection; how a replica gets what it lacks |
//! | `view_change` | §4.4, view changes |
//! | `proof` | what makes messages valid |
//! | `record` | the log on disk |

mod agreement;
mod checkpoint;
mod proof;
mod record;
#[cfg(test)]
mod tests;
mod view_change;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use agreement::Slot;
use checkpoint::{Stable, Taken};
use stormglass_signature::{Digest, PublicKey, SecretKey};

use crate::bugs::{Bug, Bugs};
use crate::message::{Batch, Checkpoint, Message, NewView, Request, Signed, State, Status, ViewChange, Vote};

pub use record::Record;

/// The unit of all timeouts.
pub const TICK: Duration = Duration::from_millis(100);

/// How often a timeout doubles at most, so that the end of a long outage is soon noticed.
const MAX_DOUBLINGS: u32 = 3;

/// What all replicas of a group have in common.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The public keys of all replicas, in the order of their indices.
    pub keys: Rc<[PublicKey]>,
    /// How many of them may lie or fail: f. There must be more than three times as many.
    pub faulty: usize,
    /// After how many batches there is a checkpoint: K in the paper.
    pub checkpoint_every: u64,
    /// For how many ticks a replica waits for a request to be executed before it suspects the primary. Doubles with each view
    /// change until a request is executed.
    pub timeout: u32,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Settings {
    /// Returns the settings of a group that tolerates as many faulty replicas as possible, with a checkpoint every 100 batches and
    /// a timeout of a second.
    pub fn new(keys: impl IntoIterator<Item = PublicKey>) -> Settings {
        let keys: Rc<[PublicKey]> = keys.into_iter().collect();
        let faulty = keys.len().saturating_sub(1) / 3;
        Settings { keys, faulty, checkpoint_every: 100, timeout: 10, bugs: Bugs::NONE }
    }

    /// Returns how many replicas make a quorum: as many as certainly answer. Any two quorums have an honest replica in common.
    pub fn quorum(&self) -> usize {
        self.keys.len() - self.faulty - usize::from(self.bugs.has(Bug::SmallQuorums))
    }

    /// Returns the primary of a view.
    pub fn primary(&self, view: u64) -> u32 {
        (view % self.keys.len() as u64) as u32
    }

    /// Returns the highest sequence number that may be used after a stable checkpoint: the high watermark H.
    pub fn high(&self, stable: u64) -> u64 {
        stable + 2 * self.checkpoint_every
    }
}

/// What happened in a replica, for the observer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// It votes. The numbers are its watermarks.
    Voted(Vote, u64, u64),
    /// It leaves its view for this one: because it has waited for too long (`true`), or because others want to.
    Left(u64, bool),
    /// It enters a view, in which these numbers are decided again: those after the first one.
    Entered(u64, u64, Vec<Digest>),
    /// It executes the batch with this number, which was committed in this view.
    Executed(u64, u64, Batch),
    /// It takes a checkpoint.
    Taken(Checkpoint),
    /// Its checkpoint is stable: it discards what came before.
    Stable(Checkpoint),
}

/// What the server must do after a step, in this order.
#[derive(Debug, Default)]
pub struct Effects {
    /// Events to report.
    pub events: Vec<Event>,
    /// Records that must be durable before anything is sent, also replies.
    pub records: Vec<Record>,
    /// Messages with their receivers.
    pub messages: Vec<(u32, Message)>,
}

/// A replica.
#[derive(Debug)]
pub struct Replica {
    id: u32,
    key: SecretKey,
    settings: Settings,
    view: u64,
    /// Whether it has entered the view, and not only left the one before.
    is_active: bool,
    /// Why it entered its last view.
    new_view: Option<Signed<NewView>>,
    /// The last view change of each replica.
    view_changes: BTreeMap<u32, Signed<ViewChange>>,
    stable: Stable,
    /// Later checkpoints.
    taken: BTreeMap<u64, Taken>,
    /// What it knows about the numbers after the stable checkpoint.
    log: BTreeMap<u64, Slot>,
    /// The last number that the primary has given to a batch, or found in its log.
    last: u64,
    /// The last request of each client that has a number in this view.
    assigned: BTreeMap<PublicKey, u64>,
    /// The state after the batch with this number.
    executed: u64,
    state: State,
    /// Requests that are not executed yet, with the ticks since they arrived or the view began.
    waiting: BTreeMap<PublicKey, (Request, u32)>,
    /// The ticks since a quorum has left the views before this one.
    waited: u32,
    /// The number of view changes since a request was executed.
    attempts: u32,
    ticks: u32,
    /// The number of ticks in which nothing was executed.
    stalled: u32,
    /// What the server must do.
    pub effects: Effects,
}

impl Replica {
    /// Creates the replica with this index.
    pub fn new(id: u32, key: SecretKey, settings: Settings) -> Replica {
        Replica {
            id,
            key,
            settings,
            view: 0,
            is_active: true,
            new_view: None,
            view_changes: BTreeMap::new(),
            stable: Stable::default(),
            taken: BTreeMap::new(),
            log: BTreeMap::new(),
            last: 0,
            assigned: BTreeMap::new(),
            executed: 0,
            state: State::default(),
            waiting: BTreeMap::new(),
            waited: 0,
            attempts: 0,
            ticks: 0,
            stalled: 0,
            effects: Effects::default(),
        }
    }

    /// Returns the state that the executed requests have led to.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the number of the last executed batch.
    pub fn executed(&self) -> u64 {
        self.executed
    }

    /// Returns the view, and whether the replica has entered it.
    pub fn view(&self) -> (u64, bool) {
        (self.view, self.is_active)
    }

    /// Takes a message of a client or another replica, unless it is old or not valid.
    pub fn receive(&mut self, message: Message) {
        if !(self.is_news(&message) && self.is_valid(&message)) {
            return;
        }
        match message {
            Message::Request(request) => self.request(request),
            Message::PrePrepare(vote, batch) => self.pre_prepare(vote, batch),
            Message::Vote(vote) => self.vote(vote),
            Message::Checkpoint(vote) => self.checkpoint(vote),
            Message::ViewChange(change) => self.view_change(change),
            Message::NewView(new) => self.enter(new),
            Message::Status(status) => self.answer(status),
            Message::Committed(votes, batch) => self.committed(votes, batch),
            Message::State(proof, state) => self.stabilize(proof, state),
            Message::Reply(_) => {}
        }
    }

    /// Lets a tick pass.
    pub fn tick(&mut self) {
        self.ticks = self.ticks.wrapping_add(1);
        self.stalled += 1;
        let limit = self.settings.timeout << self.attempts.min(MAX_DOUBLINGS);
        let primary = self.settings.primary(self.view);
        if self.is_active {
            self.waiting.values_mut().for_each(|(_, ticks)| *ticks += 1);
            if self.waiting.values().any(|(_, ticks)| *ticks > limit) {
                return self.leave(self.view + 1, true);
            }
            if primary != self.id {
                // The primary may not have it: the client sent it to some replicas only, or the message was lost.
                let late = self.waiting.values().filter(|(_, ticks)| ticks % 4 == 3);
                let late: Vec<Message> = late.map(|(request, _)| Message::Request(request.clone())).collect();
                late.into_iter().for_each(|request| self.send(primary, request));
            }
        } else if self.has_quorum_left() && !self.settings.bugs.has(Bug::TrustsNextPrimary) {
            self.waited += 1;
            if self.waited > limit {
                return self.leave(self.view + 1, true);
            }
        }
        self.ask();
    }

    /// Asks another replica for what this one lacks: each a second, and more often if something is unfinished.
    fn ask(&mut self) {
        let is_unfinished = !self.waiting.is_empty()
            || self.log.range(self.executed + 1..).next().is_some()
            || (!self.is_active && self.has_quorum_left());
        let count = self.settings.keys.len() as u32;
        let is_due = (is_unfinished && self.stalled > 1) || self.ticks % 10 == self.id % 10;
        if count == 1 || !(is_due || self.settings.bugs.has(Bug::AsksOften)) {
            return;
        }
        let status = Status {
            from: self.id,
            view: self.view,
            is_active: self.is_active,
            stable: self.stable.seq,
            executed: self.executed,
        };
        let other = 1 + (self.ticks / if is_unfinished { 1 } else { 10 }) % (count - 1);
        self.send((self.id + other) % count, Message::Status(status));
    }

    /// Reports a vote.
    fn voted(&mut self, vote: Vote) {
        let low = self.stable.seq;
        self.effects.events.push(Event::Voted(vote, low, self.settings.high(low)));
    }

    fn send(&mut self, to: u32, message: Message) {
        self.effects.messages.push((to, message));
    }

    /// Sends a message to all other replicas.
    fn broadcast(&mut self, message: &Message) {
        let others = (0..self.settings.keys.len() as u32).filter(|other| *other != self.id);
        self.effects.messages.extend(others.map(|other| (other, message.clone())));
    }
}
