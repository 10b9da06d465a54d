//! Sockets: TCP and UDP on the simulated network, and local ones within a node.
//!
//! [`calls`] and [`messages`] decode the system calls, and [`transfer`] waits. [`tcp`], [`udp`] and [`local`] have the
//! state of each kind of socket; none of their functions waits.

pub(crate) mod address;
pub(super) mod calls;
mod control;
mod dns;
mod groups;
mod inet;
mod interfaces;
mod listing;
mod local;
pub(super) mod messages;
pub(super) mod options;
mod pool;
mod route;
mod tcp;
mod transfer;
mod udp;

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::Rc;

use super::caller::Caller;
use super::failure::{Result, absent, errno};
use super::file::{File, Kind};
use local::Local;
use options::Options;
use pool::Pool;
use route::Route;
use tcp::Tcp;
use transfer::{Outgoing, Request};
use udp::Udp;

/// What the sockets of a world share.
#[derive(Default)]
pub(crate) struct Sockets {
    names: Rc<local::Names>,
    /// The number of messages that nodes have sent to themselves.
    sent_within: Cell<u32>,
    pool: Pool,
}

pub(crate) struct Socket {
    family: c_int,
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    kind: c_int,
    options: RefCell<Options>,
    protocol: Protocol,
}

enum Protocol {
    Tcp(Tcp),
    Udp(Udp),
    Local(Rc<Local>),
    Route(Route),
}

/// The directions of a socket that have ended.
#[derive(Clone, Copy, Default)]
struct Shutdown {
    read: bool,
    write: bool,
}

impl Shutdown {
    const BOTH: Shutdown = Shutdown { read: true, write: true };

    fn with(self, other: Shutdown) -> Shutdown {
        Shutdown { read: self.read || other.read, write: self.write || other.write }
    }

    /// Returns the events that the ended directions cause.
    fn events(self) -> u32 {
        use super::file::{HANG_UP, IN, PEER_CLOSED};
        event_if(self.read, IN | PEER_CLOSED) | event_if(self.read && self.write, HANG_UP)
    }
}

fn event_if(holds: bool, events: u32) -> u32 {
    if holds { events } else { 0 }
}

/// Returns the socket of a file.
fn socket_of(file: &File) -> Result<&Socket> {
    if let Kind::Socket(socket) = &file.kind { Ok(socket) } else { errno(libc::ENOTSOCK) }
}

impl Socket {
    /// Creates the file of a socket.
    fn into_file(self, nonblocking: bool) -> Rc<File> {
        let file = File::new(
            Kind::Socket(Box::new(self)),
            libc::O_RDWR | if nonblocking { libc::O_NONBLOCK } else { 0 },
        );
        match socket_of(&file).map(|socket| &socket.protocol) {
            Ok(Protocol::Tcp(tcp)) => tcp.attach(&file),
            Ok(Protocol::Local(local)) => local.attach(&file),
            Ok(Protocol::Udp(_) | Protocol::Route(_)) | Err(_) => {}
        }
        file
    }

    /// Returns the present events.
    pub(crate) fn events(&self, _file: &File) -> u32 {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.events(&self.options.borrow()),
            Protocol::Udp(udp) => udp.events(),
            Protocol::Local(local) => local.events(),
            Protocol::Route(route) => route.events(),
        }
    }

    /// Returns whether it can send `SIGIO`.
    pub(crate) fn can_signal(&self) -> bool {
        self.family == libc::AF_UNIX && self.kind == libc::SOCK_STREAM
    }

    /// Answers `read` and `readv`: returns at most `limit` bytes.
    pub(crate) async fn read(&self, caller: &Caller<'_>, file: &Rc<File>, limit: usize) -> Result<Vec<u8>> {
        if limit == 0 {
            return Ok(Vec::new());
        }
        Ok(self.receive(caller, file, Request::new(limit, 0)).await?.bytes)
    }

    /// Answers `write`, `writev` and `sendfile`.
    pub(crate) async fn write(&self, caller: &Caller<'_>, file: &Rc<File>, bytes: &[u8]) -> Result<usize> {
        self.send(caller, file, &mut Outgoing { bytes, to: None, flags: 0, control: Default::default() })
            .await
    }

    /// Answers `ioctl`, except for `FIONBIO`, `FIOCLEX` and the requests of terminals.
    pub(crate) fn control(&self, caller: &Caller<'_>, request: c_int, argument: u64) -> Result {
        const UNREAD: c_int = libc::FIONREAD as c_int;
        /// `SIOCOUTQ`, `SIOCOUTQNSD` and `SIOCATMARK`.
        const UNACKNOWLEDGED: c_int = libc::TIOCOUTQ as c_int;
        const UNSENT: c_int = 0x894b;
        const AT_MARK: c_int = 0x8905;
        if let Some(result) = interfaces::control(caller, request, argument) {
            return result;
        }
        let count = match (request, &self.protocol) {
            (UNREAD, Protocol::Tcp(tcp)) => tcp.queues()?.unread,
            (UNREAD, Protocol::Udp(udp)) => udp.next_length(),
            (UNREAD, Protocol::Local(local)) => local.unread()?,
            (UNACKNOWLEDGED, Protocol::Tcp(tcp)) => tcp.queues()?.unacknowledged,
            (UNACKNOWLEDGED, Protocol::Local(local)) => local.charged(),
            (UNSENT, Protocol::Tcp(tcp)) => tcp.queues()?.unsent,
            // A datagram leaves at once, and nothing can send urgent data.
            (UNACKNOWLEDGED, Protocol::Udp(_)) | (AT_MARK, Protocol::Tcp(_)) => 0,
            _ => return absent(format!("ioctl {request:#x} on a socket"), libc::ENOTTY),
        };
        caller.memory.put(argument, &(count as c_int)).map(|()| 0)
    }

    /// Waits as `close` does with `SO_LINGER`: until the peer has acknowledged everything, or the time has passed.
    pub(crate) async fn linger(&self, caller: &Caller<'_>, file: &File) {
        let limit = self.options.borrow().linger().filter(|limit| !limit.is_zero());
        if let (Protocol::Tcp(tcp), Some(limit)) = (&self.protocol, limit) {
            let finished = caller.wait(Some(limit), |cx| {
                file.add_waiter(cx.waker());
                tcp.finish().map(Ok)
            });
            // Neither the timeout nor a signal is an error of `close`.
            drop(finished.await);
        }
    }

    /// Closes the socket when its process ends, although a suspended thread may still refer to it. Dropping closes it, too.
    pub(crate) fn close(&self) {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.close(self.options.borrow().linger().is_some_and(|it| it.is_zero())),
            Protocol::Udp(udp) => udp.close(),
            Protocol::Local(local) => local.close(false),
            Protocol::Route(_) => {}
        }
    }

    pub(crate) fn is_unix(&self) -> bool {
        matches!(self.protocol, Protocol::Local(_))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.close();
    }
}
