//! A member with its clients, which enter the critical section one after the other.

use std::collections::VecDeque;
use std::time::Duration;

use super::{Algorithm, Config, Exclusion, Messages};
use crate::bugs::Bug;
use crate::message::{FencingToken, Leave, Message, WriteId};

/// The time after which a client that no longer asks has given up.
const ABSENT: Duration = Duration::from_secs(2);

/// The state of a member.
#[derive(Debug)]
pub struct Member {
    config: Config,
    exclusion: Box<dyn Exclusion>,
    /// Whether this member has requested the critical section, or is in it.
    has_requested: bool,
    /// The clients that wait, each with the time until which it counts as present.
    waiting: VecDeque<(WriteId, Duration)>,
    turn: Option<Turn>,
    now: Duration,
}

/// The client that is in the critical section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Turn {
    /// The client and the number of its entry.
    pub id: WriteId,
    /// Its fencing token.
    pub token: FencingToken,
    /// When another client may enter, even if this one has not left.
    until: Duration,
}

impl Member {
    /// Creates the state of a member that starts.
    pub fn new(algorithm: Algorithm, config: Config) -> Member {
        let exclusion = algorithm.start(config.clone());
        let (has_requested, waiting, turn, now) = Default::default();
        Member { config, exclusion, has_requested, waiting, turn, now }
    }

    /// Returns the client that is in the critical section.
    pub fn turn(&self) -> Option<Turn> {
        self.turn
    }

    /// Lets a client enter, now or later.
    pub fn acquire(&mut self, id: WriteId) {
        let until = self.now + ABSENT;
        if self.token_of(id).is_some() {
            return;
        }
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == id) {
            Some((_, present)) => *present = until,
            None => self.waiting.push_back((id, until)),
        }
        self.next_turn();
    }

    /// Returns the fencing token of a client while it is in the critical section.
    pub fn token_of(&self, id: WriteId) -> Option<FencingToken> {
        self.turn.filter(|turn| turn.id == id).map(|turn| turn.token)
    }

    /// Ends the turn of a client, or removes it from those that wait.
    pub fn leave(&mut self, Leave { id, refused }: Leave) {
        self.waiting.retain(|(waiting, _)| *waiting != id);
        if self.token_of(id).is_some() {
            self.end_turn(refused);
        }
    }

    /// Handles a message of another member.
    pub fn receive(&mut self, from: u32, message: Message) {
        self.exclusion.receive(from, message);
        self.next_turn();
    }

    /// Handles a message that was given up.
    pub fn undelivered(&mut self, to: u32, message: Message) {
        self.exclusion.undelivered(to, message);
        self.next_turn();
    }

    /// Sets the time, and does what is due.
    pub fn advance(&mut self, now: Duration) {
        self.now = now;
        self.exclusion.advance(now);
        let is_over = self.turn.is_some_and(|turn| now >= turn.until);
        if is_over && !self.config.bugs.has(Bug::WaitsForClients) {
            self.end_turn(None);
        }
        self.next_turn();
    }

    /// Returns when something is due.
    pub fn deadline(&self) -> Option<Duration> {
        let turn = self.turn.map(|turn| turn.until).filter(|until| *until > self.now);
        turn.into_iter().chain(self.exclusion.deadline()).min()
    }

    /// Returns the messages that must be sent, once.
    pub fn take_messages(&mut self) -> Messages {
        self.exclusion.take_messages()
    }

    /// Returns the elected coordinator, if the algorithm has one and this member knows it.
    pub fn coordinator(&self) -> Option<u32> {
        self.exclusion.coordinator()
    }

    fn end_turn(&mut self, refused: Option<FencingToken>) {
        (self.turn, self.has_requested) = (None, false);
        self.exclusion.leave(refused);
        self.next_turn();
    }

    /// Requests the critical section if a client waits, and lets the first one enter when the member may. Each entry of a client
    /// is one of the member, so that the other members have their turns.
    fn next_turn(&mut self) {
        let now = self.now;
        self.waiting.retain(|(_, present)| *present > now);
        if !self.has_requested && !self.waiting.is_empty() {
            self.has_requested = true;
            self.exclusion.request();
        }
        let Some(token) = self.exclusion.entered().filter(|_| self.turn.is_none()) else { return };
        match self.waiting.pop_front() {
            Some((id, _)) => self.turn = Some(Turn { id, token, until: now + self.config.lease }),
            None => {
                self.has_requested = false;
                self.exclusion.leave(None);
            }
        }
    }
}
