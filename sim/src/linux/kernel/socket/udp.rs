//! UDP sockets.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::net::SocketAddr;
use std::task::Poll;

use super::address::{self, RawAddress};
use super::control::Delivered;
use super::inet::{self, Origin, Path, with_network};
use super::options::{Name, Options};
use super::pool::Pool;
use super::transfer::{Outgoing, Received, Request};
use super::{Shutdown, dns, event_if, groups};
use crate::NodeId;
use crate::engine::{WorldState, with_world};
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{ERROR, File, IN, OUT};
use crate::model::network::{Packet, Port, PortKey, Protocol, ReceiveBuffer, Refusal};

/// The size of the largest IP packet that is not fragmented between two nodes.
pub(super) const MTU: usize = 1500;

/// The beginning of a datagram that was sent with `MSG_MORE`.
struct Corked {
    path: Path,
    bytes: Vec<u8>,
}

pub(super) struct Udp {
    origin: Cell<Origin>,
    port: Cell<Option<PortKey>>,
    shutdown: Cell<Shutdown>,
    corked: RefCell<Option<Corked>>,
    has_sent_within_node: Cell<bool>,
}

/// Finds the way to a node or a group. A socket that is bound to a group sends like one that is bound to no address.
fn path_to(
    world: &mut WorldState,
    mut origin: Origin,
    target: SocketAddr,
    options: &Options,
) -> Result<Path> {
    if groups::is_group(world, origin.node, origin.address.ip()) {
        origin.address.set_ip(Origin::new(origin.node, origin.family).address.ip());
    }
    match groups::is_group(world, origin.node, target.ip()) {
        true => groups::path(world, origin, target, options),
        false => origin.path(world, target, options),
    }
}

impl Udp {
    pub(super) fn new(node: NodeId, family: c_int) -> Udp {
        Udp {
            origin: Cell::new(Origin::new(node, family)),
            port: Cell::default(),
            shutdown: Cell::default(),
            corked: RefCell::default(),
            has_sent_within_node: Cell::default(),
        }
    }

