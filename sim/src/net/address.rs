//! Addresses and host names.
//!
//! Node number *n* of a world has the address `10.x.y.z`, whose last three bytes are *n* + 1, unless it was
//! created with another. Its name resolves to this address. Each node also has the loopback addresses, which
//! only it reaches: 127.0.0.0/8 and `::1`. `localhost` is 127.0.0.1. [`World::enable_ipv6`](crate::World::enable_ipv6)
//! gives each node a second address.
//!
//! A port without a host, such as `":7000"`, is the safe default of a server that runs both ways. In a world it
//! stands for every address of the node, and on a real machine for 127.0.0.1 alone.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::NodeId;
use crate::engine::{CONTEXT, WorldState, is_simulated};
use crate::model::network::{Host, first_address};

/// A peer: an address, or a name and a port (`"server:7000"`), which is resolved at each use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// An address.
    Address(SocketAddr),
    /// A host's name (a node's, in a world) and a port. Without a name it is every address of the node in a world, and
    /// loopback outside.
    Name(String, u16),
    /// Text that is neither. Using it is an error whose message contains the text.
    Malformed(String),
}

impl From<SocketAddr> for Target {
    #[inline]
    fn from(address: SocketAddr) -> Self {
        Target::Address(address)
    }
}

impl From<(&str, u16)> for Target {
    fn from((host, port): (&str, u16)) -> Self {
        match host.parse() {
            Ok(ip) => Target::Address(SocketAddr::new(ip, port)),
            Err(_) => Target::Name(host.to_owned(), port),
        }
    }
}

impl From<(IpAddr, u16)> for Target {
    fn from(address: (IpAddr, u16)) -> Self {
        Target::Address(address.into())
    }
}

impl From<&str> for Target {
    fn from(text: &str) -> Self {
        // Fast path for the most common bind address. Integer parsing would accept a sign, which a port must
        // not have.
        if let Some(port) = text.strip_prefix("0.0.0.0:")
            && !port.starts_with('+')
            && let Ok(port) = port.parse()
        {
            return Target::Address((Ipv4Addr::UNSPECIFIED, port).into());
        }
        // Skip parsing if the first character shows that this is a host name.
        if text.starts_with(|c: char| c.is_ascii_digit() || c == '[')
            && let Ok(address) = text.parse()
        {
            return Target::Address(address);
        }
        match text.rsplit_once(':').map(|(host, port)| (host, port.parse())) {
            Some((host, Ok(port))) => Target::Name(host.to_owned(), port),
            _ => Target::Malformed(text.to_owned()),
        }
    }
}

impl From<&String> for Target {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<String> for Target {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<&Target> for Target {
    fn from(target: &Target) -> Self {
        target.clone()
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Target::Address(address) => address.fmt(f),
            Target::Name(host, port) => write!(f, "{host}:{port}"),
            Target::Malformed(text) => f.write_str(text),
        }
    }
}

impl Target {
    /// Resolves the name, in a world or with the system's resolver.
    pub(crate) async fn resolve(&self) -> io::Result<SocketAddr> {
        if is_simulated() {
            return CONTEXT.with(|context| context.world.borrow().resolve(self));
        }
        match self {
            Target::Address(address) => Ok(*address),
            Target::Malformed(text) => Err(malformed(text)),
            Target::Name(host, port) if host.is_empty() => Ok((Ipv4Addr::LOCALHOST, *port).into()),
            Target::Name(host, port) => {
                let mut found = tokio::net::lookup_host((host.as_str(), *port)).await?;
                found.next().ok_or_else(|| unknown_host(host))
            }
        }
    }
}

fn malformed(text: &str) -> io::Error {
    let message = format!("'{text}' is not an address: write host:port or ip:port");
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

fn unknown_host(host: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("no host has the name '{host}'"))
}

/// Resolves a target: to the address of a node in a world, with the system's resolver outside.
pub async fn lookup_host(target: impl Into<Target>) -> io::Result<impl Iterator<Item = SocketAddr>> {
    target.into().resolve().await.map(std::iter::once)
}

/// Returns the default address of a node.
#[inline]
pub(crate) fn standard_ip(node: NodeId) -> IpAddr {
    let [_, x, y, z] = (node.index() as u32 + 1).to_be_bytes();
    Ipv4Addr::new(10, x, y, z).into()
}

impl WorldState {
    /// Returns the address of a target.
    #[inline]
    pub(crate) fn resolve(&self, target: &Target) -> io::Result<SocketAddr> {
        match target {
            Target::Address(address) => Ok(*address),
            other => self.look_up(other),
        }
    }

    fn look_up(&self, target: &Target) -> io::Result<SocketAddr> {
        match target {
            Target::Address(address) => Ok(*address),
            Target::Malformed(text) => Err(malformed(text)),
            Target::Name(host, port) if host.is_empty() => Ok((Ipv4Addr::UNSPECIFIED, *port).into()),
            Target::Name(host, port) if host == "localhost" => Ok((Ipv4Addr::LOCALHOST, *port).into()),
            Target::Name(host, port) => {
                let node = self.names.get(host.as_str()).ok_or_else(|| self.unknown_node(host))?;
                Ok(SocketAddr::new(self.nodes[node.index()].ip, *port))
            }
        }
    }

