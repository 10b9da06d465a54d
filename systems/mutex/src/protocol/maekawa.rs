//! Maekawa's algorithm ("A √N Algorithm for Mutual Exclusion in Decentralized Systems", 1985): a member enters when the members of its
//! quorum, its arbiters, have locked themselves for it. Any two quorums have a member in common.
//!
//! Two requests can each have locks that the other one needs. So an arbiter asks for its lock back when an earlier request arrives,
//! and a member that has failed elsewhere returns it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Config, Exclusion, Messages};
use crate::bugs::Bug;
use crate::message::{Arbiter, FencingToken, Generation, Message, Timestamp};

/// Perfect difference sets: each number below K (K − 1) + 1 is the difference of one pair, so that quorums of K members suffice.
const DIFFERENCE_SETS: [&[u32]; 5] =
    [&[0, 1], &[0, 1, 3], &[0, 1, 3, 9], &[0, 1, 4, 14, 16], &[0, 1, 3, 8, 12, 18]];

/// Returns the arbiters of a member, itself included. Where no set of the least size is known, they are at most 2 √N.
pub fn quorum(member: u32, members: u32) -> BTreeSet<u32> {
    let has_size = |set: &&&[u32]| set.len() as u32 * (set.len() as u32 - 1) + 1 == members;
    let shifted = |difference: u32| (member + difference) % members;
    if let Some(set) = DIFFERENCE_SETS.iter().find(has_size) {
        return set.iter().copied().map(shifted).collect();
    }
    // Any difference is a multiple of the width minus a number below it.
    let width = members.isqrt().max(1);
    (0..width).chain((0..members.div_ceil(width)).map(|row| row * width + width - 1)).map(shifted).collect()
}

/// The state of a member, which is also an arbiter.
#[derive(Debug)]
pub struct Maekawa {
    config: Config,
    quorum: BTreeSet<u32>,
    clock: u64,
    own: Option<Own>,
    arbiter: Locks,
    /// The highest number of an entry that this member knows.
    entry: u64,
    messages: Messages,
}

/// A member's own request.
#[derive(Debug)]
struct Own {
    request: Timestamp,
    /// The arbiters that have locked themselves for it.
    locked: BTreeSet<u32>,
    /// Whether an arbiter prefers another request.
    has_failed: bool,
    /// The arbiters that ask for their lock back.
    inquired: BTreeSet<u32>,
}

/// The state of an arbiter.
#[derive(Debug, Default)]
struct Locks {
    /// The request for which this arbiter is locked.
    locked: Option<Timestamp>,
    /// Whether it has asked for the lock back.
    has_inquired: bool,
    /// The requests that wait, and whether they know that they do.
    waiting: BTreeMap<Timestamp, bool>,
}

impl Maekawa {
    /// Creates the state of a member that starts.
    pub fn new(config: Config) -> Maekawa {
        let quorum = quorum(config.member, config.members);
        let (arbiter, messages) = Default::default();
        Maekawa { config, quorum, clock: 0, own: None, arbiter, entry: 0, messages }
    }

    /// Sends a message to another member. Those to this one are handled at once, and cost nothing.
    fn send(&mut self, to: u32, message: Arbiter) {
        self.messages.push((to, Message::Arbiter(message)));
    }

    /// Handles a request as an arbiter.
    fn arbitrate(&mut self, request: Timestamp) {
        let Some(locked) = self.arbiter.locked else { return self.lock(request) };
        let first = self.arbiter.waiting.first_key_value().map(|(first, knows)| (*first, *knows));
        let is_first = request < locked && first.is_none_or(|(first, _)| request < first);
        self.arbiter.waiting.insert(request, !is_first);
        if !is_first {
            return self.send(request.member, Arbiter::Failed(request));
        }
        // The request that was the first until now must not count on this arbiter any longer.
        if let Some((first, false)) = first {
            self.arbiter.waiting.insert(first, true);
            self.send(first.member, Arbiter::Failed(first));
        }
        if !self.arbiter.has_inquired && !self.config.bugs.has(Bug::NeverInquires) {
            self.arbiter.has_inquired = true;
            self.send(locked.member, Arbiter::Inquire(locked));
        }
    }

