//! Datagrams (UDP).

use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use super::address::Target;
use crate::NodeId;
use crate::engine::executor::Wait;
use crate::engine::net::packets::INBOX;
use crate::engine::net::ports::{close_port, open_port};
use crate::engine::net::transmit::Loss;
use crate::engine::{CONTEXT, ThreadContext, WorldState, fenced_error, is_simulated, with_world};
use crate::model::network::{Content, Host, Message, Packet, PortKey, PortName, Protocol, Route};
use crate::model::os_error;

/// The maximum size of a datagram.
const LARGEST: usize = 65_507;

/// A UDP socket, with tokio's interface. In a world datagrams may be lost, reordered, duplicated or
/// corrupted, according to the link's [`LinkConfig`](super::LinkConfig).
#[derive(Debug)]
pub struct UdpSocket {
    inner: Inner,
}

#[derive(Debug)]
enum Inner {
    Simulated(Bound),
    Real(tokio::net::UdpSocket),
}

/// A socket in a world.
#[derive(Debug)]
struct Bound {
    port: PortKey,
    ip: IpAddr,
    number: u16,
    is_loopback: bool,
}

impl UdpSocket {
    /// Opens a socket at a local address. Port 0 selects a free one.
    ///
    /// # Errors
    /// `AddrInUse` if the port is taken, `AddrNotAvailable` if the address does not belong to this node, and
    /// those of resolving a name.
    pub async fn bind(address: impl Into<Target>) -> io::Result<UdpSocket> {
        let address = address.into().resolve().await?;
        if !is_simulated() {
            return Ok(UdpSocket { inner: Inner::Real(tokio::net::UdpSocket::bind(address).await?) });
        }
        let (port, local) = open_port(Protocol::Datagram, address)?;
        let (ip, number) = (local.ip(), local.port());
        Ok(UdpSocket { inner: Inner::Simulated(Bound { port, ip, number, is_loopback: ip.is_loopback() }) })
    }

    /// Returns the local address.
    ///
    /// # Errors
    /// Only outside of a world: those of the system call.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.inner {
            // A connected socket reports its actual source address.
            Inner::Simulated(Bound { port, ip, number, .. }) if ip.is_unspecified() => {
                CONTEXT.with(|context| {
                    let world = &mut *context.world.borrow_mut();
                    let Some(peer) = world.net.ports.get(*port).and_then(|port| port.peer) else {
                        return Ok(SocketAddr::new(*ip, *number));
                    };
                    Ok(world.address_of(context.node.get(), Host::of(peer.ip()).source(), *number))
                })
            }
            Inner::Simulated(Bound { ip, number, .. }) => Ok(SocketAddr::new(*ip, *number)),
            Inner::Real(socket) => socket.local_addr(),
        }
    }

    /// Sets the peer for [`send`](Self::send) and [`recv`](Self::recv).
    ///
    /// # Errors
    /// Those of resolving a name.
    pub async fn connect(&self, peer: impl Into<Target>) -> io::Result<()> {
        let mut peer = peer.into().resolve().await?;
        match &self.inner {
            Inner::Simulated(Bound { port, ip, .. }) => CONTEXT.with(|context| {
                let world = &mut *context.world.borrow_mut();
                if peer.ip().is_unspecified() {
                    peer =
                        world.address_of(context.node.get(), Route::between(*ip, peer.ip()).to, peer.port());
                }
                let port = world.net.ports.get(*port).ok_or_else(fenced_error)?;
                port.peer = Some(peer);
                Ok(())
            }),
            Inner::Real(socket) => socket.connect(peer).await,
        }
    }

    /// Sends a datagram.
    ///
    /// # Errors
    /// EMSGSIZE if it is larger than 65,507 bytes, `PermissionDenied` for a broadcast: worlds have neither
    /// broadcast nor multicast. EINVAL from a loopback address to another node. A lost datagram is not an error.
    pub fn send_to<'a>(
        &'a self,
        bytes: &'a [u8],
        target: impl Into<Target>,
    ) -> impl Future<Output = io::Result<usize>> {
        match (&self.inner, target.into()) {
            (Inner::Simulated(bound), Target::Address(target)) => Sending::To { bytes, bound, target },
            (Inner::Simulated(bound), target) => Sending::ToName { bytes, bound, target },
            (Inner::Real(socket), target) => Sending::Real(Box::pin(async move {
                let target = target.resolve().await?;
                socket.send_to(bytes, target).await
            })),
        }
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    /// `ConnectionRefused` if nothing received an earlier datagram, EDESTADDRREQ without a peer; otherwise those of
    /// [`send_to`](Self::send_to).
    pub async fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.inner {
            Inner::Simulated(bound @ Bound { port, .. }) => {
                let state = with_world(|world| {
                    world.net.ports.get(*port).map(|port| (port.peer, std::mem::take(&mut port.is_refused)))
                });
                let (peer, is_refused) = state.ok_or_else(fenced_error)?;
                if is_refused {
                    return Err(refused());
                }
                let peer = peer.ok_or_else(|| os_error::from_linux(DESTINATION_REQUIRED))?;
                send(bytes, bound, &peer)
            }
            Inner::Real(socket) => socket.send(bytes).await,
        }
    }

    /// Receives a datagram. The part that does not fit into the buffer is discarded.
    ///
    /// # Errors
    /// Those of [`recv`](Self::recv).
    pub fn recv_from<'a>(
        &'a self,
        buffer: &'a mut [u8],
    ) -> impl Future<Output = io::Result<(usize, SocketAddr)>> {
        match &self.inner {
            Inner::Simulated(bound) => Receiving::Simulated { bound, buffer },
            Inner::Real(socket) => Receiving::Real(Box::pin(socket.recv_from(buffer))),
        }
    }

    /// Receives a datagram from the connected peer, or from any sender if there is none.
    ///
    /// # Errors
    /// `ConnectionRefused` if nothing received a datagram that was sent to the peer.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        self.recv_from(buffer).await.map(|(length, _)| length)
    }
}

