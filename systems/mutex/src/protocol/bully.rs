//! The bully algorithm (Garcia-Molina, "Elections in a Distributed Computing System", 1982). It relies on timeouts: members that are
//! only slow count as failed, and there may be two coordinators.

use std::time::Duration;

use super::{Election, Messages};
use crate::bugs::{Bug, Bugs};
use crate::message::Vote;

/// The time within which a member that runs answers.
const ANSWER: Duration = Duration::from_millis(200);

/// The state of a member.
#[derive(Debug)]
pub struct Bully {
    member: u32,
    members: u32,
    coordinator: Option<u32>,
    phase: Phase,
    messages: Messages<Vote>,
    bugs: Bugs,
}

/// What a member waits for, and until when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    /// An answer of a higher member.
    Answer(Duration),
    /// The result of a higher member.
    Coordinator(Duration),
}

impl Bully {
    /// Creates the state of a member that starts.
    pub fn new(member: u32, members: u32, bugs: Bugs) -> Bully {
        Bully { member, members, coordinator: None, phase: Phase::Idle, messages: Vec::new(), bugs }
    }

    fn lead(&mut self) {
        (self.coordinator, self.phase) = (Some(self.member), Phase::Idle);
        self.messages.extend((0..self.member).map(|lower| (lower, Vote::Coordinator)));
    }
}

impl Election for Bully {
    fn start(&mut self, now: Duration) {
        if self.member + 1 == self.members {
            return self.lead();
        }
        self.phase = Phase::Answer(now + ANSWER);
        self.messages.extend((self.member + 1..self.members).map(|higher| (higher, Vote::Election)));
    }

    fn receive(&mut self, from: u32, vote: Vote, now: Duration) {
        match vote {
            Vote::Election => {
                self.messages.push((from, Vote::Answer));
                if self.phase == Phase::Idle {
                    self.start(now);
                }
            }
            Vote::Answer if matches!(self.phase, Phase::Answer(_)) && !self.bugs.has(Bug::IgnoresAnswers) => {
                self.phase = Phase::Coordinator(now + 3 * ANSWER);
            }
            Vote::Coordinator => (self.coordinator, self.phase) = (Some(from), Phase::Idle),
            _ => {}
        }
    }

    fn undelivered(&mut self, _to: u32, _vote: Vote) {}

    fn advance(&mut self, now: Duration) {
        match self.phase {
            Phase::Answer(until) if now >= until => self.lead(),
            Phase::Coordinator(until) if now >= until => self.start(now),
            _ => {}
        }
    }

    fn deadline(&self) -> Option<Duration> {
        match self.phase {
            Phase::Idle => None,
            Phase::Answer(until) | Phase::Coordinator(until) => Some(until),
        }
    }

    fn coordinator(&self) -> Option<u32> {
        self.coordinator
    }

    fn take_messages(&mut self) -> Messages<Vote> {
        std::mem::take(&mut self.messages)
    }
}
