//! What TCP and UDP have in common: access to the network, local addresses and routes.

use std::ffi::c_int;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::Waker;

use super::address::RawAddress;
use super::options::{Name, Options};
use crate::NodeId;
use crate::engine::{CONTEXT, WorldState};
use crate::linux::kernel::failure::{Result, absent, ensure, errno};
use crate::linux::kernel::file::{ANY, File, IN, OUT};
use crate::model::network::{Binding, Role, Route, Scope, Watch};

/// Calls `f` with the world, and reports the events that it causes on its own node before this returns. Fails if the
/// running node has crashed.
pub(super) fn with_network<R>(f: impl FnOnce(&mut WorldState) -> Result<R>) -> Result<R> {
    let done = CONTEXT.try_with(|context| {
        ensure(!context.fenced.get(), libc::EIO)?;
        let mut world = context.world.borrow_mut();
        let earlier = world.wakers.len();
        let result = world.with_immediate_loopback(context, f);
        if world.wakers.len() > earlier {
            // There is usually one, and then the list of the others allocates nothing.
            let (last, others) = (world.wakers.pop(), world.wakers.split_off(earlier));
            drop(world);
            others.into_iter().chain(last).for_each(Waker::wake);
        }
        result
    });
    done.unwrap_or(errno(libc::EIO))
}

pub(super) fn watch(file: &File) -> Watch {
    Watch { input: file.notifier(IN), output: file.notifier(OUT), change: file.notifier(ANY) }
}

/// The local address of a socket.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) node: NodeId,
    pub(super) family: c_int,
    /// What `getsockname` returns.
    pub(super) address: SocketAddr,
    /// What `bind` has asked for. A part that it left open is given back when the socket disconnects.
    pub(super) requested: SocketAddr,
}

/// Where a socket's messages to an address go.
#[derive(Clone, Copy)]
pub(super) struct Path {
    /// `None` if no node has the address.
    pub(super) peer: Option<NodeId>,
    pub(super) route: Route,
    pub(super) source: IpAddr,
    pub(super) target: SocketAddr,
}

impl Origin {
    pub(super) fn new(node: NodeId, family: c_int) -> Origin {
        let any: IpAddr =
            if family == libc::AF_INET { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let address = SocketAddr::new(any, 0);
        Origin { node, family, address, requested: address }
    }

    /// Returns the address that `bind` asks for, if it is one of the node.
    pub(super) fn to_bind(
        self,
        world: &WorldState,
        raw: &RawAddress,
        options: &Options,
    ) -> Result<SocketAddr> {
        let address = raw.inet(self.family)?;
        ensure(address.is_ipv6() || !options.is_on(Name::V6Only), libc::EINVAL)?;
        match world.check_bind(self.node, address.ip()) {
            Err(_) if options.is_on(Name::FreeBind) => {
                absent("bind with IP_FREEBIND to an address of another node", libc::EADDRNOTAVAIL)
            }
            checked => Ok(checked?),
        }?;
        Ok(address)
    }

    /// Finds the way to an address.
    pub(super) fn path(self, world: &WorldState, target: SocketAddr, options: &Options) -> Result<Path> {
        let local = self.address.ip();
        let fits = match (local, target.ip()) {
            (IpAddr::V6(local), IpAddr::V4(_)) => local.is_unspecified() && !options.is_on(Name::V6Only),
            (IpAddr::V4(_), IpAddr::V6(_)) => return errno(libc::EAFNOSUPPORT),
            _ => true,
        };
        let peer = world.node_at(target.ip(), self.node);
        // Nodes have no default route for IPv6.
        ensure(fits && (peer.is_some() || target.is_ipv4()), libc::ENETUNREACH)?;
        ensure(!local.is_loopback() || peer == Some(self.node), libc::EINVAL)?;
        let route = Route::between(local, target.ip());
        let target = peer.map_or(target, |peer| world.address_of(peer, route.to, target.port()));
        Ok(Path { peer, route, source: world.address_of(self.node, route.from, 0).ip(), target })
    }
}

/// Returns a socket's claim to an address.
pub(super) fn claim(ip: IpAddr, options: &Options) -> Binding {
    Binding {
        scope: Scope { ip, is_v6_only: options.is_on(Name::V6Only) },
        reuse: options.reuse(),
        role: Role::Reserved,
    }
}