    fn port<'a>(&self, world: &'a mut WorldState) -> Option<&'a mut Port> {
        world.net.ports.get(self.port.get()?)
    }

    pub(super) fn node(&self) -> NodeId {
        self.origin.get().node
    }

    pub(super) fn local(&self) -> SocketAddr {
        self.origin.get().address
    }

    pub(super) fn peer(&self) -> Result<SocketAddr> {
        with_world(|world| self.port(world)?.peer)
            .filter(|peer| peer.port() != 0)
            .map_or(errno(libc::ENOTCONN), Ok)
    }

    pub(super) fn is_bound(&self) -> bool {
        self.port.get().is_some()
    }

    /// Returns whether the last datagram went to the socket's own node.
    pub(super) fn has_sent_within_node(&self) -> bool {
        self.has_sent_within_node.get()
    }

    pub(super) fn events(&self) -> u32 {
        let events = with_world(|world| {
            self.port(world).map(|it| {
                event_if(it.inbox.len() > 0, IN)
                    | event_if(it.is_refused || it.errors().is_some_and(|errors| !errors.is_empty()), ERROR)
            })
        });
        events.unwrap_or(0) | OUT | self.shutdown.get().events()
    }

    pub(super) fn take_error(&self) -> Option<c_int> {
        with_world(|world| self.take_refusal(world)).then_some(libc::ECONNREFUSED)
    }

    /// Returns whether a peer has refused a datagram since the last call.
    fn take_refusal(&self, world: &mut WorldState) -> bool {
        self.port(world).is_some_and(|port| std::mem::take(&mut port.is_refused))
    }

    /// Returns the length of the first unread datagram.
    pub(super) fn next_length(&self) -> usize {
        let length = with_world(|world| {
            let port = world.net.ports.get(self.port.get()?)?;
            world.net.messages.first(&port.inbox).map(|message| message.payload.len())
        });
        length.unwrap_or(0)
    }

    /// Passes the options and the local address on to the port.
    pub(super) fn configure(&self, options: &Options) {
        with_world(|world| {
            let port = self.port(world)?;
            let buffer = port.buffer.as_mut()?;
            buffer.capacity = options.datagram_buffer();
            buffer.memberships.clone_from(&options.groups.memberships);
            buffer.takes_all_groups = options.takes_all_groups();
            buffer.errors = options.queues_errors().then(|| buffer.errors.take().unwrap_or_default());
            let key = port.binding?;
            let binding = world.net.bindings.get(key)?;
            (binding.reuse, binding.scope.ip) = (options.reuse(), self.local().ip());
            Some(())
        });
    }

    pub(super) fn bind(&self, file: &File, raw: &RawAddress, options: &Options) -> Result<()> {
        with_network(|world| {
            let origin = self.origin.get();
            let group = groups::to_bind(world, origin, raw)?;
            let requested = group.map_or_else(|| origin.to_bind(world, raw, options), Ok)?;
            ensure(!self.is_bound(), libc::EINVAL)?;
            self.open(world, file, Origin { requested, ..origin }, options)
        })
    }

    /// Binds the address that `origin` requests, unless the socket has a port.
    fn open(&self, world: &mut WorldState, file: &File, origin: Origin, options: &Options) -> Result<()> {
        if self.is_bound() {
            return Ok(());
        }
        let Origin { node, requested, .. } = origin;
        let claim = inet::claim(requested.ip(), options);
        let number = world.claim_port(Protocol::Datagram, node, requested.port(), &claim)?;
        self.port.set(Some(world.net.open_port(Protocol::Datagram, node, number, claim)));
        self.origin.set(Origin { address: SocketAddr::new(requested.ip(), number), ..origin });
        if let Some(port) = self.port(world) {
            let buffer = ReceiveBuffer {
                capacity: options.datagram_buffer(),
                used: 0,
                errors: options.queues_errors().then(Default::default),
                watch: inet::watch(file),
                memberships: options.groups.memberships.clone(),
                takes_all_groups: options.takes_all_groups(),
            };
            port.buffer = Some(Box::new(buffer));
        }
        Ok(())
    }

    /// Decodes a destination. A socket of IPv6 also takes one of IPv4.
    fn destination(&self, raw: &RawAddress) -> Result<SocketAddr> {
        raw.inet(if raw.family()? == libc::AF_INET { libc::AF_INET } else { self.origin.get().family })
    }

    pub(super) fn connect(&self, file: &File, raw: &RawAddress, options: &Options) -> Result<()> {
        with_network(|world| {
            self.open(world, file, self.origin.get(), options)?;
            let origin = self.origin.get();
            let path = path_to(world, origin, self.destination(raw)?, options)?;
            if origin.address.ip().is_unspecified() {
                self.origin
                    .set(Origin { address: SocketAddr::new(path.source, origin.address.port()), ..origin });
            }
            self.port(world).into_iter().for_each(|port| port.peer = Some(path.target));
            Ok(())
        })?;
        self.configure(options);
        Ok(())
    }

    /// Forgets the peer, and the parts of the local address that `bind` did not ask for.
    pub(super) fn disconnect(&self, options: &Options) {
        let origin = self.origin.get();
        self.origin.set(Origin { address: origin.requested, ..origin });
        if origin.requested.port() == 0 {
            return self.close();
        }
        with_world(|world| self.port(world).map(|port| port.peer = None));
        self.configure(options);
    }

    pub(super) fn shut_down(&self, how: Shutdown) -> Result<()> {
        self.shutdown.set(self.shutdown.get().with(how));
        self.peer().map(drop)
    }

    pub(super) fn close(&self) {
        if let Some(key) = self.port.take() {
            // If the node has crashed, the network cleans up instead.
            _ = with_network(|world| {
                world.net.close_port(key, &mut world.wakers);
                Ok(())
            });
        }
    }

    /// Finds the way of a new datagram.
    fn path(&self, world: &mut WorldState, message: &Outgoing<'_>, options: &Options) -> Result<Path> {
        let target = match &message.to {
            Some(raw) => Some(self.destination(raw)?),
            None => self.port(world).and_then(|port| port.peer),
        };
        let Some(target) = target else { return errno(libc::EDESTADDRREQ) };
        ensure(target.port() != 0 || message.to.is_none(), libc::EINVAL)?;
        let mut origin = self.origin.get();
        if let Some(source) = message.control.source {
            let unknown = if source.is_ipv4() { libc::ENETUNREACH } else { libc::EINVAL };
            world.check_bind(origin.node, source).or(errno(unknown))?;
            origin.address.set_ip(source);
        }
        path_to(world, origin, target, options)
    }

    pub(super) fn send(&self, file: &File, message: &Outgoing<'_>, options: &Options) -> Result<usize> {
        let is_sent = with_network(|world| {
            self.open(world, file, self.origin.get(), options)?;
            ensure(message.bytes.len() <= 0xffff, libc::EMSGSIZE)?;
            let Corked { path, mut bytes } = match self.corked.take() {
                Some(corked) => corked,
                None => Corked { path: self.path(world, message, options)?, bytes: Vec::new() },
            };
            let (node, is_v4) = (self.origin.get().node, path.target.is_ipv4());
            let largest = match (path.peer != Some(node) && options.forbids_fragments(is_v4), is_v4) {
                (true, true) => MTU - 28,
                (true, false) => MTU - 48,
                (false, true) => 65_507,
                (false, false) => 65_527,
            };
            ensure(bytes.len() + message.bytes.len() <= largest, libc::EMSGSIZE)?;
            ensure(!self.take_refusal(world), libc::ECONNREFUSED)?;
            ensure(!self.shutdown.get().write, libc::EPIPE)?;
            let continues = message.flags & libc::MSG_MORE != 0;
            if continues || !bytes.is_empty() {
                bytes.extend(message.bytes);
            }
            if continues {
                self.corked.replace(Some(Corked { path, bytes }));
                return Ok(false);
            }
            self.has_sent_within_node.set(path.peer == Some(node));
            let packet = self.packet(path, message, options);
            let bytes = if bytes.is_empty() { message.bytes } else { &bytes };
            // A datagram to an unknown address is lost without an error, as on a real network.
            if let Some(peer) = path.peer {
                match path.target {
                    dns::ADDRESS => dns::serve(world, node, packet, bytes),
                    dns::OF_DOCKER if world.executables.containers.by_node.contains_key(&node) => {
                        dns::serve(world, node, packet, bytes);
                    }
                    _ => world.send_packet(node, peer, packet, bytes),
                }
            } else if path.route.to.is_group() {
                for peer in groups::audience(world, node, path, packet.hops, options) {
                    world.send_to_member(node, peer, packet, bytes);
                }
            }
            Ok(true)
        })?;
        if is_sent {
            // The datagram has left the send buffer.
            file.notify(OUT);
        }
        Ok(message.bytes.len())
    }

    fn packet(&self, path: Path, message: &Outgoing<'_>, options: &Options) -> Packet {
        let (control, is_multicast) = (&message.control, path.target.ip().is_multicast());
        let (class, hops) = match path.target {
            SocketAddr::V4(_) => (
                control.service.unwrap_or(options.get(Name::Service) as u8),
                if is_multicast { Name::MulticastTimeToLive } else { Name::TimeToLive },
            ),
            SocketAddr::V6(_) => (
                control.class.unwrap_or(options.get(Name::Class) as u8),
                if is_multicast { Name::MulticastHops } else { Name::Hops },
            ),
        };
        let hops = control.hops.unwrap_or(options.get(hops) as u8);
        Packet { route: path.route, source: self.local().port(), target: path.target.port(), class, hops }
    }

    pub(super) fn receive(&self, request: Request, options: &Options, pool: &Pool) -> Poll<Result<Received>> {
        with_world(|world| {
            if self.take_refusal(world) {
                return Poll::Ready(errno(libc::ECONNREFUSED));
            }
            match self.take(world, request, options, pool) {
                Some(received) => Poll::Ready(Ok(received)),
                None if self.shutdown.get().read && !request.is_nonblocking() => {
                    Poll::Ready(Ok(Received::default()))
                }
                None => Poll::Pending,
            }
        })
    }

    /// Takes the oldest entry of the queue of errors.
    pub(super) fn receive_error(&self, request: Request) -> Option<Received> {
        let Refusal { target, mut bytes } = with_world(|world| {
            let port = self.port(world)?;
            let refusal = port.errors()?.pop_front()?;
            port.is_refused = !port.errors()?.is_empty();
            Some(refusal)
        })?;
        let (family, cut) = (self.origin.get().family, bytes.len().saturating_sub(request.limit));
        bytes.truncate(request.limit);
        Some(Received {
            bytes,
            cut,
            from: address::encode(target, family),
            control: Delivered::of_refusal(target.ip(), family),
            is_final: true,
        })
    }

    fn take(
        &self,
        world: &mut WorldState,
        request: Request,
        options: &Options,
        pool: &Pool,
    ) -> Option<Received> {
        let Origin { node, family, .. } = self.origin.get();
        let port = world.net.ports.get(self.port.get()?)?;
        let message = world.net.messages.first(&port.inbox)?;
        let (sender, packet, length) = (message.header.from, message.packet(), message.payload.len());
        let mut bytes = pool.take();
        bytes.extend_from_slice(&message.payload[..length.min(request.limit)]);
        if !request.peeks() {
            world.net.messages.consume(&mut port.inbox, |_| ());
            port.buffer.as_mut()?.used -= ReceiveBuffer::cost(length);
        }
        let from = address::encode_in(
            pool.take(),
            world.address_of(sender, packet.route.from, packet.source),
            family,
        );
        let own = |host| world.address_of(node, host, 0).ip();
        let target = own(packet.route.to);
        let local = if packet.route.to.is_group() { own(packet.route.from.source()) } else { target };
        let control = Delivered::of_datagram(packet, target, local, options);
        Some(Received { cut: length - bytes.len(), bytes, from, control, is_final: true })
    }
}
