//! The ports of a node: binding, ephemeral ports and closing.

use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::NodeId;
use crate::engine::{CONTEXT, WorldState, fenced_error};
use crate::model::network::{Binding, PortKey, PortName, Protocol, Role};
use crate::model::random::mix;

/// Opens a port of the running node for datagrams or calls. Returns it with its address.
pub(crate) fn open_port(protocol: Protocol, address: SocketAddr) -> io::Result<(PortKey, SocketAddr)> {
    CONTEXT.with(|context| {
        if context.fenced.get() {
            return Err(fenced_error());
        }
        let world = &mut *context.world.borrow_mut();
        let node = context.node.get();
        let binding = Binding::exclusive(address.ip(), Role::Reserved);
        let number = world.claim_port(protocol, node, address.port(), &binding)?;
        let port = world.net.open_port(protocol, node, number, binding);
        world.nodes[node.index()].observed.has_served_calls |=
            protocol == Protocol::Call && address.port() != 0;
        if let Some(port) = world.net.ports.get(port).filter(|_| !address.ip().is_loopback()) {
            port.name = PortName::new(protocol, node, number);
        }
        Ok((port, SocketAddr::new(address.ip(), number)))
    })
}

/// Closes a port, unless its node or the world has ended.
pub(crate) fn close_port(port: PortKey) {
    let _ = CONTEXT.try_with(|context| {
        let world = &mut *context.world.borrow_mut();
        world.net.close_port(port, &mut world.wakers);
    });
}

impl WorldState {
    /// Returns a port of a node that a socket may bind: `wanted`, or an ephemeral port if `wanted` is 0.
    pub(crate) fn claim_port(
        &mut self,
        protocol: Protocol,
        node: NodeId,
        wanted: u16,
        new: &Binding,
    ) -> io::Result<u16> {
        let ip = new.scope.ip;
        let is_group = ip.is_multicast() || matches!(ip, IpAddr::V4(ip) if ip.octets()[1..] == [255; 3]);
        if !is_group || protocol != Protocol::Datagram {
            self.check_bind(node, ip)?;
        }
        if wanted != 0 {
            if self.net.bindings.of(protocol.port(node, wanted)).any(|held| held.excludes(new)) {
                let message = format!("port {wanted} of node '{}' is taken", self.node_name(node));
                return Err(io::Error::new(io::ErrorKind::AddrInUse, message));
            }
            return Ok(wanted);
        }
        const FIRST: u16 = 49_152;
        // Linux begins its search at a random port, so one that was just closed may be given out again.
        let own = &self.nodes[node.index()];
        let start = if own.executable.is_some() { self.flow(node, own.next_port) as u16 } else { 0 };
        for _ in FIRST..=u16::MAX {
            let next = &mut self.nodes[node.index()].next_port;
            let port = FIRST + next.wrapping_add(start) % (u16::MAX - FIRST + 1);
            *next = next.wrapping_add(1);
            if !self.net.bindings.is_bound(protocol.port(node, port)) {
                return Ok(port);
            }
        }
        let message = format!("node '{}' has no free port", self.node_name(node));
        Err(io::Error::new(io::ErrorKind::AddrInUse, message))
    }

    /// Returns a hash of a message's source, which chooses among the sockets that share a port. It depends on the seed.
    pub(crate) fn flow(&self, from: NodeId, source: u16) -> u64 {
        mix(self.chance.hash_key() ^ mix(self.nodes[from.index()].key ^ u64::from(source)))
    }
}