    /// Returns the address of a node.
    #[inline]
    pub(crate) fn ip_of(&self, node: NodeId) -> IpAddr {
        if self.net.addresses.is_empty() { standard_ip(node) } else { self.nodes[node.index()].ip }
    }

    /// Returns one of the addresses of a node.
    #[inline(always)]
    pub(crate) fn ip_at(&self, node: NodeId, host: Host) -> IpAddr {
        #[cold]
        #[inline(never)]
        fn unusual(world: &WorldState, node: NodeId, host: Host) -> IpAddr {
            host.ip(world.ip_of(node))
        }
        if self.net.addresses.is_empty() && host == Host::PUBLIC {
            standard_ip(node)
        } else {
            unusual(self, node, host)
        }
    }

    /// Returns the error for a name that no node has.
    ///
    /// # Panics
    /// If code retries the look-up endlessly within one step. Failing takes no virtual time, so the loop
    /// would never end.
    #[cold]
    fn unknown_node(&self, host: &str) -> io::Error {
        /// The cost of one such error in the step's budget of calls.
        const WEIGHT: u64 = 1000;
        let names: Vec<&str> = self.nodes.iter().map(|node| &*node.name).collect();
        let message = format!("no node has the name '{host}'; the nodes are {}", names.join(", "));
        let asks_without_end = CONTEXT.with(|context| {
            self.miss_name(context.node.get(), host);
            context.untimed_calls.set(context.untimed_calls.get() + WEIGHT);
            context.exceeds_untimed_calls()
        });
        assert!(!asks_without_end, "{message}. The code asks for it without end and never waits");
        io::Error::new(io::ErrorKind::NotFound, message)
    }

    /// Returns the node with this address. Loopback addresses refer to `from`.
    #[inline]
    pub(crate) fn node_at(&self, ip: IpAddr, from: NodeId) -> Option<NodeId> {
        if let IpAddr::V4(v4) = ip {
            // Node number n has the address 10.0.0.0 + n + 1, unless it was created with another.
            let index = v4.to_bits().wrapping_sub((10 << 24) + 1) as usize;
            if index < self.nodes.len() && (self.net.addresses.is_empty() || self.nodes[index].ip == ip) {
                return Some(NodeId::at(index));
            }
        }
        self.node_elsewhere(ip, from)
    }

    #[cold]
    fn node_elsewhere(&self, ip: IpAddr, from: NodeId) -> Option<NodeId> {
        if ip.is_loopback() || ip.is_unspecified() {
            return Some(from);
        }
        let first =
            first_address(ip).filter(|ip| self.net.has_ipv6 && !ip.is_loopback() && !ip.is_unspecified());
        if let Some(first) = first {
            return self.node_at(first.into(), from);
        }
        let node = self.net.addresses.get(&ip).copied();
        if let (None, Some(client)) = (node, self.nodes.get(from.index())) {
            client.observed.unknown_address.set(Some(ip));
        }
        node
    }

    /// Returns one of the addresses of a node, with a port.
    pub(crate) fn address_of(&self, node: NodeId, host: Host, port: u16) -> SocketAddr {
        let group = host.group_v6().map(|index| self.net.groups_v6[index].into());
        SocketAddr::new(group.unwrap_or_else(|| host.ip(self.nodes[node.index()].ip)), port)
    }

    /// Returns the second address of a node, if the world has IPv6.
    pub(crate) fn ipv6_of(&self, node: NodeId) -> Option<IpAddr> {
        let first = self.nodes[node.index()].ip;
        (self.net.has_ipv6 && first.is_ipv4()).then(|| Host::PUBLIC_V6.ip(first))
    }

    /// Checks that a node may bind to an address: its own, the unspecified address, or loopback.
    pub(crate) fn check_bind(&self, node: NodeId, ip: IpAddr) -> io::Result<()> {
        let is_own = || ip == self.nodes[node.index()].ip || Some(ip) == self.ipv6_of(node);
        if ip.is_unspecified() || ip.is_loopback() || is_own() {
            return Ok(());
        }
        let message = format!("{ip} is not an address of node '{}'", self.node_name(node));
        Err(io::Error::new(io::ErrorKind::AddrNotAvailable, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_without_a_host_is_public_only_in_a_world() {
        let bind = || async { crate::net::TcpListener::bind(":0").await.unwrap().local_addr().unwrap().ip() };
        assert!(crate::real::block_on(bind()).unwrap().is_loopback());
        assert!(crate::Sim::new(crate::Seed(1)).run(move |_| bind()).unwrap().is_unspecified());
    }

    #[test]
    fn the_shortcut_accepts_the_same_addresses_as_std() {
        for port in ["7", "007", "65535", "65536", "+7", "-7", "7 ", ""] {
            let text = format!("0.0.0.0:{port}");
            let address =
                if let Target::Address(address) = Target::from(&text) { Some(address) } else { None };
            assert_eq!(address, text.parse().ok(), "{text}");
        }
    }
}
