//! Sockets of processes: the calls of libc, translated to the simulated network.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncWrite, ReadBuf};

use super::file::{ERROR, HANG_UP, IN, OUT, PEER_CLOSED};
use super::options::Options;
use super::transfer::{poll_read_all, poll_write_all};
use super::waiting::wait;
use crate::net::tcp::ReservedPort;
use crate::net::{TcpListener, TcpStream, UdpSocket};

pub(super) struct Socket {
    pub(super) family: c_int,
    pub(super) is_datagram: bool,
    pub(super) state: RefCell<State>,
    /// The address to which the program has bound the socket, with the port that it got.
    bound: Cell<Option<SocketAddr>>,
    pub(super) peer: Cell<Option<SocketAddr>>,
    /// Whether the program has ended the reading direction.
    read_ended: Cell<bool>,
    /// A datagram that was peeked at and not yet received.
    peeked: RefCell<Option<(Vec<u8>, SocketAddr)>>,
    pub(super) options: Options,
}

pub(super) enum State {
    New,
    Bound(#[expect(dead_code, reason = "keeps the port until it is dropped")] ReservedPort),
    Listener(TcpListener),
    Stream(TcpStream),
    Datagrams(UdpSocket),
}

pub(super) fn error(errno: c_int) -> io::Error {
    io::Error::from_raw_os_error(errno)
}

/// Returns the wildcard address with port 0.
fn anywhere() -> SocketAddr {
    ([0, 0, 0, 0], 0).into()
}

impl Socket {
    pub(super) fn new(family: c_int, is_datagram: bool) -> Socket {
        Socket {
            family,
            is_datagram,
            state: RefCell::new(State::New),
            bound: Cell::default(),
            peer: Cell::default(),
            read_ended: Cell::default(),
            peeked: RefCell::default(),
            options: Options::default(),
        }
    }

    /// Returns the present events. `waker` is woken after a change.
    pub(super) fn events(&self, waker: &Waker) -> u32 {
        let ended = if self.read_ended.get() { IN | PEER_CLOSED } else { 0 };
        let peeked = if self.peeked.borrow().is_some() { IN } else { 0 };
        let events = match &*self.state.borrow() {
            // What Linux reports for a socket that is not connected.
            State::New | State::Bound(_) => OUT | HANG_UP,
            State::Listener(listener) => {
                if listener.is_ready(waker) {
                    IN
                } else {
                    0
                }
            }
            State::Datagrams(socket) => {
                if socket.is_ready(waker) {
                    IN | OUT
                } else {
                    OUT
                }
            }
            State::Stream(stream) => {
                let Ok(state) = stream.state(waker) else { return ERROR };
                let flags = [
                    (state.is_readable, IN),
                    (state.is_writable, OUT),
                    (state.is_at_end || state.broken.is_some(), PEER_CLOSED),
                    (state.broken.is_some(), HANG_UP),
                    (state.broken.is_some() && !state.is_reported, ERROR),
                ];
                flags.iter().filter(|(is_set, _)| *is_set).fold(0, |all, (_, event)| all | event)
            }
        };
        events | ended | peeked
    }

    /// Closes the connection or port, although something may still refer to the socket.
    pub(super) fn close(&self) {
        let state = self.state.try_borrow_mut().map(|mut state| std::mem::replace(&mut *state, State::New));
        drop(state);
    }

    pub(super) fn bind(&self, address: SocketAddr) -> io::Result<()> {
        if !matches!(*self.state.borrow(), State::New) {
            return Err(error(libc::EINVAL));
        }
        let (state, port) = if self.is_datagram {
            let socket = wait(UdpSocket::bind(address))?;
            let port = socket.local_addr()?.port();
            (State::Datagrams(socket), port)
        } else {
            let reserved = ReservedPort::new(address)?;
            let port = reserved.number();
            (State::Bound(reserved), port)
        };
        self.state.replace(state);
        self.bound.set(Some(SocketAddr::new(address.ip(), port)));
        Ok(())
    }

    pub(super) fn listen(&self, backlog: c_int) -> io::Result<()> {
        if self.is_datagram {
            return Err(error(libc::EOPNOTSUPP));
        }
        let backlog = u32::try_from(backlog).unwrap_or(0);
        if let State::Listener(listener) = &*self.state.borrow() {
            listener.set_backlog(backlog);
            return Ok(());
        }
        if matches!(*self.state.borrow(), State::New) {
            self.bind(anywhere())?;
        }
        let address = self.bound.get().unwrap_or_else(anywhere);
        // Releases the port, so that the listener can take it.
        drop(self.state.replace(State::New));
        let listener = wait(TcpListener::bind_with_backlog(address, backlog))?;
        self.state.replace(State::Listener(listener));
        Ok(())
    }

