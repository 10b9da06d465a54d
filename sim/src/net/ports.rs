//! The ports of a node: binding, ephemeral ports, closing, and "port unreachable".

use std::io;
use std::net::SocketAddr;
use std::task::Waker;

use crate::NodeId;
use crate::engine::{CONTEXT, WorldState, fenced_error};
use crate::network::{Content, PortKey, Protocol};

/// Opens a port of the running node for datagrams or calls. Returns it with its address.
pub(super) fn open_port(protocol: Protocol, address: SocketAddr) -> io::Result<(PortKey, SocketAddr)> {
    CONTEXT.with(|context| {
        if context.fenced.get() {
            return Err(fenced_error());
        }
        let world = &mut *context.world.borrow_mut();
        let node = context.node.get();
        world.check_bind(node, address)?;
        let number = world.claim_port(protocol, node, address.port())?;
        let port = world.net.open_port(protocol, node, number);
        if let Some(port) = world.net.ports.get(port) {
            port.is_loopback = address.ip().is_loopback();
        }
        Ok((port, SocketAddr::new(world.local_ip(node, address), number)))
    })
}

/// Closes a port, unless its node or the world has ended.
pub(super) fn close_port(port: PortKey) {
    let _ = CONTEXT.try_with(|context| {
        let world = &mut *context.world.borrow_mut();
        world.net.close_port(port, &mut world.wakers);
    });
}

impl WorldState {
    /// Returns a free port of a node: `wanted`, or an ephemeral port if `wanted` is 0.
    pub(crate) fn claim_port(&mut self, protocol: Protocol, node: NodeId, wanted: u16) -> io::Result<u16> {
        // Outside of a world calls use TCP, so the two share their port numbers.
        let protocols: &[Protocol] = match protocol {
            Protocol::Datagram => &[Protocol::Datagram],
            Protocol::Stream | Protocol::Call => &[Protocol::Stream, Protocol::Call],
        };
        let taken = |world: &WorldState, port| {
            protocols.iter().any(|protocol| world.net.bound(*protocol, node, port).is_some())
        };
        if wanted != 0 {
            if taken(self, wanted) {
                let message = format!("port {wanted} of node '{}' is taken", self.node_name(node));
                return Err(io::Error::new(io::ErrorKind::AddrInUse, message));
            }
            return Ok(wanted);
        }
        const FIRST: u16 = 49_152;
        for _ in FIRST..=u16::MAX {
            let next = &mut self.nodes[node.index()].next_port;
            let port = FIRST + *next % (u16::MAX - FIRST + 1);
            *next = next.wrapping_add(1);
            if !taken(self, port) {
                return Ok(port);
            }
        }
        let message = format!("node '{}' has no free port", self.node_name(node));
        Err(io::Error::new(io::ErrorKind::AddrInUse, message))
    }

    /// Answers a datagram for which there is no socket, as a kernel does with ICMP. Only a connected socket learns of it.
    #[cold]
    pub(super) fn report_closed_port(&mut self, (from, source): (NodeId, u16), (to, target): (NodeId, u16)) {
        let Some(sender) = self.net.bound(Protocol::Datagram, from, source) else { return };
        if self.net.ports.at(sender).peer == Some(SocketAddr::new(self.nodes[to.index()].ip, target)) {
            let label = self.net.label("icmp", false);
            self.transmit(to, from, label, Content::Unreachable { port: source }, Vec::new());
        }
    }

    /// Delivers "port unreachable" for a datagram that this port sent.
    #[cold]
    pub(crate) fn refusal_arrives(&mut self, index: u32, node: NodeId, port: u16) -> Option<Waker> {
        self.net.messages.release(index);
        let port = self.net.bound(Protocol::Datagram, node, port)?;
        let port = self.net.ports.at(port);
        port.is_refused = true;
        port.waiters.take(&mut self.wakers)
    }
}
