//! A handle to one endpoint of a simulated connection. It holds only indices, so it is `Send`.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use tokio::io::ReadBuf;

use crate::engine::executor::Wait;
use crate::engine::lifecycle::error_of;
use crate::engine::{CONTEXT, ThreadContext, WorldState, fenced_error};
use crate::model::network::tcp::{Endpoint, Key, StreamWait, Streams};

#[derive(Debug)]
pub(super) struct Handle {
    key: Key,
    local: SocketAddr,
    remote: SocketAddr,
}

impl Handle {
    /// Begins a connection from the running node.
    pub(super) fn connect(address: SocketAddr) -> io::Result<Handle> {
        CONTEXT.with(|context| {
            if context.fenced.get() {
                return Err(fenced_error());
            }
            let world = &mut *context.world.borrow_mut();
            let node = context.node.get();
            let key = world.connect(node, address)?;
            if world.event_waiters.covers_native
                && let Some(peer) = world.node_at(address.ip(), node)
            {
                world.announce_connect(node, peer);
            }
            Handle::of(&mut world.net.streams, key.index).ok_or_else(fenced_error)
        })
    }

    /// Returns the first handle of an endpoint, which its reference count already includes.
    pub(super) fn of(streams: &mut Streams, index: u32) -> Option<Handle> {
        let generation = streams.endpoints.generation(index)?;
        let endpoint = streams.endpoints.get(index)?;
        Some(Handle { key: Key { index, generation }, local: endpoint.local, remote: endpoint.remote })
    }

    /// Creates another handle to the same endpoint.
    pub(super) fn share(&self) -> Handle {
        let Handle { key, local, remote } = *self;
        // If the endpoint is gone already, the count does not matter.
        let _ = self.with(|_, world| world.net.streams.endpoints.get(key.index).map(|it| it.handles += 1));
        Handle { key, local, remote }
    }

    pub(super) fn is_of_same_end(&self, other: &Handle) -> bool {
        self.key == other.key
    }

    pub(super) fn local(&self) -> SocketAddr {
        self.local
    }

    pub(super) fn remote(&self) -> SocketAddr {
        self.remote
    }

    /// Calls `f` with the state of the world. Fails if the endpoint is gone, by a crash or the end of its
    /// world.
    fn with<R>(&self, f: impl FnOnce(&ThreadContext, &mut WorldState) -> R) -> io::Result<R> {
        let done = CONTEXT.try_with(|context| {
            let world = &mut *context.world.borrow_mut();
            let holds = !context.fenced.get() && world.net.streams.endpoints.holds(self.key);
            holds.then(|| f(context, world))
        });
        done.ok().flatten().ok_or_else(fenced_error)
    }

    pub(super) fn endpoint<R>(&self, f: impl FnOnce(&mut Endpoint) -> R) -> io::Result<R> {
        let index = self.key.index;
        self.with(|_, world| world.net.streams.endpoints.get(index).map(f))?.ok_or_else(fenced_error)
    }

    fn error(&self, kind: io::ErrorKind) -> io::Error {
        let what = match kind {
            io::ErrorKind::ConnectionRefused => "nothing listens on this port",
            io::ErrorKind::ConnectionReset => "the connection was reset by its peer",
            io::ErrorKind::TimedOut => "timed out without an answer",
            _ => "the stream is closed for writing",
        };
        let why = if kind == io::ErrorKind::ConnectionRefused { self.why_refused() } else { None };
        let why = why.map_or_else(String::new, |why| format!("; {why}"));
        io::Error::new(kind, format!("{} → {}: {what}{why}", self.local, self.remote))
    }

    /// Returns the error with which the main function of the peer's node has ended.
    fn why_refused(&self) -> Option<String> {
        CONTEXT.with(|context| {
            let world = context.world.try_borrow().ok()?;
            let node = world.node_at(self.remote.ip(), context.node.get())?;
            world.nodes.get(node.index()).and_then(error_of)
        })
    }

