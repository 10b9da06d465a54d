//! The simulated network as data: messages in flight, links, bound ports, and the protocols' state.
//!
//! Nothing here depends on the engine. The module `net` has the users' interface and the engine's part: it sends
//! and delivers messages.

mod bindings;
mod calls;
mod counters;
mod host;
mod message;
mod messages;
mod ports;
mod rules;
pub(crate) mod tcp;
mod waiters;
mod watch;

pub use counters::{Counters, Tally};
pub use message::Envelope;
pub use rules::{Fate, Rule, RuleId};

pub(crate) use bindings::{Binding, BindingKey, Bindings, Reuse, Role, Scope};
pub(crate) use calls::Calls;
pub(crate) use host::{Host, Route, first_address};
pub(crate) use message::{Buffer, CallKey, Content, Header, Label, Message, Packet, Status};
pub(crate) use messages::{Messages, POOLED_BYTES};
pub(crate) use ports::{Closed, Membership, Port, PortKey, PortName, Ports, ReceiveBuffer, Refusal};
pub(crate) use rules::Rules;
pub(crate) use waiters::Waiters;
pub(crate) use watch::Watch;

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv6Addr};
use std::task::Waker;

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::NodeId;
use crate::model::link::{Backlog, Delay, Link, LinkConfig, Wire};
use ports::NO_PORT;
use tcp::Streams;

/// The protocol of a socket. Each protocol has its own port numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Protocol {
    Datagram,
    Stream,
    Call,
}

impl Protocol {
    /// Returns the name under which a port is in the table of bindings. Outside of a world calls use TCP, so the two
    /// share their port numbers.
    pub(crate) fn port(self, node: NodeId, number: u16) -> PortName {
        PortName::new(if self == Protocol::Call { Protocol::Stream } else { self }, node, number)
    }
}

/// The state of the network of a world.
pub(crate) struct Net {
    /// The links. Those from node *i* begin at index *i* × `stride`.
    links: Vec<Link>,
    stride: usize,
    wires: Vec<Wire>,
    /// The backlogs of the links with `fifo` or `bandwidth`.
    backlogs: FxHashMap<(NodeId, NodeId), Backlog>,
    pub(crate) messages: Messages,
    /// The messages on held links.
    pub(crate) waiting: Vec<u32>,
    /// The names of the types of messages.
    kinds: Vec<&'static str>,
    /// The counters of each type: one for its messages, and one for the replies.
    tallies: Vec<Tally>,
    /// The index of the type of message that was sent last.
    last_kind: u16,
    /// The label of datagrams, once there was one.
    datagram_kind: Option<Label>,
    pub(crate) rules: Rules,
    /// The nodes with an address other than the default.
    pub(crate) addresses: FxHashMap<IpAddr, NodeId>,
    /// Whether each node has a second address, of IPv6.
    pub(crate) has_ipv6: bool,
    /// The multicast groups of IPv6 to which datagrams were sent.
    pub(crate) groups_v6: Vec<Ipv6Addr>,
    pub(crate) ports: Ports,
    pub(crate) bindings: Bindings,
    /// While a system call runs: its messages to its own node, which arrive before it returns.
    pub(crate) immediate: Option<VecDeque<u32>>,
    pub(crate) calls: Calls,
    pub(crate) streams: Streams,
}

impl Net {
    pub(crate) const fn new() -> Net {
        Net {
            links: Vec::new(),
            stride: 8,
            wires: Vec::new(),
            backlogs: FxHashMap::with_hasher(FxBuildHasher),
            messages: Messages::new(),
            waiting: Vec::new(),
            kinds: Vec::new(),
            tallies: Vec::new(),
            last_kind: 0,
            datagram_kind: None,
            rules: Rules::new(),
            addresses: FxHashMap::with_hasher(FxBuildHasher),
            has_ipv6: false,
            groups_v6: Vec::new(),
            ports: Ports::new(),
            bindings: Bindings::new(),
            immediate: None,
            calls: Calls::new(),
            streams: Streams::new(),
        }
    }

