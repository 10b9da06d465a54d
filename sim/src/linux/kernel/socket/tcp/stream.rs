//! What a connected TCP socket does: events, errors, sending, receiving and shutting down.

use std::ffi::c_int;
use std::task::Poll;

use super::{State, Tcp};
use crate::engine::{WorldState, with_world};
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{ERROR, HANG_UP, IN, OUT};
use crate::linux::kernel::socket::inet::with_network;
use crate::linux::kernel::socket::options::{Name, Options};
use crate::linux::kernel::socket::pool::Pool;
use crate::linux::kernel::socket::transfer::{Outgoing, Received, Request};
use crate::linux::kernel::socket::{Shutdown, event_if};
use crate::model::network::tcp::Break;

/// For how long a corked socket holds back a segment that is not full, in nanoseconds.
const CORK_TIME: u64 = 200_000_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Connecting,
    /// At least one direction is open.
    Open,
    /// There is no connection, or it has ended.
    Closed,
}

pub(super) struct Status {
    pub(super) phase: Phase,
    shutdown: Shutdown,
    /// The error that no call has returned yet.
    error: Option<c_int>,
}

/// The numbers of bytes in the buffers.
#[derive(Default)]
pub(in crate::linux::kernel::socket) struct Queues {
    pub(in crate::linux::kernel::socket) unread: usize,
    pub(in crate::linux::kernel::socket) unacknowledged: usize,
    pub(in crate::linux::kernel::socket) unsent: usize,
}

fn pending_if_none<T>(result: Result<Option<T>>) -> Poll<Result<T>> {
    result.transpose().map_or(Poll::Pending, Poll::Ready)
}

impl Tcp {
    pub(super) fn status(&self, world: &mut WorldState) -> Status {
        let shutdown = self.shutdown.get();
        let Some(endpoint) = self.endpoint(world) else {
            return Status { phase: Phase::Closed, shutdown, error: None };
        };
        let (connection, is_reported) = (&endpoint.connection, endpoint.is_reported);
        let (sending, is_at_end) = (&connection.sending, connection.receiving.is_at_end());
        let error = match connection.broken() {
            None if connection.has_ended() => None,
            None => {
                let phase = if connection.is_open() { Phase::Open } else { Phase::Connecting };
                return Status {
                    phase,
                    shutdown: shutdown.with(Shutdown { read: is_at_end, write: false }),
                    error: None,
                };
            }
            Some(Break::Refused) => Some(libc::ECONNREFUSED),
            Some(Break::Unreachable) => Some(libc::EHOSTUNREACH),
            Some(Break::TimedOut) => Some(libc::ETIMEDOUT),
            Some(Break::Reset) if is_at_end && !sending.is_closed() => Some(libc::EPIPE),
            Some(Break::Reset) => Some(libc::ECONNRESET),
        };
        Status { phase: Phase::Closed, shutdown: Shutdown::BOTH, error: error.filter(|_| !is_reported) }
    }

    fn report(&self, world: &mut WorldState, error: Option<c_int>) -> Option<c_int> {
        self.endpoint(world)?.is_reported |= error.is_some();
        error
    }

    /// Returns the error of the connection, once.
    pub(in crate::linux::kernel::socket) fn take_error(&self) -> Option<c_int> {
        with_world(|world| {
            let error = self.status(world).error;
            self.report(world, error)
        })
    }

    pub(in crate::linux::kernel::socket) fn events(&self, options: &Options) -> u32 {
        with_world(|world| {
            if let State::Listening(key) = self.state.get() {
                return event_if(
                    world.net.streams.listeners.at(key).is_some_and(|it| !it.complete.is_empty()),
                    IN,
                );
            }
            let Status { phase, shutdown, error } = self.status(world);
            let mut events = shutdown.events()
                | event_if(phase == Phase::Closed, HANG_UP | OUT)
                | event_if(error.is_some(), ERROR);
            if let Some(endpoint) = self.endpoint(world)
                && let Some(observed) = &mut endpoint.observed
                && phase != Phase::Connecting
            {
                let has_room = shutdown.write || observed.has_room(&endpoint.connection);
                observed.awaits_room |= !has_room;
                let has_enough =
                    endpoint.connection.receiving.available() >= options.get(Name::ReceiveLowMark) as usize;
                events |= event_if(has_room, OUT) | event_if(has_enough, IN);
            }
            events
        })
    }

    pub(in crate::linux::kernel::socket) fn queues(&self) -> Result<Queues> {
        ensure(!self.is_listening(), libc::EINVAL)?;
        let queues = with_world(|world| {
            let connection = &self.endpoint(world)?.connection;
            let (sending, unread) = (&connection.sending, connection.receiving.available());
            Some(Queues { unread, unacknowledged: sending.queued(), unsent: sending.unsent() })
        });
        Ok(queues.unwrap_or_default())
    }

