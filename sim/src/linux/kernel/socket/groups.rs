//! Multicast and broadcast: the groups that a UDP socket has joined, and the way of a datagram to a group.
//!
//! All nodes are on one link, so a group reaches each of them, with the faults of the sender's link to that node.

use std::ffi::c_int;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::address::RawAddress;
use super::inet::{Origin, Path};
use super::options::{Name, Options};
use crate::NodeId;
use crate::engine::{WorldState, with_world};
use crate::linux::kernel::abi::from_bytes;
use crate::linux::kernel::failure::{Failure, Result, ensure, errno};
use crate::model::network::{Host, Membership, Route};

/// The indices of the interfaces. With 0 the route chooses, which is that of `eth0`.
const LOOPBACK: c_int = 1;
const ETHERNET: c_int = 2;

/// The default of `net.ipv4.igmp_max_memberships`.
const MAX_GROUPS_V4: usize = 20;

/// The multicast options of a socket that are no plain numbers.
#[derive(Clone, Default)]
pub(super) struct Groups {
    pub(super) memberships: Vec<Membership>,
    /// The interface on which it sends, for IPv4 and IPv6.
    pub(super) interface: [c_int; 2],
    /// The address by which `IP_MULTICAST_IF` has named it.
    pub(super) source: [u8; 4],
}

impl Groups {
    /// Joins or leaves a group, or chooses the interface.
    pub(super) fn set(&mut self, node: NodeId, level: c_int, option: c_int, bytes: &[u8]) -> Result<()> {
        const INVALID: Failure = Failure::Errno(libc::EINVAL);
        let index_at = |offset| bytes.get(offset..).and_then(from_bytes::<c_int>);
        match (level, option) {
            (libc::IPPROTO_IP, libc::IP_MULTICAST_IF) => {
                // It takes an address alone, or one of the requests with which a socket joins.
                let source = from_bytes(&bytes[if bytes.len() < 8 { 0 } else { 4 }..]).ok_or(INVALID)?;
                let interface = find_interface(node, source, index_at(8).unwrap_or(0));
                (self.interface[0], self.source) =
                    (interface.ok_or(Failure::Errno(libc::EADDRNOTAVAIL))?, source);
                Ok(())
            }
            (libc::IPPROTO_IP, _) => {
                let [group, address] = from_bytes::<[[u8; 4]; 2]>(bytes).ok_or(INVALID)?;
                let interface = find_interface(node, address, index_at(8).unwrap_or(0));
                self.change(group.into(), interface, option == libc::IP_ADD_MEMBERSHIP)
            }
            (_, libc::IPV6_MULTICAST_IF) => {
                let interface = find_interface(node, [0; 4], index_at(0).ok_or(INVALID)?);
                self.interface[1] = interface.ok_or(Failure::Errno(libc::ENODEV))?;
                Ok(())
            }
            _ => {
                let (group, index) = from_bytes::<[u8; 16]>(bytes).zip(index_at(16)).ok_or(INVALID)?;
                let interface = find_interface(node, [0; 4], index);
                self.change(group.into(), interface, option == libc::IPV6_ADD_MEMBERSHIP)
            }
        }
    }

    fn change(&mut self, group: IpAddr, interface: Option<c_int>, joins: bool) -> Result<()> {
        let wanted = interface.map(|index| Membership { group, is_on_loopback: index == LOOPBACK });
        let known = self.memberships.iter().position(|it| Some(*it) == wanted);
        if !joins {
            return known.map_or(errno(libc::EADDRNOTAVAIL), |index| Ok(_ = self.memberships.remove(index)));
        }
        ensure(group.is_multicast(), libc::EINVAL)?;
        ensure(known.is_none(), libc::EADDRINUSE)?;
        let count_v4 = self.memberships.iter().filter(|it| it.group.is_ipv4()).count();
        ensure(group.is_ipv6() || count_v4 < MAX_GROUPS_V4, libc::ENOBUFS)?;
        self.memberships.push(wanted.ok_or(Failure::Errno(libc::ENODEV))?);
        Ok(())
    }
}