    /// Ends a world. Returns its rules and adds its wakers to `wakers`, because both are user code.
    pub(crate) fn end(&mut self, wakers: &mut Vec<Waker>) -> Rules {
        self.messages.clear();
        self.waiting.clear();
        self.ports.clear(wakers);
        self.calls.clear(wakers);
        wakers.append(&mut self.streams.reset());
        std::mem::take(&mut self.rules)
    }

    /// Prepares for a world whose links have the configuration `default`.
    pub(crate) fn reset(&mut self, default: &LinkConfig) {
        self.links.clear();
        self.wires.clear();
        self.wires.push(default.clone().into());
        self.backlogs.clear();
        self.kinds.clear();
        self.tallies.clear();
        self.datagram_kind = None;
        self.addresses.clear();
        self.has_ipv6 = false;
        self.groups_v6.clear();
        self.bindings.clear();
        self.immediate = None;
    }

    /// Makes space for the links of another node.
    pub(crate) fn add_node(&mut self, count: usize) {
        if count > self.stride {
            let wide = self.stride * 2;
            let mut links = vec![Link::NEW; wide * wide];
            for (index, link) in self.links.drain(..).enumerate() {
                links[index / self.stride * wide + index % self.stride] = link;
            }
            (self.links, self.stride) = (links, wide);
        } else if self.links.is_empty() {
            self.links.resize(self.stride * self.stride, Link::NEW);
        }
    }

    #[inline]
    pub(crate) fn link(&self, from: NodeId, to: NodeId) -> &Link {
        &self.links[from.index() * self.stride + to.index()]
    }

    #[inline]
    pub(crate) fn link_mut(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        &mut self.links[from.index() * self.stride + to.index()]
    }

    /// Returns the configuration of a link.
    pub(crate) fn wire(&self, from: NodeId, to: NodeId) -> &Wire {
        &self.wires[self.link(from, to).config as usize]
    }

    /// Returns whether a link may keep the order of its messages.
    pub(crate) fn has_fifo(&self) -> bool {
        self.wires.iter().any(|wire| wire.config.fifo)
    }

    pub(crate) fn backlog(&mut self, from: NodeId, to: NodeId) -> &mut Backlog {
        self.backlogs.entry((from, to)).or_default()
    }

    /// Caches the delay of a link for the fast path, if the link has no faults.
    pub(crate) fn remember_delay(&mut self, from: NodeId, to: NodeId) {
        let wire = self.wire(from, to);
        let (least, delays) = match wire.delay {
            _ if !wire.plain || !self.rules.is_empty() => return,
            Delay::Constant(delay) => (delay, 1),
            Delay::Uniform(least, delays @ 2..) => (least, delays),
            _ => return,
        };
        let link = self.link_mut(from, to);
        (link.least_delay, link.delays) = (least, delays);
    }

    /// Adds a rule, which disables the fast path of all links.
    pub(crate) fn add_rule(&mut self, rule: Rule) -> RuleId {
        self.links.iter_mut().for_each(|link| link.delays = 0);
        self.rules.add(rule)
    }

    /// Sets the configuration of all links, including those that had their own.
    pub(crate) fn configure_all(&mut self, config: LinkConfig) {
        self.wires.clear();
        self.wires.push(config.into());
        self.links.iter_mut().for_each(|link| (link.config, link.delays) = (0, 0));
    }

    pub(crate) fn configure(&mut self, from: NodeId, to: NodeId, config: LinkConfig) {
        self.link_mut(from, to).delays = 0;
        let own = self.link(from, to).config as usize;
        if own != 0 {
            self.wires[own] = config.into();
            return;
        }
        self.wires.push(config.into());
        self.link_mut(from, to).config = self.wires.len() as u32 - 1;
    }

