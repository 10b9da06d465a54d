//! The network of a test: it carries messages over the world's links, between the nodes that their names stand for.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_harness::internal::Failure;
use stormglass_harness::{Verdict, Violation};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::sync::Notify;
use stormglass_sim::{NodeId, World};

use super::journal::Journal;
use super::message::{Message, Packet};
use super::settings::{Distribution, Settings};

/// Far from the ports that a program might open itself.
const PORT: u16 = 19_999;

/// The least latency. Without one, time would stand still while two nodes answer each other.
const MIN_LATENCY: Duration = Duration::from_micros(50);

/// How much a constant latency varies, so that seeds differ in the order of messages from different senders.
const JITTER: Duration = Duration::from_micros(200);

/// Clones are the same network.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) world: World,
    pub(super) journal: Rc<RefCell<Journal>>,
    /// Notified of a breach of the protocol.
    pub(super) breached: Rc<Notify>,
    members: Rc<RefCell<BTreeMap<String, NodeId>>>,
    next_id: Rc<Cell<u64>>,
}

impl Network {
    pub(super) fn new(world: World, journal: Rc<RefCell<Journal>>) -> Network {
        Network { world, journal, breached: Rc::default(), members: Rc::default(), next_id: Rc::default() }
    }

    pub(super) fn join(&self, name: &str, node: NodeId) {
        self.members.borrow_mut().insert(name.to_owned(), node);
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.members.borrow().contains_key(name)
    }

    /// Sends a message from the current node. Its receiver must have joined.
    pub(super) fn send(&self, message: Message) {
        let message = message.numbered(self.next_id.replace(self.next_id.get() + 1));
        self.journal.borrow_mut().sent(self.world.now(), &message);
        let ip = self.world.ip(self.members.borrow()[&message.dest]);
        // The first poll sends the request, and no reply is awaited.
        _ = rpc::call(std::net::SocketAddr::new(ip, PORT), &Packet(message.line), Duration::from_secs(1))
            .now_or_never();
    }

    /// Passes each message for the current node to `deliver`.
    pub(super) async fn receive(&self, mut deliver: impl FnMut(Message)) {
        let listening = rpc::listen::<Packet>(std::net::SocketAddr::from(([0; 4], PORT))).await;
        let mut port = listening.expect("the port is free when a node starts");
        while let Ok(call) = port.next().await {
            let message = Message::parse(call.request().0.as_bytes()).expect("links change no message");
            self.journal.borrow_mut().received(self.world.now(), &message);
            deliver(message);
        }
    }

    /// Reports that a node has broken the protocol, which ends the run.
    pub(super) fn breach(&self, claim: &str, witness: String) {
        self.end(Failure::new(Verdict::Safety, Violation::new("claim", claim, witness)));
    }

    /// Ends the run. The first reason counts.
    pub(super) fn end(&self, reason: Failure) {
        self.journal.borrow_mut().breach.get_or_insert(reason);
        self.breached.notify_one();
    }
}

/// Returns the link between a client and a node. It is quick, because latency there would hide anomalies.
pub(super) fn client_link() -> LinkConfig {
    LinkConfig { fifo: true, ..LinkConfig::with_latency(Latency::Uniform(MIN_LATENCY, MIN_LATENCY + JITTER)) }
}

/// Returns the link between two nodes, or a node and a service.
pub(super) fn server_link(settings: &Settings) -> LinkConfig {
    let mean = Duration::from_millis(settings.latency);
    let min = MIN_LATENCY;
    let latency = match settings.latency_dist {
        Distribution::Constant => Latency::Uniform(min + mean, min + mean + JITTER),
        Distribution::Uniform => Latency::Uniform(min, min + 2 * mean + JITTER),
        Distribution::Exponential => Latency::Exponential { min, mean: mean + JITTER / 2 },
    };
    LinkConfig { fifo: settings.latency_dist == Distribution::Constant, ..LinkConfig::with_latency(latency) }
}