/// Returns the index of the interface with this index, or else with this address. It is 0 if neither is given.
fn find_interface(node: NodeId, address: [u8; 4], index: c_int) -> Option<c_int> {
    let address = Ipv4Addr::from(address);
    match index {
        0 if address.is_loopback() => Some(LOOPBACK),
        0 if address.is_unspecified() => Some(0),
        0 => (with_world(|world| world.ip_of(node)) == address).then_some(ETHERNET),
        _ => matches!(index, LOOPBACK | ETHERNET).then_some(index),
    }
}

/// Returns whether an address is one of multicast, or stands for all hosts, or for those in the network of `eth0` or `lo`.
pub(super) fn is_group(world: &WorldState, node: NodeId, ip: IpAddr) -> bool {
    let is_own = |network| matches!(world.ip_of(node), IpAddr::V4(own) if own.octets()[0] == network);
    match ip {
        IpAddr::V4(ip) if ip.octets()[1..] == [255; 3] => {
            ip.is_multicast() || matches!(ip.octets()[0], 127 | 255) || is_own(ip.octets()[0])
        }
        _ => ip.is_multicast(),
    }
}

/// Returns the address that `bind` asks for, if it is that of a group. One that is local to a link needs its interface.
pub(super) fn to_bind(world: &WorldState, origin: Origin, raw: &RawAddress) -> Result<Option<SocketAddr>> {
    let address = raw.inet(origin.family).ok().filter(|it| is_group(world, origin.node, it.ip()));
    if let Some(SocketAddr::V6(address)) = address {
        let has_interface = raw.0.get(24..).and_then(from_bytes::<u32>).is_some_and(|index| index != 0);
        ensure(has_interface || address.ip().octets()[1] & 15 > 2, libc::EINVAL)?;
    }
    Ok(address)
}

/// Finds the way to a group. A datagram from a loopback address stays on that interface.
pub(super) fn path(
    world: &mut WorldState,
    origin: Origin,
    target: SocketAddr,
    options: &Options,
) -> Result<Path> {
    let (Origin { node, address, .. }, group) = (origin, target.ip());
    ensure(group.is_ipv6() || !options.is_on(Name::V6Only), libc::ENETUNREACH)?;
    ensure(group.is_multicast() || options.is_on(Name::Broadcast), libc::EACCES)?;
    let chosen = options.groups.interface[usize::from(group.is_ipv6())];
    let is_on_loopback =
        address.ip().is_loopback() || group.is_loopback() || group.is_multicast() && chosen == LOOPBACK;
    let from = match group {
        IpAddr::V4(_) if address.ip().is_loopback() => Host::of(address.ip()),
        IpAddr::V4(_) if is_on_loopback => Host::of(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V4(_) => Host::PUBLIC,
        // Linux has no route for multicast of IPv6 on `lo`.
        IpAddr::V6(_)
            if is_on_loopback || world.address_of(node, Host::PUBLIC, 0).is_ipv4() && !world.net.has_ipv6 =>
        {
            return errno(libc::ENETUNREACH);
        }
        IpAddr::V6(_) => Host::PUBLIC_V6,
    };
    let route = Route { from, to: Host::of_group(group, &mut world.net.groups_v6) };
    Ok(Path { peer: None, route, source: world.address_of(node, from, 0).ip(), target })
}

/// Returns the nodes that a datagram to a group may reach.
pub(super) fn audience(
    world: &WorldState,
    sender: NodeId,
    path: Path,
    hops: u8,
    options: &Options,
) -> Vec<NodeId> {
    let group = path.target.ip();
    let loops = options.is_on(if group.is_ipv4() { Name::MulticastLoop } else { Name::MulticastLoopV6 });
    let is_reached = |node: &NodeId| match *node == sender {
        true => loops || path.source.is_loopback() || !group.is_multicast(),
        false => hops > 0 && !path.source.is_loopback(),
    };
    (1..world.nodes.len()).map(NodeId::at).filter(is_reached).collect()
}