    /// Returns the local address.
    pub(super) fn local_address(&self) -> SocketAddr {
        let (local, is_connected) = match &*self.state.borrow() {
            State::Stream(stream) => (stream.local_addr().ok(), true),
            State::Datagrams(socket) => (socket.local_addr().ok(), self.peer.get().is_some()),
            _ => (None, false),
        };
        match (self.bound.get(), local) {
            (Some(bound), _) if !is_connected => bound,
            (None, Some(local)) if !is_connected => SocketAddr::new(anywhere().ip(), local.port()),
            (_, local) => local.unwrap_or_else(anywhere),
        }
    }

    /// Returns the peer's address.
    pub(super) fn peer_address(&self) -> io::Result<SocketAddr> {
        if let State::Stream(stream) = &*self.state.borrow()
            && !stream.state(Waker::noop())?.is_connected
        {
            return Err(error(libc::ENOTCONN));
        }
        self.peer.get().ok_or_else(|| error(libc::ENOTCONN))
    }

    /// Returns the error of a broken connection, once.
    pub(super) fn take_error(&self) -> Option<io::Error> {
        match &*self.state.borrow() {
            State::Stream(stream) => stream.take_error().map(io::Error::from),
            _ => None,
        }
    }

    pub(super) fn shut_down(&self, how: c_int) -> io::Result<()> {
        self.read_ended.set(self.read_ended.get() || how != libc::SHUT_WR);
        match &mut *self.state.borrow_mut() {
            State::Stream(_) if how == libc::SHUT_RD => Ok(()),
            State::Stream(stream) => {
                wait(std::future::poll_fn(|cx| Pin::new(&mut *stream).poll_shutdown(cx)))
            }
            _ => Err(error(libc::ENOTCONN)),
        }
    }

    pub(super) fn set_nodelay(&self, nodelay: bool) {
        if let State::Stream(stream) = &*self.state.borrow() {
            // Fails only if the connection has ended.
            let _ = stream.set_nodelay(nodelay);
        }
    }

    /// Opens the port of a datagram socket that was not bound.
    pub(super) fn open_datagrams(&self) -> io::Result<()> {
        if matches!(*self.state.borrow(), State::New) {
            let socket = wait(UdpSocket::bind(anywhere()))?;
            self.state.replace(State::Datagrams(socket));
        }
        Ok(())
    }

    pub(super) fn poll_read(
        &self,
        buffer: &mut [MaybeUninit<u8>],
        flags: c_int,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<(usize, Option<SocketAddr>)>> {
        match &mut *self.state.borrow_mut() {
            State::Datagrams(socket) => self.poll_datagram(socket, buffer, flags & libc::MSG_PEEK != 0, cx),
            State::Stream(stream) if flags & libc::MSG_PEEK != 0 => {
                let mut into = ReadBuf::uninit(buffer);
                stream.poll_peek(cx, &mut into).map_ok(|count| (count, None))
            }
            State::Stream(stream) => match poll_read_all(stream, buffer, cx) {
                Poll::Pending if self.read_ended.get() => Poll::Ready(Ok((0, None))),
                read => read.map_ok(|count| (count, None)),
            },
            _ => Poll::Ready(Err(error(libc::ENOTCONN))),
        }
    }

    /// Receives a datagram. If `peeks` is set, the next call receives it again.
    fn poll_datagram(
        &self,
        socket: &UdpSocket,
        buffer: &mut [MaybeUninit<u8>],
        peeks: bool,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<(usize, Option<SocketAddr>)>> {
        let mut put = |bytes: &[u8]| {
            buffer.iter_mut().zip(bytes).for_each(|(to, from)| _ = to.write(*from));
            bytes.len().min(buffer.len())
        };
        let (count, from) = match self.peeked.take() {
            None if !peeks => ready!(socket.poll_datagram(cx, put))?,
            waiting => {
                let datagram = match waiting {
                    Some(datagram) => datagram,
                    None => ready!(socket.poll_datagram(cx, <[u8]>::to_vec))?,
                };
                let received = (put(&datagram.0), datagram.1);
                self.peeked.replace(Some(datagram).filter(|_| peeks));
                received
            }
        };
        Poll::Ready(Ok((count, Some(from))))
    }

    pub(super) fn poll_write(
        &self,
        bytes: &[u8],
        to: Option<SocketAddr>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        match &mut *self.state.borrow_mut() {
            State::Datagrams(socket) => match to {
                Some(to) => pin!(socket.send_to(bytes, to)).poll(cx),
                None => pin!(socket.send(bytes)).poll(cx),
            },
            State::Stream(stream) => poll_write_all(stream, bytes, cx),
            _ => Poll::Ready(Err(error(libc::EPIPE))),
        }
    }
}