/// The future of a real socket. It is boxed, so that those in a world are small.
type Real<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// The future of [`UdpSocket::send_to`].
enum Sending<'a> {
    To { bytes: &'a [u8], bound: &'a Bound, target: SocketAddr },
    ToName { bytes: &'a [u8], bound: &'a Bound, target: Target },
    Real(Real<'a, usize>),
}

impl Future for Sending<'_> {
    type Output = io::Result<usize>;

    #[inline(always)]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Sending::To { bytes, bound, target } => Poll::Ready(send(bytes, bound, target)),
            Sending::ToName { bytes, bound, target } => {
                let resolve = |context: &ThreadContext| context.world.borrow().resolve(target);
                Poll::Ready(CONTEXT.with(resolve).and_then(|target| send(bytes, bound, &target)))
            }
            Sending::Real(sending) => sending.as_mut().poll(cx),
        }
    }
}

/// The future of [`UdpSocket::recv_from`].
enum Receiving<'a> {
    Simulated { bound: &'a Bound, buffer: &'a mut [u8] },
    Real(Real<'a, (usize, SocketAddr)>),
}

impl Future for Receiving<'_> {
    type Output = io::Result<(usize, SocketAddr)>;

    #[inline(always)]
    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Receiving::Simulated { bound, buffer } => {
                let copy = |bytes: &[u8]| {
                    let length = bytes.len().min(buffer.len());
                    buffer[..length].copy_from_slice(&bytes[..length]);
                    length
                };
                poll_receive(bound, copy, cx)
            }
            Receiving::Real(receiving) => receiving.as_mut().poll(cx),
        }
    }
}

