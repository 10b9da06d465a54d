//! Readiness of streams and listeners, for the sockets of processes.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};

use tokio::io::ReadBuf;

use super::handle::Handle;
use super::{TcpListener, TcpStream, listener, stream};
use crate::engine::{CONTEXT, with_world};
use crate::network::{Binding, BindingKey, Protocol, Role};

/// The state of a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamState {
    pub(crate) is_connected: bool,
    pub(crate) is_readable: bool,
    /// Whether there is data to read.
    pub(crate) has_unread: bool,
    pub(crate) is_writable: bool,
    /// Whether the peer has closed its direction and all data has arrived.
    pub(crate) is_at_end: bool,
    pub(crate) broken: Option<io::ErrorKind>,
    /// Whether the connection's error was already reported.
    pub(crate) is_reported: bool,
}

impl Handle {
    fn state(&self, waker: &Waker) -> StreamState {
        let state = self.endpoint(|endpoint| {
            let connection = &endpoint.connection;
            let state = StreamState {
                is_connected: connection.is_open(),
                is_readable: connection.is_readable(),
                has_unread: connection.receiving.available() > 0,
                is_writable: connection.is_writable(),
                is_at_end: connection.receiving.is_at_end(),
                broken: connection.broken().map(|why| why.kind()),
                is_reported: endpoint.is_reported,
            };
            if !state.is_readable {
                endpoint.readers.add(waker);
            }
            if !state.is_writable {
                endpoint.writers.add(waker);
            }
            state
        });
        state.unwrap_or(StreamState {
            is_connected: false,
            is_readable: true,
            has_unread: false,
            is_writable: true,
            is_at_end: true,
            broken: Some(io::ErrorKind::ConnectionReset),
            is_reported: false,
        })
    }
}

impl TcpStream {
    fn handle(&self) -> io::Result<&Handle> {
        match &self.inner {
            stream::Inner::Simulated(handle) => Ok(handle),
            stream::Inner::Real(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Begins to connect, from the running node.
    pub(crate) fn begin_connecting(address: SocketAddr) -> io::Result<TcpStream> {
        Handle::connect(address).map(TcpStream::is_simulated)
    }

    pub(crate) fn poll_connected(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.handle()?.poll_connected(cx)
    }

    pub(crate) fn poll_peek(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        self.handle()?.poll_peek(cx, buffer)
    }

    /// Takes the connection's error, unless it was already reported.
    pub(crate) fn take_error(&self) -> Option<io::ErrorKind> {
        let broken = self.handle().ok()?.endpoint(|endpoint| {
            let why = endpoint.connection.broken().filter(|_| !endpoint.is_reported);
            endpoint.is_reported |= why.is_some();
            why.map(|why| why.kind())
        });
        broken.ok().flatten()
    }

    /// Returns the state, and registers `waker` for the next change of readiness.
    pub(crate) fn state(&self, waker: &Waker) -> io::Result<StreamState> {
        Ok(self.handle()?.state(waker))
    }
}

impl TcpListener {
    /// Returns whether a connection can be accepted. If not, `waker` is woken when one can.
    pub(crate) fn is_ready(&self, waker: &Waker) -> bool {
        let listener::Inner::Simulated { key, .. } = self.inner else { return true };
        with_world(|world| {
            // A closed listener has an error to report.
            let Some(listening) = world.net.streams.listeners.get(key.index) else { return true };
            if listening.complete.is_empty() {
                listening.waiters.add(waker);
            }
            !listening.complete.is_empty()
        })
    }

    /// Changes the limit on waiting connections.
    pub(crate) fn set_backlog(&self, backlog: u32) {
        let listener::Inner::Simulated { key, .. } = self.inner else { return };
        with_world(|world| {
            if let Some(listening) = world.net.streams.listeners.get(key.index) {
                listening.backlog = backlog;
            }
        });
    }
}

/// A TCP port that is bound but not yet listening.
#[derive(Debug)]
pub(crate) struct ReservedPort {
    binding: BindingKey,
}

impl ReservedPort {
    /// Takes a port of the running node. Port 0 selects a free one.
    pub(crate) fn new(address: SocketAddr) -> io::Result<ReservedPort> {
        let node = CONTEXT.with(|context| context.node.get());
        with_world(|world| {
            let binding = Binding::exclusive(address.ip(), Role::Reserved);
            let number = world.claim_port(Protocol::Stream, node, address.port(), &binding)?;
            Ok(ReservedPort { binding: world.net.bindings.add(Protocol::Stream.port(node, number), binding) })
        })
    }

    pub(crate) fn number(&self) -> u16 {
        self.binding.name.number()
    }
}

impl Drop for ReservedPort {
    fn drop(&mut self) {
        let _ = CONTEXT.try_with(|context| {
            let world = &mut *context.world.borrow_mut();
            world.net.bindings.remove(self.binding);
        });
    }
}
