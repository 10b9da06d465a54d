//! Sending, receiving, accepting and connecting with the sockets of processes.

use std::ffi::c_int;
use std::io;
use std::mem::MaybeUninit;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::file::{Direction, File, IN, Kind};
use super::socket::{Socket, State, error};
use super::waiting::wait;
use crate::net::TcpStream;

/// Reads until the buffer is full or nothing is left. On Linux a short read means that nothing is left, and programs
/// rely on it. The end of the stream and errors are left to the next read.
pub(super) fn poll_read_all(
    stream: &mut TcpStream,
    buffer: &mut [MaybeUninit<u8>],
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    let mut into = ReadBuf::uninit(buffer);
    loop {
        let before = into.filled().len();
        let read = Pin::new(&mut *stream).poll_read(cx, &mut into);
        let all = into.filled().len();
        match read {
            Poll::Ready(Ok(())) => {}
            Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
            Poll::Pending => return Poll::Pending,
        }
        if all == before || into.remaining() == 0 || !stream.state(cx.waker())?.has_unread {
            return Poll::Ready(Ok(all));
        }
    }
}

/// Writes until all is written or nothing more fits. Errors after that are left to the next write.
pub(super) fn poll_write_all(
    stream: &mut TcpStream,
    bytes: &[u8],
    cx: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    let mut written = 0;
    loop {
        match Pin::new(&mut *stream).poll_write(cx, &bytes[written..]) {
            Poll::Ready(Ok(count)) => written += count,
            other => return other,
        }
        let state = stream.state(cx.waker())?;
        if written == bytes.len() || !state.is_writable || state.broken.is_some() {
            return Poll::Ready(Ok(written));
        }
    }
}

impl File {
    fn as_socket(&self) -> io::Result<&Socket> {
        self.socket().ok_or_else(|| error(libc::ENOTSOCK))
    }

    /// Receives bytes or a datagram. Returns the sender of a datagram.
    pub(super) fn receive(
        &self,
        buffer: &mut [MaybeUninit<u8>],
        flags: c_int,
    ) -> io::Result<(usize, Option<SocketAddr>)> {
        let socket = self.as_socket()?;
        let received = self.operate(Direction::Read, flags & libc::MSG_DONTWAIT != 0, |cx| {
            socket.poll_read(buffer, flags, cx)
        })?;
        // After a short read a program waits for the next event, but the end of the stream may have arrived
        // already.
        if !socket.is_datagram && received.0 > 0 && received.0 < buffer.len() && self.events(None) & IN != 0 {
            self.notify();
        }
        Ok(received)
    }

    /// Sends bytes or a datagram.
    pub(super) fn send(&self, bytes: &[u8], to: Option<SocketAddr>, flags: c_int) -> io::Result<usize> {
        let socket = self.as_socket()?;
        if socket.is_datagram {
            socket.open_datagrams()?;
        }
        let nonblocking = flags & libc::MSG_DONTWAIT != 0 || self.nonblocking.get();
        let mut sent = 0;
        loop {
            sent +=
                self.operate(Direction::Write, nonblocking, |cx| socket.poll_write(&bytes[sent..], to, cx))?;
            // A blocking socket writes everything.
            if nonblocking || sent >= bytes.len() {
                return Ok(sent);
            }
        }
    }

    /// Accepts a connection.
    pub(super) fn accept(&self, nonblocking: bool) -> io::Result<(Arc<File>, SocketAddr)> {
        let socket = self.as_socket()?;
        let (stream, from) = self.operate(Direction::Read, false, |cx| match &*socket.state.borrow() {
            State::Listener(listener) => listener.poll_accept(cx),
            _ => Poll::Ready(Err(error(libc::EINVAL))),
        })?;
        let accepted = Socket::new(socket.family, false);
        accepted.state.replace(State::Stream(stream));
        accepted.peer.set(Some(from));
        Ok((File::new(Kind::Socket(accepted), nonblocking), from))
    }

    /// Connects the socket, or sets the peer of its datagrams.
    pub(super) fn connect(&self, address: SocketAddr) -> io::Result<()> {
        let socket = self.as_socket()?;
        let address = match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => SocketAddr::new([127, 0, 0, 1].into(), address.port()),
            _ => address,
        };
        if socket.is_datagram {
            socket.open_datagrams()?;
            if let State::Datagrams(datagrams) = &*socket.state.borrow() {
                wait(datagrams.connect(address))?;
            }
            socket.peer.set(Some(address));
            return Ok(());
        }
        match &*socket.state.borrow() {
            // A reserved port is given back: the connection gets another one.
            State::New | State::Bound(_) => {}
            State::Stream(stream) if stream.state(Waker::noop())?.is_connected => {
                return Err(error(libc::EISCONN));
            }
            State::Stream(_) => return Err(error(libc::EALREADY)),
            State::Listener(_) | State::Datagrams(_) => {
                return Err(error(libc::EOPNOTSUPP));
            }
        }
        let stream = TcpStream::begin_connecting(address)?;
        stream.set_nodelay(socket.options.nodelay())?;
        socket.state.replace(State::Stream(stream));
        socket.peer.set(Some(address));
        let connected = self.operate(Direction::Write, false, |cx| match &*socket.state.borrow() {
            State::Stream(stream) => stream.poll_connected(cx),
            _ => Poll::Ready(Err(error(libc::EINVAL))),
        });
        match connected {
            Err(pending) if pending.kind() == io::ErrorKind::WouldBlock => Err(error(libc::EINPROGRESS)),
            connected => {
                // The error is reported here, and only once.
                drop(socket.take_error());
                connected
            }
        }
    }
}
