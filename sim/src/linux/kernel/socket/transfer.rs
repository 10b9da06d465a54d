//! Sending and receiving with a socket of any kind: flags, waiting and partial results.

use std::ffi::c_int;
use std::rc::Rc;
use std::task::{Poll, ready};
use std::time::Duration;

use libc::{MSG_DONTWAIT, MSG_PEEK, MSG_WAITALL};

use super::address::RawAddress;
use super::control::{Control, Delivered};
use super::options::Name;
use super::{Protocol, Socket};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Failure, Result, absent, errno};
use crate::linux::kernel::file::File;
use crate::time;

/// What a node sends to itself arrives at once. So that an endless exchange does not stop the clock, every sixteenth such
/// message takes the time of all of them.
const BURST: u32 = 16;
const BURST_TIME: Duration = Duration::from_micros(160);

/// A message to send.
pub(super) struct Outgoing<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) to: Option<RawAddress>,
    pub(super) flags: c_int,
    pub(super) control: Control,
}

/// What a caller wants to receive.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) limit: usize,
    pub(super) flags: c_int,
    /// Whether the call has received something already, so that it leaves an error to the next one.
    pub(super) continues: bool,
}

impl Request {
    pub(super) fn new(limit: usize, flags: c_int) -> Request {
        Request { limit, flags, continues: false }
    }

    pub(super) fn peeks(self) -> bool {
        self.flags & MSG_PEEK != 0
    }

    pub(super) fn is_nonblocking(self) -> bool {
        self.flags & MSG_DONTWAIT != 0
    }
}

/// What was received. It is empty at the end of a stream.
#[derive(Default)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    /// The number of bytes of a datagram that did not fit.
    pub(super) cut: usize,
    /// The sender's `sockaddr`; empty if there is none to report.
    pub(super) from: Vec<u8>,
    pub(super) control: Delivered,
    /// Whether a stream will bring nothing more for this call.
    pub(super) is_final: bool,
}

/// Fails for urgent data. Like Linux, a call ignores the flags that mean nothing to it.
fn check_flags(flags: c_int) -> Result<()> {
    if flags & libc::MSG_OOB != 0 { absent("urgent data (MSG_OOB)", libc::EOPNOTSUPP) } else { Ok(()) }
}

impl Socket {
    /// Sends a message. A blocking stream sends all of it, unless a timeout, a signal or an error comes between.
    pub(super) async fn send(
        &self,
        caller: &Caller<'_>,
        file: &Rc<File>,
        message: &mut Outgoing<'_>,
    ) -> Result<usize> {
        check_flags(message.flags)?;
        if let Protocol::Tcp(tcp) = &self.protocol {
            tcp.note_owner(caller, file);
        }
        if message.flags & libc::MSG_FASTOPEN != 0 && matches!(self.protocol, Protocol::Tcp(_)) {
            return absent("a send with MSG_FASTOPEN", libc::EOPNOTSUPP);
        }
        let (flags, timeout, mut sent) = (message.flags, self.options.borrow().send_timeout, 0);
        let result = caller.block_on(file, flags & MSG_DONTWAIT != 0, timeout, || {
            loop {
                let count = ready!(match &self.protocol {
                    Protocol::Tcp(tcp) => tcp.send(message, sent > 0, &self.options.borrow()),
                    Protocol::Udp(udp) => Poll::Ready(udp.send(file, message, &self.options.borrow())),
                    Protocol::Local(local) => local.send(caller, message),
                    Protocol::Route(route) => Poll::Ready(route.send(caller, file, message.bytes)),
                })?;
                sent += count;
                message.bytes = &message.bytes[count..];
                if message.bytes.is_empty() {
                    return Poll::Ready(Ok(()));
                }
            }
        });
        if let (Err(failure), 0) = (result.await, sent) {
            if failure == Failure::Errno(libc::EPIPE)
                && self.kind == libc::SOCK_STREAM
                && flags & libc::MSG_NOSIGNAL == 0
            {
                caller.raise(libc::SIGPIPE);
            }
            return Err(failure);
        }
        if self.has_sent_within_node() {
            let count = &caller.kernel.sockets.sent_within;
            count.set((count.get() + 1) % BURST);
            if count.get() == 0 {
                time::sleep(BURST_TIME).await;
            }
        }
        Ok(sent)
    }

    fn has_sent_within_node(&self) -> bool {
        match &self.protocol {
            Protocol::Tcp(tcp) => tcp.is_within_node(),
            Protocol::Udp(udp) => udp.has_sent_within_node(),
            Protocol::Local(_) | Protocol::Route(_) => true,
        }
    }

    pub(super) async fn receive(
        &self,
        caller: &Caller<'_>,
        file: &Rc<File>,
        mut request: Request,
    ) -> Result<Received> {
        check_flags(request.flags)?;
        if let Protocol::Tcp(tcp) = &self.protocol {
            tcp.note_owner(caller, file);
        }
        if request.flags & libc::MSG_ERRQUEUE != 0 && self.family != libc::AF_UNIX {
            let Protocol::Udp(udp) = &self.protocol else { return errno(libc::EAGAIN) };
            return udp.receive_error(request).map_or(errno(libc::EAGAIN), Ok);
        }
        if file.is_nonblocking() {
            request.flags |= MSG_DONTWAIT;
        }
        let timeout = self.options.borrow().receive_timeout;
        if self.kind != libc::SOCK_STREAM {
            return caller
                .block_on(file, request.is_nonblocking(), timeout, || self.try_receive(caller, request))
                .await;
        }
        let low_mark = self.options.borrow().get(Name::ReceiveLowMark) as usize;
        let enough =
            if request.flags & MSG_WAITALL != 0 { request.limit } else { low_mark.min(request.limit) };
        let mut all = Received::default();
        let result = caller.block_on(file, request.is_nonblocking(), timeout, || {
            // Reading opens the window, so more may have arrived before this thread would wait for it.
            loop {
                let taken = if request.peeks() { 0 } else { all.bytes.len() };
                let rest =
                    Request { limit: request.limit - taken, continues: !all.bytes.is_empty(), ..request };
                let mut next = ready!(self.try_receive(caller, rest))?;
                if taken > 0 {
                    all.bytes.append(&mut next.bytes);
                    (all.control, all.is_final) = (next.control, next.is_final);
                } else {
                    all = next;
                }
                if all.is_final || all.bytes.len() >= enough {
                    return Poll::Ready(Ok(()));
                }
                if request.peeks() {
                    return Poll::Pending;
                }
            }
        });
        match result.await {
            Err(failure) if all.bytes.is_empty() => Err(failure),
            _ => Ok(all),
        }
    }

    fn try_receive(&self, caller: &Caller<'_>, request: Request) -> Poll<Result<Received>> {
        let pool = &caller.kernel.sockets.pool;
        let received = match &self.protocol {
            Protocol::Tcp(tcp) => tcp.receive(request, pool),
            Protocol::Udp(udp) => udp.receive(request, &self.options.borrow(), pool),
            Protocol::Local(local) => {
                local.receive(request, self.options.borrow().is_on(Name::PassCredentials))
            }
            Protocol::Route(route) => route.receive(request),
        };
        if received.is_ready() && !self.has_sent_within_node() {
            caller.kernel.has_heard_others.set(true);
        }
        received
    }
}