    /// Registers the waker of the running task with the endpoint.
    fn wait<R>(&self, wait_for: StreamWait, cx: &mut Context<'_>) -> Poll<io::Result<R>> {
        let waits = self.endpoint(|endpoint| {
            let waiters =
                if wait_for == StreamWait::Reading { &mut endpoint.readers } else { &mut endpoint.writers };
            waiters.add(cx.waker());
        });
        if let Err(error) = waits {
            return Poll::Ready(Err(error));
        }
        CONTEXT.with(|context| context.wait.set(Wait::Stream(self.key.index, wait_for)));
        Poll::Pending
    }

    pub(super) fn poll_connected(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let state = self.endpoint(|it| (it.connection.is_open(), it.connection.broken()))?;
        match state {
            (_, Some(why)) => Poll::Ready(Err(self.error(why.kind()))),
            (true, None) => Poll::Ready(Ok(())),
            (false, None) => self.wait(StreamWait::Connecting, cx),
        }
    }

    pub(super) fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        let index = self.key.index;
        let read = self.with(|_, world| {
            world.read_stream(index, buffer.remaining(), |one, two| {
                buffer.put_slice(one);
                buffer.put_slice(two);
            })
        })?;
        match read {
            Some(_) => Poll::Ready(Ok(())),
            None => self.poll_end(cx),
        }
    }

    pub(super) fn poll_peek(
        &self,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        let peeked = self.endpoint(|endpoint| {
            let (one, two) = endpoint.connection.receiving.unread();
            let first = one.len().min(buffer.remaining());
            buffer.put_slice(&one[..first]);
            let second = two.len().min(buffer.remaining());
            buffer.put_slice(&two[..second]);
            first + second
        })?;
        if peeked > 0 || buffer.remaining() == 0 {
            return Poll::Ready(Ok(peeked));
        }
        self.poll_end(cx).map_ok(|()| 0)
    }

    /// Determines why there is nothing to read: end of stream, error, or no data yet.
    fn poll_end(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (ended, broken) = self.endpoint(|it| {
            let ended = it.connection.receiving.is_at_end();
            let broken = it.connection.broken();
            let is_reported = it.is_reported;
            it.is_reported |= broken.is_some() && !ended;
            (ended || is_reported, broken)
        })?;
        match broken {
            _ if ended => Poll::Ready(Ok(())),
            Some(why) => Poll::Ready(Err(self.error(why.kind()))),
            None => self.wait(StreamWait::Reading, cx),
        }
    }

    pub(super) fn poll_write(&self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let failure = self.endpoint(|endpoint| {
            let kind = endpoint.connection.write_error()?;
            let is_reported = endpoint.is_reported;
            endpoint.is_reported |= endpoint.connection.broken().is_some();
            Some(if is_reported { io::ErrorKind::BrokenPipe } else { kind })
        });
        if let Some(kind) = failure? {
            return Poll::Ready(Err(self.error(kind)));
        }
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let index = self.key.index;
        match self.with(|_, world| world.write_stream(index, bytes))? {
            Some(count) => Poll::Ready(Ok(count)),
            None => self.wait(StreamWait::Writing, cx),
        }
    }

    /// Closes the writing direction: sends FIN after all data. As in tokio, it is no error if the connection is broken.
    pub(super) fn shutdown(&self) -> io::Result<()> {
        let index = self.key.index;
        self.with(|_, world| {
            if let Some(endpoint) = world.net.streams.endpoints.get(index) {
                endpoint.connection.sending.close();
            }
            world.settle(index);
        })
    }

    pub(super) fn nodelay(&self) -> io::Result<bool> {
        self.endpoint(|endpoint| endpoint.connection.sending.nodelay)
    }

    pub(super) fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        let index = self.key.index;
        self.endpoint(|endpoint| endpoint.connection.sending.nodelay = nodelay)?;
        self.with(|_, world| world.settle(index))
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let index = self.key.index;
        // If the node has crashed, `close_streams` cleans up instead.
        let _ = self.with(|_, world| world.release_stream(index));
    }
}