/// Sends a datagram from a port of the running node.
#[inline(never)]
fn send(bytes: &[u8], bound: &Bound, target: &SocketAddr) -> io::Result<usize> {
    if bytes.len() > LARGEST {
        return Err(os_error::from_linux(TOO_LARGE));
    }
    CONTEXT.with(
        #[inline(always)]
        |context| {
            if context.fenced.get() {
                return Err(fenced_error());
            }
            let world = &mut *context.world.borrow_mut();
            let from = context.node.get();
            // A datagram to an unknown address is lost without an error, as on a real network.
            let to = world.node_at(target.ip(), from);
            if to.is_none() && is_for_all(target.ip()) {
                return Err(for_all(*target));
            }
            if let Some(to) = to {
                if to == from || bound.is_loopback {
                    return send_within_node(world, from, bytes, bound, target);
                }
                let label = world.net.datagram_label();
                let content = Content::Datagram { source: bound.number, target: target.port() };
                let size = bytes.len() as u64;
                world.transmit_with(from, to, label, content, size, |buffer| buffer.extend_from_slice(bytes));
                world.announce_native_send(from, to, bytes.len());
            }
            Ok(bytes.len())
        },
    )
}

/// Sends a datagram that cannot leave its node.
#[cold]
fn send_within_node(
    world: &mut WorldState,
    node: NodeId,
    bytes: &[u8],
    bound: &Bound,
    target: &SocketAddr,
) -> io::Result<usize> {
    if world.node_at(target.ip(), node) != Some(node) {
        return Err(os_error::from_linux(INVALID));
    }
    let packet = Packet::plain(Route::between(bound.ip, target.ip()), bound.number, target.port());
    world.send_packet(node, node, packet, bytes);
    Ok(bytes.len())
}

/// Linux error numbers.
const INVALID: i32 = 22;
const TOO_LARGE: i32 = 90;
const DESTINATION_REQUIRED: i32 = 89;

#[cold]
fn refused() -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionRefused, "nothing receives datagrams at this port of the peer")
}

fn is_for_all(ip: IpAddr) -> bool {
    ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST)
}

#[cold]
fn for_all(target: SocketAddr) -> io::Error {
    let message = format!("{target}: worlds have neither broadcast nor multicast; send to each node");
    io::Error::new(io::ErrorKind::PermissionDenied, message)
}

#[inline(always)]
fn poll_receive<T>(
    bound: &Bound,
    f: impl FnOnce(&[u8]) -> T,
    cx: &mut Context<'_>,
) -> Poll<io::Result<(T, SocketAddr)>> {
    CONTEXT.with(
        #[inline(always)]
        |context| {
            let world = &mut *context.world.borrow_mut();
            let Some(port) = world.net.ports.get(bound.port) else { return Poll::Ready(Err(fenced_error())) };
            let read = |message: &Message| (message.header.from, message.source(), f(&message.payload));
            if let Some((from, source, result)) = world.net.messages.consume(&mut port.inbox, read) {
                return Poll::Ready(Ok((
                    result,
                    SocketAddr::new(world.ip_at(from, source.host), source.port),
                )));
            }
            port.waiters.add(cx.waker());
            if port.is_refused {
                port.is_refused = false;
                return Poll::Ready(Err(refused()));
            }
            context.wait.set(Wait::Datagram(bound.number));
            Poll::Pending
        },
    )
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        if let Inner::Simulated(Bound { port, .. }) = self.inner {
            close_port(port);
        }
    }
}

impl WorldState {
    /// Puts a datagram into the inbox of its socket.
    #[inline(always)]
    pub(crate) fn datagram_arrives(
        &mut self,
        index: u32,
        last_port: u32,
        (from, source): (NodeId, u16),
        (to, target): (NodeId, u16),
    ) -> Option<Waker> {
        let name = PortName::new(Protocol::Datagram, to, target);
        let port = self.net.listener(last_port, from, to, name);
        let Some(port) = self.net.ports.in_slot(port) else {
            return self.packet_arrives(index, from, to, Packet::plain(Route::PUBLIC, source, target));
        };
        let nodes = &self.nodes;
        let is_other = |peer: SocketAddr| peer != SocketAddr::new(nodes[from.index()].ip, source);
        if port.inbox.len() >= INBOX || port.peer.is_some_and(is_other) {
            self.drop_message(index, Loss::InboxFull);
            return None;
        }
        self.net.messages.enqueue(&mut port.inbox, index);
        port.waiters.take(&mut self.wakers)
    }
}
