//! The ports on which nodes receive datagrams and calls.

use std::net::SocketAddr;
use std::task::Waker;

use super::messages::Inbox;
use super::{Protocol, Waiters};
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

    fn node(self) -> NodeId {
        NodeId::at((self.0 >> 16) as u32 as usize)
    }
}

/// The slot number that means "no port".
pub(super) const NO_PORT: u32 = u32::MAX;

/// An open port, or a free slot.
pub(crate) struct Port {
    pub(crate) name: PortName,
    generation: u32,
    /// The only address from which datagrams are accepted, if the socket is connected.
    pub(crate) peer: Option<SocketAddr>,
    /// Whether the port is at a loopback address, which only its own node reaches.
    pub(crate) is_loopback: bool,
    /// Whether "port unreachable" has arrived from the peer. The next operation returns that error.
    pub(crate) is_refused: bool,
    pub(crate) inbox: Inbox,
    pub(crate) waiters: Waiters,
}

pub(crate) struct Ports {
    slots: Vec<Port>,
    free: Vec<u32>,
}

impl Ports {
    pub(crate) const fn new() -> Ports {
        Ports { slots: Vec::new(), free: Vec::new() }
    }

    pub(crate) fn open(&mut self, name: PortName) -> PortKey {
        let index = self.free.pop().unwrap_or_else(|| {
            let (inbox, waiters) = (Inbox::EMPTY, Waiters::default());
            let (is_loopback, is_refused) = (false, false);
            self.slots.push(Port {
                name,
                generation: 0,
                peer: None,
                is_loopback,
                is_refused,
                inbox,
                waiters,
            });
            self.slots.len() as u32 - 1
        });
        let port = &mut self.slots[index as usize];
        (port.name, port.peer) = (name, None);
        (port.is_loopback, port.is_refused) = (false, false);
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

    /// Returns the port in a slot, if it can be reached from its own node or from another one. There is none in
    /// [`NO_PORT`].
    #[inline(always)]
    pub(crate) fn reachable(&mut self, index: u32, is_own_node: bool) -> Option<&mut Port> {
        self.slots.get_mut(index as usize).filter(|port| is_own_node || !port.is_loopback)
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
            .filter(|(_, port)| port.name != PortName::NONE && port.name.node() == node);
        ports.map(|(index, port)| PortKey { index: index as u32, generation: port.generation }).collect()
    }

    /// Frees the slot of a port whose inbox is empty.
    pub(super) fn close(&mut self, key: PortKey) {
        let port = self.at(key.index);
        port.generation = port.generation.wrapping_add(1);
        port.name = PortName::NONE;
        self.free.push(key.index);
    }

    /// Closes all ports, at the end of a world whose messages were released. Slots are free in ascending order
    /// afterwards.
    pub(crate) fn clear(&mut self, wakers: &mut Vec<Waker>) {
        self.free.clear();
        for (index, port) in self.slots.iter_mut().enumerate().rev() {
            port.generation = port.generation.wrapping_add(1);
            port.name = PortName::NONE;
            port.inbox = Inbox::EMPTY;
            port.waiters.drain_into(wakers);
            self.free.push(index as u32);
        }
    }
}
