//! The ports on which nodes receive datagrams and calls.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::task::Waker;

use super::messages::Inbox;
use super::{BindingKey, Protocol, Waiters, Watch};
use crate::NodeId;

/// The slot of a port and the generation of the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PortKey {
    pub(super) index: u32,
    generation: u32,
}

/// The error for a port that was closed.
pub(crate) struct Closed;

/// A protocol, a node and the number of a port, in 64 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PortName(u64);

impl PortName {
    /// No port.
    const NONE: PortName = PortName(u64::MAX);

    #[inline]
    pub(crate) fn new(protocol: Protocol, node: NodeId, number: u16) -> PortName {
        PortName((protocol as u64) << 48 | (node.index() as u64) << 16 | u64::from(number))
    }

    /// Returns the name of this port in the table of bindings.
    pub(super) fn as_bound(self) -> PortName {
        let is_call = self.0 >> 48 == Protocol::Call as u64;
        if is_call { Protocol::Call.port(self.node(), self.number()) } else { self }
    }

    pub(crate) fn number(self) -> u16 {
        self.0 as u16
    }

    pub(super) fn node(self) -> NodeId {
        NodeId::at((self.0 >> 16) as u32 as usize)
    }
}

/// The slot number that means "no port".
pub(super) const NO_PORT: u32 = u32::MAX;

/// An open port, or a free slot.
pub(crate) struct Port {
    /// The name under which messages find the port without the table of bindings, if they may.
    pub(crate) name: PortName,
    /// `None` for a free slot.
    pub(crate) binding: Option<BindingKey>,
    generation: u32,
    /// The only address from which datagrams are accepted, if the socket is connected.
    pub(crate) peer: Option<SocketAddr>,
    /// The limit and the observers of a process's socket.
    pub(crate) buffer: Option<Box<ReceiveBuffer>>,
    /// Whether "port unreachable" has arrived from the peer. The next operation returns that error.
    pub(crate) is_refused: bool,
    pub(crate) inbox: Inbox,
    pub(crate) waiters: Waiters,
}

impl Port {
    /// Returns the queue of errors, if the socket has one.
    pub(crate) fn errors(&mut self) -> Option<&mut VecDeque<Refusal>> {
        self.buffer.as_mut()?.errors.as_mut()
    }

    fn vacate(&mut self, wakers: &mut Vec<Waker>) {
        self.generation = self.generation.wrapping_add(1);
        (self.name, self.binding) = (PortName::NONE, None);
        self.waiters.drain_into(wakers);
        self.buffer = None;
    }
}

/// The memory that the unread datagrams of a socket may take.
#[derive(Debug)]
pub(crate) struct ReceiveBuffer {
    pub(crate) capacity: usize,
    pub(crate) used: usize,
    pub(crate) watch: Watch,
    /// `None` without `IP_RECVERR`.
    pub(crate) errors: Option<VecDeque<Refusal>>,
    pub(crate) memberships: Vec<Membership>,
    /// Whether it also gets the multicast groups that only other sockets of its node have joined, for IPv4 and IPv6.
    pub(crate) takes_all_groups: [bool; 2],
}

/// A multicast group on one interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub(crate) group: IpAddr,
    pub(crate) is_on_loopback: bool,
}

/// A datagram that was answered with "port unreachable", as far as the answer quotes it.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) target: SocketAddr,
    pub(crate) bytes: Vec<u8>,
}

impl ReceiveBuffer {
    /// Returns about what Linux charges for a datagram: its allocation, with headers, and the control block.
    pub(crate) fn cost(length: usize) -> usize {
        match length + 380 {
            ..=576 => 832,
            size @ ..=16_384 => size.next_power_of_two() + 256,
            _ => length + 832,
        }
    }
}

pub(crate) struct Ports {
    slots: Vec<Port>,
    free: Vec<u32>,
}

impl Ports {
    pub(crate) const fn new() -> Ports {
        Ports { slots: Vec::new(), free: Vec::new() }
    }

    /// Returns the slot that the next port gets.
    pub(super) fn next_slot(&self) -> u32 {
        self.free.last().copied().unwrap_or(self.slots.len() as u32)
    }

    pub(super) fn open(&mut self, binding: BindingKey) -> PortKey {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Port {
                name: PortName::NONE,
                binding: None,
                generation: 0,
                peer: None,
                buffer: None,
                is_refused: false,
                inbox: Inbox::EMPTY,
                waiters: Waiters::default(),
            });
            self.slots.len() as u32 - 1
        });
        let port = &mut self.slots[index as usize];
        (port.binding, port.peer, port.is_refused) = (Some(binding), None, false);
        PortKey { index, generation: port.generation }
    }

    /// Returns an open port; `None` if it was closed.
    #[inline]
    pub(crate) fn get(&mut self, key: PortKey) -> Option<&mut Port> {
        self.slots.get_mut(key.index as usize).filter(|port| port.generation == key.generation)
    }

    /// Returns the port in a slot.
    #[inline]
    pub(crate) fn at(&mut self, index: u32) -> &mut Port {
        &mut self.slots[index as usize]
    }

    /// Returns the port in a slot. There is none in [`NO_PORT`].
    #[inline(always)]
    pub(crate) fn in_slot(&mut self, index: u32) -> Option<&mut Port> {
        self.slots.get_mut(index as usize)
    }

    /// Returns the peer of the port in a slot.
    pub(crate) fn peer(&self, index: u32) -> Option<SocketAddr> {
        self.slots[index as usize].peer
    }

    /// Returns whether the port in a slot is open and has this name.
    #[inline]
    pub(crate) fn has_name(&self, index: u32, name: PortName) -> bool {
        self.slots.get(index as usize).is_some_and(|port| port.name == name)
    }

    /// Returns the open ports of a node.
    pub(crate) fn of_node(&self, node: NodeId) -> Vec<PortKey> {
        let ports = self
            .slots
            .iter()
            .enumerate()
            .filter(|(_, port)| port.binding.is_some_and(|it| it.name.node() == node));
        ports.map(|(index, port)| PortKey { index: index as u32, generation: port.generation }).collect()
    }

    /// Returns the numbers of the open ports of a node.
    pub(crate) fn numbers_of(&self, node: NodeId) -> impl Iterator<Item = u16> {
        let names = self.slots.iter().filter_map(|port| Some(port.binding?.name));
        names.filter(move |name| name.node() == node).map(PortName::number)
    }

    /// Frees the slot of a port whose inbox is empty.
    pub(super) fn close(&mut self, key: PortKey, wakers: &mut Vec<Waker>) {
        self.at(key.index).vacate(wakers);
        self.free.push(key.index);
    }

    /// Closes all ports, at the end of a world whose messages were released. Slots are free in ascending order
    /// afterwards.
    pub(crate) fn clear(&mut self, wakers: &mut Vec<Waker>) {
        self.free.clear();
        for (index, port) in self.slots.iter_mut().enumerate().rev() {
            port.vacate(wakers);
            port.inbox = Inbox::EMPTY;
            self.free.push(index as u32);
        }
    }
}
