//! The election on a ring of Chang and Roberts ("An Improved Algorithm for Decentralized Extrema-Finding in Circular Configurations of
//! Processes", 1979): each member forwards only higher candidates, so that one message passes the whole ring. Here a member that
//! cannot be reached is skipped, and an election without a result begins again.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Election, Messages};
use crate::bugs::{Bug, Bugs};
use crate::message::Vote;

/// The time after which an election without a result begins again, for each member.
const PASS: Duration = Duration::from_millis(500);

/// The state of a member.
#[derive(Debug)]
pub struct ChangRoberts {
    member: u32,
    /// All members, in the order of the ring.
    ring: Vec<u32>,
    coordinator: Option<u32>,
    /// While this member takes part in an election: until when it waits for the result.
    until: Option<Duration>,
    /// When each message was last forwarded.
    forwarded: BTreeMap<Vote, Duration>,
    messages: Messages<Vote>,
    bugs: Bugs,
}

impl ChangRoberts {
    /// Creates the state of a member that starts.
    pub fn new(member: u32, ring: Vec<u32>, bugs: Bugs) -> ChangRoberts {
        let (coordinator, until, forwarded, messages) = Default::default();
        ChangRoberts { member, ring, coordinator, until, forwarded, messages, bugs }
    }

    /// Sends a message to the member after this one.
    fn pass(&mut self, after: u32, vote: Vote) {
        let at = self.ring.iter().position(|member| *member == after).unwrap_or_default();
        self.messages.push((self.ring[(at + 1) % self.ring.len()], vote));
    }

    /// Sends a message to the next member, unless it has just passed this one: if a slow member is skipped, one message becomes two.
    fn forward(&mut self, vote: Vote, now: Duration) {
        if self.forwarded.get(&vote).is_none_or(|last| now >= *last + PASS) {
            self.forwarded.insert(vote, now);
            self.pass(self.member, vote);
        }
    }

    /// Forwards a higher candidate. In place of a lower one this member is a candidate itself, once.
    fn compare(&mut self, candidate: u32, now: Duration) {
        let takes_part = self.until.is_some();
        if candidate > self.member {
            let forwarded = if self.bugs.has(Bug::ForwardsItself) { self.member } else { candidate };
            self.forward(Vote::Candidate(forwarded), now);
        } else if !takes_part {
            self.forward(Vote::Candidate(self.member), now);
        }
    }

    fn elect(&mut self, elected: u32) {
        (self.coordinator, self.until) = (Some(elected), None);
    }

    fn limit(&self, now: Duration) -> Duration {
        now + PASS * self.ring.len() as u32
    }
}

impl Election for ChangRoberts {
    fn start(&mut self, now: Duration) {
        self.until = Some(self.limit(now));
        self.forward(Vote::Candidate(self.member), now);
    }

    fn receive(&mut self, _from: u32, vote: Vote, now: Duration) {
        match vote {
            Vote::Candidate(candidate) if candidate == self.member => {
                self.elect(self.member);
                self.forward(Vote::Elected(self.member), now);
            }
            Vote::Candidate(candidate) => {
                self.compare(candidate, now);
                self.until = Some(self.until.unwrap_or(self.limit(now)));
            }
            // This member was not heard of in time.
            Vote::Elected(elected) if elected < self.member => self.start(now),
            // If the elected member fails, its message must not pass the ring again.
            Vote::Elected(elected) if self.coordinator != Some(elected) || self.until.is_some() => {
                self.elect(elected);
                self.forward(vote, now);
            }
            _ => {}
        }
    }

    fn undelivered(&mut self, to: u32, vote: Vote) {
        match vote {
            // The highest candidate has failed, and nothing would stop its message.
            Vote::Candidate(candidate) if candidate == to => self.pass(to, Vote::Candidate(self.member)),
            Vote::Elected(elected) if elected == to => {}
            _ => self.pass(to, vote),
        }
    }

    fn advance(&mut self, now: Duration) {
        if self.until.is_some_and(|until| now >= until) {
            self.start(now);
        }
    }

    fn deadline(&self) -> Option<Duration> {
        self.until
    }

    fn coordinator(&self) -> Option<u32> {
        self.coordinator
    }

    fn take_messages(&mut self) -> Messages<Vote> {
        std::mem::take(&mut self.messages)
    }
}
