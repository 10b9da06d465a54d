//! The addresses of a node, in the compact form that messages carry.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Range;

/// The first 96 bits of the nodes' second addresses, a unique local prefix. The rest is the node's address of IPv4.
const PREFIX_V6: u128 = 0xfd53_746f_726d << 80;

/// Returns the address of IPv4 from which this second address of a node is derived, if it is one.
pub(crate) fn first_address(ip: IpAddr) -> Option<Ipv4Addr> {
    let IpAddr::V6(ip) = ip else { return None };
    u32::try_from(ip.to_bits() ^ PREFIX_V6).ok().map(Ipv4Addr::from_bits)
}

/// One of the addresses of a node: one at which other nodes reach it, a loopback address, or that of a *group*, which is a
/// multicast or broadcast address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Host(u32);

impl Host {
    /// The address at which other nodes reach the node.
    pub(crate) const PUBLIC: Host = Host(0);
    const LOOPBACK_V4: Host = Host(Ipv4Addr::LOCALHOST.to_bits());
    const LOOPBACK_V6: Host = Host(1);
    /// The second address, which a node has in a world with IPv6.
    pub(crate) const PUBLIC_V6: Host = Host(2);
    /// The numbers of the groups of IPv6, which the network lists. No address of IPv4 that a node can use is among them.
    const GROUPS_V6: Range<u32> = 3..1 << 23;

    /// Converts the address of a group. `known` lists those of IPv6, and gains this one.
    pub(crate) fn of_group(ip: IpAddr, known: &mut Vec<Ipv6Addr>) -> Host {
        match ip {
            IpAddr::V4(ip) => Host(ip.to_bits()),
            IpAddr::V6(ip) => {
                let index = known.iter().position(|it| *it == ip).unwrap_or(known.len());
                known.extend((index == known.len()).then_some(ip));
                Host(Host::GROUPS_V6.start + index as u32)
            }
        }
    }

    /// Returns its index in the list of [`of_group`](Host::of_group), if it is a group of IPv6.
    #[inline]
    pub(crate) fn group_v6(self) -> Option<usize> {
        Host::GROUPS_V6.contains(&self.0).then(|| (self.0 - Host::GROUPS_V6.start) as usize)
    }

    pub(crate) fn is_group(self) -> bool {
        let ip = Ipv4Addr::from_bits(self.0);
        matches!(ip.octets(), [_, 255, 255, 255]) || ip.is_multicast() || self.group_v6().is_some()
    }

    /// Converts an address that belongs to a node. As a destination, the wildcard address means loopback.
    pub(crate) fn of(ip: IpAddr) -> Host {
        match ip {
            IpAddr::V4(ip) if ip.is_loopback() => Host(ip.to_bits()),
            IpAddr::V4(ip) if ip.is_unspecified() => Host::LOOPBACK_V4,
            IpAddr::V6(ip) if ip.is_loopback() || ip.is_unspecified() => Host::LOOPBACK_V6,
            IpAddr::V6(_) if first_address(ip).is_some() => Host::PUBLIC_V6,
            _ => Host::PUBLIC,
        }
    }

    /// Returns the address on a node whose public address is `public`.
    #[inline]
    pub(crate) fn ip(self, public: IpAddr) -> IpAddr {
        match self {
            Host::PUBLIC => public,
            Host::LOOPBACK_V6 => Ipv6Addr::LOCALHOST.into(),
            Host::PUBLIC_V6 => match public {
                IpAddr::V4(ip) => Ipv6Addr::from_bits(PREFIX_V6 | u128::from(ip.to_bits())).into(),
                IpAddr::V6(_) => public,
            },
            Host(bits) => Ipv4Addr::from_bits(bits).into(),
        }
    }

    /// Returns the address from which a socket that is not bound to one sends to this address.
    pub(crate) fn source(self) -> Host {
        match self {
            Host::PUBLIC | Host::PUBLIC_V6 | Host::LOOPBACK_V6 => self,
            _ => Host::LOOPBACK_V4,
        }
    }
}

/// The addresses of the sender and the receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) from: Host,
    pub(crate) to: Host,
}

impl Route {
    pub(crate) const PUBLIC: Route = Route { from: Host::PUBLIC, to: Host::PUBLIC };

    /// Returns the route from a socket at `local`, which may be the wildcard address, to `target`.
    pub(crate) fn between(local: IpAddr, target: IpAddr) -> Route {
        if local.is_unspecified() {
            let to = Host::of(target);
            return Route { from: to.source(), to };
        }
        let from = Host::of(local);
        Route { from, to: if target.is_unspecified() { from } else { Host::of(target) } }
    }

    pub(crate) fn reversed(self) -> Route {
        Route { from: self.to, to: self.from }
    }
}
