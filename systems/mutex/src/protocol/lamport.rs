//! Lamport's algorithm ("Time, Clocks, and the Ordering of Events in a Distributed System", 1978): all members have the same queue
//! of requests, in the order of logical time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Config, Exclusion, Messages};
use crate::bugs::Bug;
use crate::message::{FencingToken, Generation, Message, Timestamp};

/// The state of a member.
#[derive(Debug)]
pub struct Lamport {
    config: Config,
    clock: u64,
    /// This member's own request.
    request: Option<Timestamp>,
    /// All requests that this member knows, its own included.
    queue: BTreeSet<Timestamp>,
    /// The clock of the last message from each member.
    heard: BTreeMap<u32, u64>,
    messages: Messages,
}

/// Returns the fencing token of an entry: entries are in the order of their requests. A member that restarts uses the same
/// times again, in another `process`.
pub(super) fn token(request: Timestamp, process: u64) -> FencingToken {
    let generation = Generation { round: request.clock, member: request.member, process };
    FencingToken { generation, entry: 0 }
}

impl Lamport {
    /// Creates the state of a member that starts.
    pub fn new(config: Config) -> Lamport {
        let (queue, heard, messages) = Default::default();
        Lamport { config, clock: 0, request: None, queue, heard, messages }
    }

    fn send_all(&mut self, message: &Message) {
        self.messages.extend(self.config.others().map(|other| (other, message.clone())));
    }

    /// Records that a member's clock had this value. As channels keep the order, its earlier requests have arrived.
    fn hear(&mut self, from: u32, clock: u64) {
        self.heard.insert(from, clock);
        self.clock = self.clock.max(clock) + 1;
    }

    /// Replies to a request. A member whose own later request is on its way to the sender need not.
    fn reply(&mut self, to: u32, request: Timestamp) {
        let knows = self.request.is_some_and(|own| own > request);
        if !(knows && self.config.bugs.has(Bug::SparesReplies)) {
            self.messages.push((to, Message::Reply { clock: self.clock }));
        }
    }
}

impl Exclusion for Lamport {
    fn request(&mut self) {
        self.clock += 1;
        let request = Timestamp { clock: self.clock, member: self.config.member };
        self.request = Some(request);
        self.queue.insert(request);
        self.send_all(&Message::Request(request));
    }

    fn receive(&mut self, from: u32, message: Message) {
        match message {
            Message::Request(request) => {
                self.hear(from, request.clock);
                self.queue.insert(request);
                self.reply(from, request);
            }
            Message::Reply { clock } => self.hear(from, clock),
            Message::Release { clock } => {
                self.hear(from, clock);
                self.queue.retain(|request| request.member != from);
            }
            _ => {}
        }
    }

    fn entered(&self) -> Option<FencingToken> {
        let request = self.request.filter(|request| self.queue.first() == Some(request))?;
        let is_later = |other: u32| {
            let clock = self.heard.get(&other).copied().unwrap_or_default();
            Timestamp { clock, member: other } > request
        };
        let is_known = self.config.bugs.has(Bug::TrustsOwnQueue) || self.config.others().all(is_later);
        is_known.then(|| token(request, self.config.process))
    }

    fn leave(&mut self, refused: Option<FencingToken>) {
        let clock = refused.map_or(0, |refused| refused.generation.round);
        self.clock = self.clock.max(clock) + 1;
        if let Some(request) = self.request.take() {
            self.queue.remove(&request);
        }
        self.send_all(&Message::Release { clock: self.clock });
    }

    fn take_messages(&mut self) -> Messages {
        std::mem::take(&mut self.messages)
    }
}