    /// Writes what fits. A call that `continues` has written before, and leaves an error to the next one.
    pub(in crate::linux::kernel::socket) fn send(
        &self,
        message: &Outgoing<'_>,
        continues: bool,
        options: &Options,
    ) -> Poll<Result<usize>> {
        pending_if_none(with_network(|world| {
            let (Status { phase, shutdown, error }, now) = (self.status(world), world.now);
            if phase == Phase::Closed || shutdown.write {
                return errno(self.report(world, error.filter(|_| !continues)).unwrap_or(libc::EPIPE));
            }
            let (Phase::Open, Some(key), Some(endpoint)) = (phase, self.key(), self.endpoint(world)) else {
                return Ok(None);
            };
            let sending = &mut endpoint.connection.sending;
            let is_backed_up = options.unsent_limit().is_some_and(|limit| sending.unsent() >= limit);
            let count = if is_backed_up { 0 } else { sending.room().min(message.bytes.len()) };
            if count == 0 && !message.bytes.is_empty() {
                endpoint.observed.iter_mut().for_each(|observed| observed.awaits_room = true);
                return Ok(None);
            }
            let is_corked = message.flags & libc::MSG_MORE != 0 || options.is_on(Name::Cork);
            sending.corked_until = is_corked.then(|| sending.corked_until.unwrap_or(now + CORK_TIME));
            sending.push(&message.bytes[..count]);
            let ends = endpoint.ends;
            world.log_send(key.index, ends, &message.bytes[..count]);
            world.announce_send(ends.node, ends.peer, count);
            world.settle(key.index);
            Ok(Some(count))
        }))
    }

    /// Sends what a cork holds back.
    pub(in crate::linux::kernel::socket) fn uncork(&self) {
        with_world(|world| self.endpoint(world).map(|it| it.connection.sending.corked_until = None));
    }

    pub(in crate::linux::kernel::socket) fn receive(
        &self,
        request: Request,
        pool: &Pool,
    ) -> Poll<Result<Received>> {
        pending_if_none(with_network(|world| {
            let Status { shutdown, error, .. } = self.status(world);
            let now = world.now;
            let end = Received { is_final: shutdown.read, ..Received::default() };
            let (Some(key), Some(endpoint)) = (self.key(), self.endpoint(world)) else {
                return if shutdown.read && !self.is_listening() {
                    Ok(Some(end))
                } else {
                    errno(libc::ENOTCONN)
                };
            };
            let (connection, ends) = (&mut endpoint.connection, endpoint.ends);
            if connection.receiving.available() == 0 {
                let error = error.filter(|_| !request.continues && !connection.receiving.is_at_end());
                return self.report(world, error).map_or(Ok(shutdown.read.then_some(end)), errno);
            }
            let count = connection.receiving.available().min(request.limit);
            let (one, two) = connection.receiving.unread();
            let split = count.min(one.len());
            let mut bytes = pool.take();
            bytes.reserve(count);
            bytes.extend_from_slice(&one[..split]);
            bytes.extend_from_slice(&two[..count - split]);
            if !request.peeks() && connection.consume_and_grow(count, now) {
                world.nudge(ends);
                world.settle(key.index);
            }
            Ok(Some(Received { bytes, ..end }))
        }))
    }

    pub(in crate::linux::kernel::socket) fn shut_down(&self, how: Shutdown) -> Result<()> {
        let phase = with_world(|world| self.status(world).phase);
        if self.is_listening() || phase == Phase::Connecting {
            if how.read || phase == Phase::Connecting {
                self.disconnect();
            }
            return Ok(());
        }
        if phase == Phase::Closed && matches!(self.state.get(), State::Connecting(_)) {
            self.is_given_up.set(true);
        }
        let shutdown = self.shutdown.get().with(how);
        self.shutdown.set(shutdown);
        with_network(|world| {
            let (Phase::Open, Some(key), Some(endpoint)) = (phase, self.key(), self.endpoint(world)) else {
                return errno(libc::ENOTCONN);
            };
            self.state.set(State::Connected(key));
            if shutdown.write {
                endpoint.connection.sending.close();
            }
            if shutdown.write && shutdown.read {
                endpoint.connection.refuse_data();
            }
            world.settle(key.index);
            Ok(())
        })
    }

    /// Sends FIN for a socket that is being closed. Is ready when the peer has acknowledged it, or never will.
    pub(in crate::linux::kernel::socket) fn finish(&self) -> Poll<()> {
        let is_sending = |world: &mut WorldState| {
            self.endpoint(world).map(|it| &it.connection).is_some_and(|connection| {
                connection.is_open()
                    && !connection.receiving.has_unread()
                    && !connection.sending.is_finished()
            })
        };
        if with_world(is_sending) && self.shut_down(Shutdown::BOTH).is_ok() && with_world(is_sending) {
            with_world(|world| self.endpoint(world)?.observed.as_mut().map(|it| it.awaits_finish = true));
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}
