//! Sends and receives data on Unix sockets, and derives poll events from the state of their queues.

use std::rc::Rc;
use std::task::Poll;

use super::{Credentials, Local};
use crate::linux::kernel::abi::bytes_of;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{ERROR, File, HANG_UP, IN, OUT};
use crate::linux::kernel::socket::address::LocalName;
use crate::linux::kernel::socket::event_if;
use crate::linux::kernel::socket::transfer::{Outgoing, Received, Request};

/// About what Linux charges for a message besides its bytes.
const OVERHEAD: usize = 768;
/// The most bytes of a stream in one message.
const LARGEST_PART: usize = 36_544;
/// With more unread datagrams than this, senders other than the peer wait: the default of `net.unix.max_dgram_qlen`.
const QUEUE_LENGTH: usize = 10;

/// A message in an inbox. It counts against the send buffer of its sender.
pub(super) struct Parcel {
    bytes: Vec<u8>,
    /// The number of bytes of a stream that were read.
    read: usize,
    files: Vec<Rc<File>>,
    sender: Rc<Local>,
    credentials: Credentials,
}

impl Drop for Parcel {
    fn drop(&mut self) {
        self.sender.charged.set(self.sender.charged.get() - self.bytes.len() - OVERHEAD);
        if self.sender.has_room() {
            self.sender.notify(OUT);
        }
    }
}

impl Parcel {
    /// Returns the sender's `sockaddr`, or nothing if it has no name.
    fn source(&self) -> Vec<u8> {
        Some(self.sender.name())
            .filter(|name| *name != LocalName::Unnamed)
            .map_or_else(Vec::new, |name| name.encode())
    }
}

impl Local {
    pub(in crate::linux::kernel::socket) fn set_send_buffer(&self, size: usize) {
        if self.send_buffer.replace(size) < size && self.has_room() {
            self.notify(OUT);
        }
    }

    pub(in crate::linux::kernel::socket) fn charged(&self) -> usize {
        self.charged.get()
    }

    /// Returns whether polling reports room. As on Linux, three quarters of the buffer must be free.
    fn has_room(&self) -> bool {
        self.charged.get() * 4 <= self.send_buffer.get()
    }

    /// Returns whether a socket must wait before it sends this one a datagram, and notifies it later if so.
    fn delays(&self, sender: &Local) -> bool {
        let is_peer = self.peer().is_some_and(|peer| std::ptr::eq(&*peer, sender));
        let is_full = !is_peer && self.inbox.borrow().len() > QUEUE_LENGTH;
        if is_full {
            self.block(sender);
        }
        is_full
    }

    pub(in crate::linux::kernel::socket) fn events(&self) -> u32 {
        let state = self.shutdown.get().events() | event_if(self.error.get().is_some(), ERROR);
        if let Some(backlog) = &*self.backlog.borrow() {
            return state | event_if(!backlog.waiting.is_empty(), IN);
        }
        let peer = self.peer();
        state
            | event_if(!self.inbox.borrow().is_empty(), IN)
            | event_if(self.has_connections() && peer.is_none(), HANG_UP)
            | event_if(self.has_room() && !peer.is_some_and(|peer| peer.delays(self)), OUT)
    }

    /// Returns the number of unread bytes; of datagrams, those of the first.
    pub(in crate::linux::kernel::socket) fn unread(&self) -> Result<usize> {
        ensure(!self.is_listening(), libc::EINVAL)?;
        let count = if self.has_connections() { usize::MAX } else { 1 };
        Ok(self.inbox.borrow().iter().take(count).map(|parcel| parcel.bytes.len() - parcel.read).sum())
    }

    /// Discards what is unread. Returns whether there was any.
    pub(super) fn discard_inbox(&self) -> bool {
        let discarded = self.inbox.take();
        self.unblock();
        !discarded.is_empty()
    }

    /// Sends a datagram, or the beginning of the bytes of a stream.
    pub(in crate::linux::kernel::socket) fn send(
        self: &Rc<Local>,
        caller: &Caller<'_>,
        message: &mut Outgoing<'_>,
    ) -> Poll<Result<usize>> {
        let receiver = self.receiver(caller, message)?;
        let is_stream = self.kind == libc::SOCK_STREAM;
        let largest =
            if is_stream { (self.send_buffer.get() / 2 - 64).min(LARGEST_PART) } else { usize::MAX };
        let count = message.bytes.len().min(largest);
        if is_stream && count == 0 {
            return Poll::Ready(Ok(0));
        }
        if self.charged.get() >= self.send_buffer.get() {
            self.was_full.set(true);
            return Poll::Pending;
        }
        // A message that is turned away has left the send buffer, too.
        self.is_taken_by(&receiver).inspect_err(|_| self.notify(OUT))?;
        if receiver.delays(self) {
            return Poll::Pending;
        }
        self.charged.set(self.charged.get() + count + OVERHEAD);
        let (bytes, files) = (message.bytes[..count].to_vec(), std::mem::take(&mut message.control.files));
        let credentials = message.control.credentials.unwrap_or_else(|| Credentials::real(caller));
        receiver.inbox.borrow_mut().push_back(Parcel {
            credentials,
            bytes,
            read: 0,
            files,
            sender: self.clone(),
        });
        receiver.notify(IN);
        Poll::Ready(Ok(count))
    }

