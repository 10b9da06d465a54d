//! A token that passes round a ring (Le Lann, "Distributed Systems: Towards a Formal Approach", 1977). The member that has it may enter.
//!
//! Members fail, and the token with them. So the members elect a coordinator, and that one makes a new token when it has not seen one
//! for longer than a round can take. This relies on timeouts: a member that was only slow may still have the old token, and be
//! in the critical section with it. The new token has a higher *generation*, by which the resource refuses late requests of the old
//! one, and members discard the old one.

use std::time::Duration;

use super::{Config, Election, Exclusion, Messages};
use crate::bugs::Bug;
use crate::message::{FencingToken, Generation, Message};

/// The time for which a member keeps a token that it does not need.
const REST: Duration = Duration::from_millis(50);
/// The longest time after which a message is given up, and what else may delay the token once.
const SLACK: Duration = Duration::from_millis(1500);

/// The time for which a new process may receive a token that was sent to its predecessor, which has passed it on already.
const COPIES: Duration = Duration::from_secs(20);

/// The state of a member.
#[derive(Debug)]
pub struct TokenRing {
    config: Config,
    election: Box<dyn Election>,
    now: Duration,
    /// The last generation that this member knows.
    generation: Generation,
    /// The token while it is here, and since when.
    token: Option<(FencingToken, Duration)>,
    /// When the token was last here.
    seen: Duration,
    wants: bool,
    is_inside: bool,
    messages: Messages,
}

impl TokenRing {
    /// Creates the state of a member that starts. It begins an election, since it may be the highest.
    pub fn new(config: Config, election: Box<dyn Election>) -> TokenRing {
        let (generation, token, messages) = Default::default();
        let (now, seen, wants, is_inside) = Default::default();
        let mut ring =
            TokenRing { config, election, now, generation, token, seen, wants, is_inside, messages };
        ring.elect(|election, now| election.start(now));
        ring
    }

    /// Passes an event to the election, and sends its messages.
    fn elect(&mut self, act: impl FnOnce(&mut dyn Election, Duration)) {
        act(&mut *self.election, self.now);
        let round = self.generation.round;
        let votes = self.election.take_messages().into_iter();
        self.messages.extend(votes.map(|(to, vote)| (to, Message::Election { round, vote })));
    }

    /// Returns the time in which the token passes the ring if no member fails.
    fn round(&self) -> Duration {
        self.config.members * (self.config.lease + REST) + SLACK
    }

    /// Returns when this member no longer expects the token: as the coordinator, which then makes a new one, or as another member,
    /// which then elects a new coordinator.
    fn patience(&self) -> Duration {
        let rounds = if self.election.coordinator() == Some(self.config.member) { 1 } else { 2 };
        self.seen + rounds * self.round()
    }

    /// Makes a token of a new generation.
    fn make_token(&mut self) -> FencingToken {
        let Config { member, process, .. } = self.config;
        if !self.config.bugs.has(Bug::RepeatsGeneration) {
            self.generation = Generation { round: self.generation.round + 1, member, process };
        }
        FencingToken { generation: self.generation, entry: 0 }
    }

    /// Records that a generation exists, and discards an older token.
    fn learn(&mut self, generation: Generation) {
        self.generation = self.generation.max(generation);
        if self.token.is_some_and(|(token, _)| token.generation < self.generation) && !self.is_inside {
            self.token = None;
        }
    }

    fn take(&mut self, mut token: FencingToken) {
        if token.generation < self.generation && !self.config.bugs.has(Bug::AcceptsOldTokens) {
            return;
        }
        self.learn(token.generation);
        if self.now < COPIES {
            token = self.make_token();
        }
        if self.is_inside {
            // With an old token, which is discarded afterwards.
            return self.pass(self.config.member, token);
        }
        (self.token, self.seen) = (Some((token, self.now)), self.now);
        self.enter();
    }

    /// Enters if this member wants to and has the token.
    fn enter(&mut self) {
        if let Some((token, _)) = self.token.as_mut().filter(|_| self.wants) {
            token.entry += 1;
            (self.wants, self.is_inside) = (false, true);
        }
    }

    /// Passes the token to the member after this one.
    fn pass(&mut self, after: u32, token: FencingToken) {
        let next = self.config.successor(after);
        if next == self.config.member {
            (self.token, self.seen) = (Some((token, self.now)), self.now);
        } else {
            let coordinator = self.election.coordinator();
            self.messages.push((next, Message::Token { token, coordinator }));
        }
    }
}

impl Exclusion for TokenRing {
    fn request(&mut self) {
        self.wants = true;
        self.enter();
    }

    fn receive(&mut self, from: u32, message: Message) {
        match message {
            Message::Token { token, coordinator } => {
                self.take(token);
                if coordinator != self.election.coordinator() && self.election.deadline().is_none() {
                    self.elect(|election, now| election.start(now));
                }
            }
            Message::Election { round, vote } => {
                self.learn(Generation { round, member: 0, process: 0 });
                self.elect(|election, now| election.receive(from, vote, now));
            }
            _ => {}
        }
    }

    fn entered(&self) -> Option<FencingToken> {
        self.token.filter(|_| self.is_inside).map(|(token, _)| token)
    }

    fn leave(&mut self, refused: Option<FencingToken>) {
        (self.is_inside, self.seen) = (false, self.now);
        let Some((mut token, _)) = self.token.take() else { return };
        let refused = refused.unwrap_or_default().generation;
        if refused > self.generation {
            // All members may have restarted, and forgotten the later token. If it exists, the older one of the two disappears.
            self.generation = refused;
            token = self.make_token();
        }
        if token.generation == self.generation {
            self.pass(self.config.member, token);
        }
    }

    fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }

    fn undelivered(&mut self, to: u32, message: Message) {
        match message {
            // The receiver may have the token and be only slow.
            Message::Token { token, .. } if token.generation == self.generation => {
                let token = self.make_token();
                self.pass(to, token);
                self.enter();
            }
            Message::Election { vote, .. } => self.elect(|election, _| election.undelivered(to, vote)),
            _ => {}
        }
    }

    fn advance(&mut self, now: Duration) {
        self.now = now;
        self.elect(|election, now| election.advance(now));
        match self.token {
            Some((token, since)) if !self.is_inside && now >= since + REST => {
                self.token = None;
                self.pass(self.config.member, token);
            }
            None if now >= self.patience() => {
                self.seen = now;
                if self.election.coordinator() == Some(self.config.member) {
                    let token = self.make_token();
                    self.take(token);
                } else {
                    self.elect(|election, now| election.start(now));
                }
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<Duration> {
        let ring = match self.token {
            Some(_) if self.is_inside => None,
            Some((_, since)) => Some(since + REST),
            None => Some(self.patience()),
        };
        ring.into_iter().chain(self.election.deadline()).min()
    }

    fn coordinator(&self) -> Option<u32> {
        self.election.coordinator()
    }
}
