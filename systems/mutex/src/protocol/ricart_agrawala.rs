//! The algorithm of Ricart and Agrawala ("An Optimal Algorithm for Mutual Exclusion in Computer Networks", 1981): a member replies to
//! a request when it agrees, so that no release is needed. Messages may overtake each other.

use std::collections::BTreeSet;

use super::lamport::token;
use super::{Config, Exclusion, Messages};
use crate::bugs::Bug;
use crate::message::{FencingToken, Message, Timestamp};

/// The state of a member.
#[derive(Debug)]
pub struct RicartAgrawala {
    config: Config,
    /// The highest clock of a request so far.
    clock: u64,
    /// This member's own request.
    request: Option<Timestamp>,
    /// The members whose reply is missing.
    awaited: BTreeSet<u32>,
    /// The members that receive their reply when this one leaves.
    deferred: BTreeSet<u32>,
    messages: Messages,
}

impl RicartAgrawala {
    /// Creates the state of a member that starts.
    pub fn new(config: Config) -> RicartAgrawala {
        let (awaited, deferred, messages) = Default::default();
        RicartAgrawala { config, clock: 0, request: None, awaited, deferred, messages }
    }

    /// Returns whether this member's own request comes before another one.
    fn is_first(&self, other: Timestamp) -> bool {
        if self.config.bugs.has(Bug::IgnoresTies) {
            return self.request.is_some_and(|own| own.clock < other.clock);
        }
        self.request.is_some_and(|own| own < other)
    }

    /// Returns whether this member must make another one wait.
    fn defers(&self, other: Timestamp) -> bool {
        let may_defer = !self.config.bugs.has(Bug::DefersOnlyInside) || self.entered().is_some();
        may_defer && self.is_first(other)
    }

    fn advance_clock(&mut self, clock: u64) {
        if !self.config.bugs.has(Bug::KeepsOwnClock) {
            self.clock = self.clock.max(clock);
        }
    }

    fn reply(&mut self, to: u32) {
        self.messages.push((to, Message::Reply { clock: self.clock }));
    }
}

impl Exclusion for RicartAgrawala {
    fn request(&mut self) {
        self.clock += 1;
        let request = Timestamp { clock: self.clock, member: self.config.member };
        self.request = Some(request);
        self.awaited = self.config.others().collect();
        self.messages.extend(self.config.others().map(|other| (other, Message::Request(request))));
    }

    fn receive(&mut self, from: u32, message: Message) {
        match message {
            Message::Request(request) => {
                self.advance_clock(request.clock);
                if self.defers(request) {
                    self.deferred.insert(from);
                } else {
                    self.reply(from);
                }
            }
            Message::Reply { .. } => _ = self.awaited.remove(&from),
            _ => {}
        }
    }

    fn entered(&self) -> Option<FencingToken> {
        self.request.filter(|_| self.awaited.is_empty()).map(|request| token(request, self.config.process))
    }

    fn leave(&mut self, refused: Option<FencingToken>) {
        self.request = None;
        self.clock = self.clock.max(refused.map_or(0, |refused| refused.generation.round));
        for other in std::mem::take(&mut self.deferred) {
            self.reply(other);
        }
    }

    fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }
}
