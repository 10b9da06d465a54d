//! Channels between a fixed set of processes, which lose nothing and keep the order of messages.
//!
//! Many papers assume them: Lamport's mutual exclusion, the snapshots of Chandy and Lamport. The network of a world loses, repeats
//! and reorders datagrams and calls. So each message has a number and is sent until it is acknowledged; the receiver puts them
//! in order. Each message is on its way as soon as it is sent, and takes one latency if nothing is lost.
//!
//! A process that crashes loses the messages that it has received. Its successor receives those that were not acknowledged.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{Request, Server};
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use stormglass_sim::task::spawn;

use crate::retry::{self, Retry};

/// A type of messages.
pub trait Message: Clone + Serialize + DeserializeOwned + 'static {
    /// The name by which a world counts them.
    const NAME: &'static str;
}

/// The channels of one process.
#[derive(Debug, Clone)]
pub struct Config {
    /// The index of this process.
    pub process: u32,
    /// The addresses of all processes, "name:port", in the same order at each.
    pub processes: Vec<String>,
    /// When a message is sent again, and when it is given up.
    pub retry: Retry,
    /// Whether messages arrive once and in order. Otherwise each is sent once, and arrives as the network delivers it.
    pub is_reliable: bool,
}

/// What a process learns from its channels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event<M> {
    /// A message has arrived.
    Received {
        /// The index of the sender.
        from: u32,
        /// The message.
        message: M,
    },
    /// A message was given up after [`Retry::patience`]. It may have arrived.
    Undelivered {
        /// The index of the receiver.
        to: u32,
        /// The message.
        message: M,
    },
}

/// A message on its way.
#[derive(Debug, Serialize, Deserialize)]
struct Packet<M> {
    from: u32,
    /// A random number of the sending process.
    session: u64,
    /// Its place in the channel, from 1.
    number: u64,
    /// The sender expects no acknowledgement for messages before this one.
    oldest: u64,
    message: M,
}

impl<M: Message> Request for Packet<M> {
    type Reply = ();
    const NAME: &'static str = M::NAME;
}

/// The sending end of a process.
pub struct Channels<M> {
    config: Config,
    session: u64,
    outgoing: RefCell<BTreeMap<u32, Outgoing>>,
    events: UnboundedSender<Event<M>>,
}

impl<M: Message> Channels<M> {
    /// Opens the channels of a process, which receives messages through `server`.
    pub fn open(config: Config, server: &mut Server) -> (Rc<Channels<M>>, UnboundedReceiver<Event<M>>) {
        let (events, received) = mpsc::unbounded_channel();
        let (arrived, is_reliable) = (events.clone(), config.is_reliable);
        let incoming: RefCell<BTreeMap<(u32, u64), Incoming<M>>> = RefCell::default();
        server.on(move |_, packet: Packet<M>| {
            let from = packet.from;
            let ready = if is_reliable {
                incoming.borrow_mut().entry((from, packet.session)).or_default().accept(packet)
            } else {
                vec![packet.message]
            };
            // Fails if the process has ended.
            ready.into_iter().for_each(|message| _ = arrived.send(Event::Received { from, message }));
            async {}
        });
        let session = random_u64();
        (Rc::new(Channels { config, session, outgoing: RefCell::default(), events }), received)
    }

    /// Sends a message to another process.
    pub fn send(self: &Rc<Self>, to: u32, message: M) {
        let Some(address) = self.config.processes.get(to as usize).cloned() else { return };
        let number = self.outgoing.borrow_mut().entry(to).or_default().add();
        let Config { process: from, retry, is_reliable, .. } = self.config;
        let oldest = self.oldest(to);
        let packet = Packet { from, session: self.session, number, oldest, message: message.clone() };
        let channels = self.clone();
        drop(spawn(async move {
            if !is_reliable {
                _ = stormglass_sim::net::rpc::call(address, &packet, retry.reply).await;
                return;
            }
            let update = |packet: &mut Packet<M>| packet.oldest = channels.oldest(to);
            let sent = retry::call(&address, packet, retry, update).await;
            if let Some(outgoing) = channels.outgoing.borrow_mut().get_mut(&to) {
                outgoing.unacknowledged.remove(&number);
            }
            if sent.is_err() {
                _ = channels.events.send(Event::Undelivered { to, message });
            }
        }));
    }

    fn oldest(&self, to: u32) -> u64 {
        let outgoing = self.outgoing.borrow();
        outgoing.get(&to).and_then(|outgoing| outgoing.unacknowledged.first().copied()).unwrap_or_default()
    }
}

/// The messages to one process.
#[derive(Debug, Default)]
struct Outgoing {
    last: u64,
    unacknowledged: BTreeSet<u64>,
}

impl Outgoing {
    /// Returns the number of a new message.
    fn add(&mut self) -> u64 {
        self.last += 1;
        self.unacknowledged.insert(self.last);
        self.last
    }
}

/// The messages from one process.
#[derive(Debug)]
struct Incoming<M> {
    /// The number of the next message.
    next: u64,
    /// Messages that have overtaken others.
    early: BTreeMap<u64, M>,
}

impl<M> Default for Incoming<M> {
    fn default() -> Self {
        Incoming { next: 1, early: BTreeMap::new() }
    }
}

impl<M> Incoming<M> {
    /// Adds a message, and returns those whose turn it is.
    fn accept(&mut self, packet: Packet<M>) -> Vec<M> {
        if packet.number >= self.next {
            self.early.insert(packet.number, packet.message);
        }
        let mut ready = Vec::new();
        while let Some(first) = self.early.first_entry() {
            // Missing messages before the oldest one were given up, or received by an earlier process.
            if *first.key() > self.next.max(packet.oldest) {
                break;
            }
            self.next = first.key() + 1;
            ready.push(first.remove());
        }
        self.next = self.next.max(packet.oldest);
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_once_and_in_order() {
        const NONE: [u64; 0] = [];
        let mut incoming = Incoming::default();
        let mut accept =
            |number, oldest| incoming.accept(Packet { from: 0, session: 0, number, oldest, message: number });
        assert_eq!(accept(2, 1), NONE);
        assert_eq!(accept(2, 1), NONE);
        assert_eq!(accept(1, 1), [1, 2]);
        assert_eq!(accept(1, 1), NONE);
        assert_eq!(accept(4, 3), NONE);
        assert_eq!(accept(6, 4), [4], "the third message was given up");
        assert_eq!(accept(3, 3), NONE);
        assert_eq!(accept(5, 5), [5, 6]);
    }
}