    fn lock(&mut self, request: Timestamp) {
        self.arbiter.locked = Some(request);
        self.arbiter.has_inquired = false;
        self.send(request.member, Arbiter::Locked { request, entry: self.entry });
    }

    /// Ends the lock for a request, and locks this arbiter for the first one that waits.
    fn unlock(&mut self, request: Timestamp) {
        if self.arbiter.locked == Some(request) {
            self.arbiter.locked = None;
            if let Some((next, _)) = self.arbiter.waiting.pop_first() {
                self.lock(next);
            }
        }
    }

    fn relinquished(&mut self, request: Timestamp) {
        if self.arbiter.locked == Some(request) {
            self.arbiter.waiting.insert(request, true);
            if !self.config.bugs.has(Bug::KeepsLock) {
                self.unlock(request);
            }
        }
    }

    /// Returns the locks that arbiters ask for, if this member cannot enter with them.
    fn relinquish(&mut self) {
        let Some(own) = self.own.as_mut().filter(|own| own.has_failed) else { return };
        let (request, inquired) = (own.request, std::mem::take(&mut own.inquired));
        own.locked.retain(|arbiter| !inquired.contains(arbiter));
        for arbiter in inquired {
            self.send(arbiter, Arbiter::Relinquish(request));
        }
    }

    /// Handles the message of an arbiter about this member's own request.
    fn answered(&mut self, from: u32, message: Arbiter) {
        let quorum = self.quorum.len();
        let Some(own) = &mut self.own else { return };
        match message {
            Arbiter::Locked { request, entry } if request == own.request => {
                own.locked.insert(from);
                self.entry = self.entry.max(entry);
            }
            Arbiter::Failed(request) if request == own.request => own.has_failed = true,
            // With all locks the member enters, and the arbiter receives its lock when it leaves.
            Arbiter::Inquire(request) if request == own.request && own.locked.len() < quorum => {
                _ = own.inquired.insert(from);
            }
            _ => {}
        }
        self.relinquish();
    }

    fn handle(&mut self, from: u32, message: Message) {
        match message {
            Message::Request(request) => {
                self.clock = self.clock.max(request.clock);
                self.arbitrate(request);
            }
            Message::Arbiter(Arbiter::Unlock { request, entry }) => {
                self.entry = self.entry.max(entry);
                self.unlock(request);
            }
            Message::Arbiter(Arbiter::Relinquish(request)) => self.relinquished(request),
            Message::Arbiter(message) => self.answered(from, message),
            _ => {}
        }
    }

    /// Handles the messages of this member to itself.
    fn settle(&mut self) {
        let member = self.config.member;
        let mut own: VecDeque<Message> = VecDeque::new();
        loop {
            let messages = std::mem::take(&mut self.messages);
            for (to, message) in messages {
                if to == member { own.push_back(message) } else { self.messages.push((to, message)) }
            }
            let Some(message) = own.pop_front() else { return };
            self.handle(member, message);
        }
    }
}

impl Exclusion for Maekawa {
    fn request(&mut self) {
        self.clock += 1;
        let request = Timestamp { clock: self.clock, member: self.config.member };
        let (locked, inquired) = Default::default();
        self.own = Some(Own { request, locked, has_failed: false, inquired });
        self.messages.extend(self.quorum.iter().map(|arbiter| (*arbiter, Message::Request(request))));
        self.settle();
    }

    fn receive(&mut self, from: u32, message: Message) {
        self.handle(from, message);
        self.settle();
    }

    fn entered(&self) -> Option<FencingToken> {
        let own = self.own.as_ref().filter(|own| own.locked.len() == self.quorum.len())?;
        let generation =
            Generation { round: self.entry + 1, member: own.request.member, process: self.config.process };
        Some(FencingToken { generation, entry: 0 })
    }

    fn leave(&mut self, refused: Option<FencingToken>) {
        let entered = self.entered().max(refused).map_or(0, |token| token.generation.round);
        let Some(Own { request, .. }) = self.own.take() else { return };
        let unlock = Message::Arbiter(Arbiter::Unlock { request, entry: entered });
        self.messages.extend(self.quorum.iter().map(|arbiter| (*arbiter, unlock.clone())));
        self.settle();
    }

    fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }
}