    /// Opens a port for datagrams or calls. The role of `binding` is replaced.
    pub(crate) fn open_port(
        &mut self,
        protocol: Protocol,
        node: NodeId,
        port: u16,
        binding: Binding,
    ) -> PortKey {
        let index = self.ports.next_slot();
        let role = if protocol == Protocol::Call { Role::Calls(index) } else { Role::Datagrams(index) };
        let key = self.bindings.add(protocol.port(node, port), Binding { role, ..binding });
        self.ports.open(key)
    }

    /// Closes a port for datagrams or calls, unless it is closed already, and releases its messages.
    pub(crate) fn close_port(&mut self, key: PortKey, wakers: &mut Vec<Waker>) {
        let Some(port) = self.ports.get(key) else { return };
        while let Some(message) = self.messages.dequeue(&mut port.inbox) {
            self.messages.release(message);
        }
        if let Some(binding) = port.binding {
            self.bindings.remove(binding);
        }
        self.ports.close(key, wakers);
    }

    /// Returns the slot of the port that alone receives at the public address of a node, without options; [`NO_PORT`]
    /// if there is none. `last` is the link's cached slot, which saves most look-ups.
    #[inline(always)]
    pub(crate) fn listener(&mut self, last: u32, from: NodeId, to: NodeId, name: PortName) -> u32 {
        if self.ports.has_name(last, name) { last } else { self.find_listener(from, to, name) }
    }

    #[cold]
    fn find_listener(&mut self, from: NodeId, to: NodeId, name: PortName) -> u32 {
        let found = self.bindings.of(name.as_bound()).find_map(|binding| match binding.role {
            Role::Calls(slot) | Role::Datagrams(slot) => {
                Some(slot).filter(|&it| self.ports.has_name(it, name))
            }
            Role::Reserved | Role::Listener(_) => None,
        });
        let Some(port) = found else { return NO_PORT };
        self.link_mut(from, to).port = port;
        port
    }

    /// Removes the first message from the inbox of a port. If there is none, the port keeps the waker.
    ///
    /// # Errors
    /// If the port was closed.
    #[inline]
    pub(crate) fn receive(&mut self, key: PortKey, waker: &Waker) -> Result<Option<u32>, Closed> {
        let port = self.ports.get(key).ok_or(Closed)?;
        let message = self.messages.dequeue(&mut port.inbox);
        if message.is_none() {
            port.waiters.add(waker);
        }
        Ok(message)
    }

    /// Returns the label of datagrams.
    #[inline(always)]
    pub(crate) fn datagram_label(&mut self) -> Label {
        match self.datagram_kind {
            Some(label) => label,
            None => self.first_datagram(),
        }
    }

    #[cold]
    fn first_datagram(&mut self) -> Label {
        let label = self.label("udp", false);
        self.datagram_kind = Some(label);
        label
    }

    /// Returns the label of a type of message.
    #[inline(always)]
    pub(crate) fn label(&mut self, name: &'static str, reply: bool) -> Label {
        match self.kinds.get(self.last_kind as usize) {
            Some(kind) if std::ptr::eq(*kind, name) => {}
            _ => self.last_kind = self.kind(name),
        }
        Label(self.last_kind * 2 + u16::from(reply))
    }

    /// Returns the index of a type of message.
    #[inline(never)]
    fn kind(&mut self, name: &'static str) -> u16 {
        // Comparing pointers is faster, but equal strings may have different ones.
        let same = self.kinds.iter().position(|kind| std::ptr::eq(*kind, name));
        let known = same.or_else(|| self.kinds.iter().position(|kind| *kind == name));
        let index = known.unwrap_or_else(|| {
            self.kinds.push(name);
            self.tallies.extend([Tally::default(); 2]);
            self.kinds.len() - 1
        });
        index as u16
    }

    #[inline]
    pub(crate) fn tally(&mut self, label: Label) -> &mut Tally {
        &mut self.tallies[usize::from(label.0)]
    }

    /// Returns the types of messages, each with its counters and those of the replies.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = (&'static str, &[Tally])> {
        self.kinds.iter().copied().zip(self.tallies.chunks(2))
    }

    pub(crate) fn kind_name(&self, label: Label) -> &'static str {
        self.kinds[label.index()]
    }
}
