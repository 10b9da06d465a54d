//! TCP listeners, simulated and real.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use super::handle::Handle;
use super::{BACKLOG, TcpStream};
use crate::engine::executor::Wait;
use crate::engine::{CONTEXT, WorldState, fenced_error, is_simulated};
use crate::model::network::tcp::{Key, Listening};
use crate::model::network::{Binding, Protocol, Role};
use crate::net::address::Target;

/// A port that accepts connections, with tokio's interface. Dropping it closes the port and resets the
/// connections that were not accepted.
#[derive(Debug)]
pub struct TcpListener {
    pub(super) inner: Inner,
}

#[derive(Debug)]
pub(super) enum Inner {
    Simulated { key: Key, local: SocketAddr },
    Real(tokio::net::TcpListener),
}

impl TcpListener {
    /// Opens a port. Port 0 selects a free one. Up to 1024 connections wait to be accepted.
    ///
    /// # Errors
    /// `AddrInUse` if the port is taken, `AddrNotAvailable` if the address does not belong to this node, and
    /// those of resolving a name.
    pub async fn bind(address: impl Into<Target>) -> io::Result<TcpListener> {
        TcpListener::bind_with_backlog(address, BACKLOG).await
    }

    /// Opens a port with another limit on waiting connections, including incomplete handshakes. Further
    /// connections are dropped, and their clients retry until they time out.
    ///
    /// # Errors
    /// Those of [`bind`](Self::bind).
    pub async fn bind_with_backlog(address: impl Into<Target>, backlog: u32) -> io::Result<TcpListener> {
        let address = address.into().resolve().await?;
        if !is_simulated() {
            let socket = match address {
                SocketAddr::V4(_) => tokio::net::TcpSocket::new_v4()?,
                SocketAddr::V6(_) => tokio::net::TcpSocket::new_v6()?,
            };
            // As tokio's `bind` does, so that a restarted server need not wait until old connections have
            // expired.
            socket.set_reuseaddr(true)?;
            socket.bind(address)?;
            return Ok(TcpListener { inner: Inner::Real(socket.listen(backlog)?) });
        }
        CONTEXT.with(|context| {
            if context.fenced.get() {
                return Err(fenced_error());
            }
            let world = &mut *context.world.borrow_mut();
            let node = context.node.get();
            let binding = Binding::exclusive(address.ip(), Role::Reserved);
            let port = world.claim_port(Protocol::Stream, node, address.port(), &binding)?;
            let binding = world.net.bindings.add(Protocol::Stream.port(node, port), binding);
            let key = world.open_listener(Listening::new(node, binding, backlog, None));
            let local = SocketAddr::new(address.ip(), port);
            Ok(TcpListener { inner: Inner::Simulated { key, local } })
        })
    }

    /// Returns the local address.
    ///
    /// # Errors
    /// Only outside of a world: those of the system call.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.inner {
            Inner::Simulated { local, .. } => Ok(*local),
            Inner::Real(listener) => listener.local_addr(),
        }
    }

    /// Accepts the next connection. Returns it with the peer's address. It may be broken already.
    ///
    /// # Errors
    /// If the running node has crashed; outside of a world, those of the system call.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        std::future::poll_fn(|cx| self.poll_accept(cx)).await
    }

    /// Polls for the next connection.
    ///
    /// # Errors
    /// Those of [`accept`](Self::accept).
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let key = match &self.inner {
            Inner::Simulated { key, .. } => *key,
            Inner::Real(listener) => {
                let (stream, from) = ready!(listener.poll_accept(cx))?;
                return Poll::Ready(Ok((TcpStream::real(stream), from)));
            }
        };
        CONTEXT.with(|context| {
            let streams = &mut context.world.borrow_mut().net.streams;
            if context.fenced.get() || !streams.listeners.holds(key) {
                return Poll::Ready(Err(fenced_error()));
            }
            let Some(listening) = streams.listeners.get(key.index) else {
                return Poll::Ready(Err(fenced_error()));
            };
            let Some(index) = listening.complete.pop_front() else {
                listening.waiters.add(cx.waker());
                context.wait.set(Wait::Accept(listening.port));
                return Poll::Pending;
            };
            let handle = Handle::of(streams, index).ok_or_else(fenced_error)?;
            let from = handle.remote();
            Poll::Ready(Ok((TcpStream::is_simulated(handle), from)))
        })
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let Inner::Simulated { key, .. } = self.inner else { return };
        let _ = CONTEXT.try_with(|context| {
            let world = &mut *context.world.borrow_mut();
            // If the node has crashed, `close_streams` cleans up instead.
            if !context.fenced.get() && world.net.streams.listeners.holds(key) {
                world.close_listener(key.index, true);
            }
        });
    }
}

impl WorldState {
    /// Begins to listen on a port that is bound.
    pub(crate) fn open_listener(&mut self, listening: Listening) -> Key {
        let Listening { node, binding, .. } = listening;
        self.nodes[node.index()].observed.has_ever_listened = true;
        let key = self.net.streams.listeners.insert(listening);
        if let Some(binding) = self.net.bindings.get(binding) {
            binding.role = Role::Listener(key.index);
            self.nodes[node.index()].observed.has_listened |= !binding.scope.ip.is_loopback();
        }
        key
    }

    /// Reserves a backlog slot for a new handshake. Returns `false` if the backlog is full.
    pub(crate) fn take_backlog(&mut self, listener: u32) -> bool {
        self.net.streams.listeners.get(listener).is_some_and(|listening| {
            let waiting = listening.handshakes as usize + listening.complete.len();
            // Linux accepts one more than the backlog.
            let room = waiting <= listening.backlog as usize;
            listening.handshakes += u32::from(room);
            room
        })
    }

    /// Hands an endpoint to its listener, if its handshake is complete.
    pub(crate) fn complete(&mut self, index: u32) {
        let endpoint = self.net.streams.endpoints.get(index).filter(|it| it.connection.can_be_accepted());
        let Some(listener) = endpoint.and_then(|it| it.parent.take()) else { return };
        if let Some(listening) = self.net.streams.listeners.get(listener) {
            listening.handshakes -= 1;
            listening.complete.push_back(index);
            listening.waiters.drain_into(&mut self.wakers);
            self.wakers.extend(listening.notifier.clone());
        }
    }

    /// Records that a handshake has failed.
    pub(crate) fn fail_handshake(&mut self, listener: u32) {
        if let Some(listening) = self.net.streams.listeners.get(listener) {
            listening.handshakes -= 1;
        }
    }

    /// Closes a port and removes the connections that were not accepted. If `reset_peers` is set, their peers
    /// receive RST.
    pub(crate) fn close_listener(&mut self, index: u32, reset_peers: bool) {
        let handshakes = self.net.streams.endpoints.indices(|endpoint| endpoint.parent == Some(index));
        let complete = match self.net.streams.listeners.get(index) {
            Some(listening) => std::mem::take(&mut listening.complete),
            None => return,
        };
        for end in handshakes.into_iter().chain(complete) {
            self.end_stream(end, reset_peers);
        }
        let Some(mut listening) = self.net.streams.listeners.remove(index) else { return };
        if listening.settings.is_none() {
            self.net.bindings.remove(listening.binding);
        } else if let Some(binding) = self.net.bindings.get(listening.binding) {
            binding.role = Role::Reserved;
        }
        listening.waiters.drain_into(&mut self.wakers);
    }
}