    fn is_taken_by(&self, receiver: &Local) -> Result<()> {
        if receiver.is_closed.get() && !self.has_connections() {
            return self.set_peer(None).and(errno(libc::ECONNREFUSED));
        }
        ensure(receiver.admits(self), libc::EPERM)?;
        ensure(!receiver.shutdown.get().read, libc::EPIPE)
    }

    /// Returns the socket that a message is for, if this one may send it.
    fn receiver(&self, caller: &Caller<'_>, message: &Outgoing<'_>) -> Result<Rc<Local>> {
        let (peer, length) = (self.peer(), message.bytes.len());
        let report_error = || self.error.take().map_or(Ok(()), errno);
        let name = match &message.to {
            Some(_) if self.kind == libc::SOCK_STREAM => {
                return errno(if peer.is_some() { libc::EISCONN } else { libc::EOPNOTSUPP });
            }
            Some(raw) if !self.has_connections() => Some(raw.local()?),
            _ => None,
        };
        if self.kind == libc::SOCK_SEQPACKET {
            report_error()?;
        }
        ensure(peer.is_some() || name.is_some(), libc::ENOTCONN)?;
        if self.kind != libc::SOCK_STREAM {
            ensure(length <= self.send_buffer.get() - 32, libc::EMSGSIZE)?;
            report_error()?;
        }
        ensure(!self.shutdown.get().write, libc::EPIPE)?;
        name.map_or(peer.map_or(errno(libc::ENOTCONN), Ok), |name| {
            self.find(caller, &name).inspect_err(|_| self.notify(OUT))
        })
    }

    pub(in crate::linux::kernel::socket) fn receive(
        &self,
        request: Request,
        tells_sender: bool,
    ) -> Poll<Result<Received>> {
        let is_stream = self.kind == libc::SOCK_STREAM;
        ensure(
            !self.has_connections() || self.peer().is_some(),
            if is_stream { libc::EINVAL } else { libc::ENOTCONN },
        )?;
        let is_empty = self.inbox.borrow().is_empty();
        if (is_empty || !is_stream)
            && !request.continues
            && let Some(error) = self.error.take()
        {
            return Poll::Ready(errno(error));
        }
        if is_empty {
            let has_ended = self.shutdown.get().read && (self.has_connections() || !request.is_nonblocking());
            return if has_ended {
                Poll::Ready(Ok(Received { is_final: true, ..Received::default() }))
            } else {
                Poll::Pending
            };
        }
        let mut received = Received { is_final: self.shutdown.get().read, ..Received::default() };
        let mut finished = 0;
        let sender = self.inbox.borrow()[0].credentials;
        if tells_sender {
            received.control.add(libc::SOL_SOCKET, libc::SCM_CREDENTIALS, bytes_of(&sender));
        }
        for parcel in &mut *self.inbox.borrow_mut() {
            if tells_sender && parcel.credentials != sender {
                received.is_final = true;
                break;
            }
            let rest = &parcel.bytes[parcel.read..];
            let count = rest.len().min(request.limit - received.bytes.len());
            received.bytes.extend(&rest[..count]);
            received.from = parcel.source();
            received.cut = if is_stream { 0 } else { rest.len() - count };
            received.control.files =
                if request.peeks() { parcel.files.clone() } else { std::mem::take(&mut parcel.files) };
            if !request.peeks() {
                finished += usize::from(!is_stream || count == rest.len());
                parcel.read += count;
            }
            // Descriptors end a read, so that it is clear which bytes they came with.
            received.is_final |= !received.control.files.is_empty();
            if !is_stream || received.bytes.len() == request.limit || !received.control.files.is_empty() {
                break;
            }
        }
        if is_stream
            && request.flags & libc::MSG_WAITALL != 0
            && received.bytes.len() < request.limit
            && received.control.files.is_empty()
        {
            // The error ends the wait for more, and is lost.
            self.error.take();
        }
        for _ in 0..finished {
            let parcel = self.inbox.borrow_mut().pop_front();
            drop(parcel);
            self.unblock();
        }
        Poll::Ready(Ok(received))
    }
}
