//! Open files of all kinds: what `read`, `write`, `epoll` and `poll` do with them.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

use super::disk::{DiskFile, Status};
use super::epoll::Epoll;
use super::pipe::Pipe;
use super::shared::Shared;
use super::socket::Socket;
use super::waiting::wait;
use crate::engine::CONTEXT;
use crate::engine::executor::Wait;
use crate::network::Waiters;
use crate::time::{self, Duration};
use crate::{NodeId, rand};

/// Events, as `epoll` and `poll` name them.
pub(super) const IN: u32 = libc::EPOLLIN as u32;
pub(super) const OUT: u32 = libc::EPOLLOUT as u32;
pub(super) const ERROR: u32 = libc::EPOLLERR as u32;
pub(super) const HANG_UP: u32 = libc::EPOLLHUP as u32;
pub(super) const PEER_CLOSED: u32 = libc::EPOLLRDHUP as u32;

/// Whether an operation reads or writes. Accepting counts as reading, connecting as writing.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    Read,
    Write,
}

/// An open file description. Several descriptors may refer to it.
pub(super) struct File {
    /// The node whose process opened it.
    pub(super) node: NodeId,
    kind: Kind,
    /// Whether operations fail instead of waiting.
    pub(super) nonblocking: Cell<bool>,
    /// The read and write timeouts.
    limits: Cell<[Option<Duration>; 2]>,
    /// The `epoll` instances that watch this file, each with the descriptor that it uses.
    watchers: RefCell<Vec<(Weak<File>, c_int)>>,
    /// The threads that wait for an event of this file.
    waiters: RefCell<Waiters>,
    /// Reports an event of this file.
    notifier: Waker,
}

pub(super) enum Kind {
    /// An `eventfd` with its counter.
    Event(Cell<u64>),
    Epoll(Epoll),
    Disk(DiskFile),
    Pipe(Pipe),
    /// A device that returns random bytes.
    Random,
    Socket(Socket),
}

struct Notifier(Shared<Weak<File>>);

impl Wake for Notifier {
    fn wake(self: Arc<Notifier>) {
        if let Some(file) = self.0.upgrade() {
            file.notify();
        }
    }
}

impl File {
    /// Creates a file of the running process.
    pub(super) fn new(kind: Kind, nonblocking: bool) -> Arc<File> {
        Arc::new_cyclic(|file| File {
            node: CONTEXT.with(|context| context.node.get()),
            kind,
            nonblocking: Cell::new(nonblocking),
            limits: Cell::default(),
            watchers: RefCell::default(),
            waiters: RefCell::default(),
            notifier: Waker::from(Arc::new(Notifier(Shared::new(file.clone())))),
        })
    }

    pub(super) fn kind(&self) -> &Kind {
        &self.kind
    }

    /// Returns what `stat` says. Only files on a disk have a length.
    pub(super) fn status(&self) -> io::Result<Status> {
        match &self.kind {
            Kind::Disk(file) => file.status(),
            _ => Ok(Status { number: 0, is_dir: false, length: 0 }),
        }
    }

    pub(super) fn socket(&self) -> Option<&Socket> {
        match &self.kind {
            Kind::Socket(socket) => Some(socket),
            _ => None,
        }
    }

    pub(super) fn pipe(&self) -> Option<&Pipe> {
        match &self.kind {
            Kind::Pipe(pipe) => Some(pipe),
            _ => None,
        }
    }

    pub(super) fn epoll(&self) -> Option<&Epoll> {
        match &self.kind {
            Kind::Epoll(epoll) => Some(epoll),
            _ => None,
        }
    }

    /// Adds an `epoll` instance that watches this file under a descriptor.
    pub(super) fn watch(&self, epoll: &Arc<File>, number: c_int) {
        self.watchers.borrow_mut().push((Arc::downgrade(epoll), number));
    }

    /// Removes an `epoll` file that watches this one.
    pub(super) fn unwatch(&self, epoll: &Arc<File>, number: c_int) {
        self.watchers
            .borrow_mut()
            .retain(|(other, of)| !other.ptr_eq(&Arc::downgrade(epoll)) || *of != number);
    }

    /// Reports an event: wakes the threads that wait for one, and informs the `epoll` files that watch this one.
    pub(super) fn notify(&self) {
        let mut wakers = Vec::new();
        self.waiters.borrow_mut().drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
        let watchers = self.watchers.borrow().clone();
        for (epoll, number) in watchers {
            if let Some(file) = epoll.upgrade()
                && file.epoll().is_some_and(|epoll| epoll.queue(number))
            {
                file.notify();
            }
        }
    }

    /// Registers a thread that waits for an event of this file.
    pub(super) fn add_waiter(&self, waker: &Waker) {
        self.waiters.borrow_mut().add(waker);
    }

    /// Returns the current readiness. A change wakes `waker`, or by default notifies the file.
    pub(super) fn events(&self, waker: Option<&Waker>) -> u32 {
        if let Kind::Socket(socket) = &self.kind {
            return socket.events(waker.unwrap_or(&self.notifier));
        }
        if let Some(waker) = waker {
            self.add_waiter(waker);
        }
        match &self.kind {
            Kind::Event(count) if count.get() > 0 => IN | OUT,
            Kind::Event(_) => OUT,
            Kind::Epoll(epoll) if epoll.has_ready() => IN,
            Kind::Disk(_) | Kind::Random => IN | OUT,
            Kind::Epoll(_) | Kind::Socket(_) => 0,
            Kind::Pipe(pipe) => pipe.events(),
        }
    }

    /// Sets the read or write timeout. Zero means none.
    pub(super) fn set_limit(&self, direction: Direction, limit: Duration) {
        let mut limits = self.limits.get();
        limits[direction as usize] = (limit > Duration::ZERO).then_some(limit);
        self.limits.set(limits);
    }

    /// Ends one or both directions, as `shutdown` does.
    pub(super) fn shut_down(&self, how: c_int) -> io::Result<()> {
        match &self.kind {
            Kind::Socket(socket) => {
                let result = socket.shut_down(how);
                // Threads that read see the end.
                self.notify();
                result
            }
            Kind::Pipe(pipe) => {
                pipe.end();
                Ok(())
            }
            _ => Err(io::Error::from_raw_os_error(libc::ENOTSOCK)),
        }
    }

    /// Performs an operation: until it completes, or once if the file is non-blocking.
    pub(super) fn operate<T>(
        &self,
        direction: Direction,
        nonblocking: bool,
        mut operation: impl FnMut(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> io::Result<T> {
        if nonblocking || self.nonblocking.get() {
            return match operation(&mut Context::from_waker(&self.notifier)) {
                Poll::Ready(result) => result,
                Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
            };
        }
        let mut sleep = pin!(self.limits.get()[direction as usize].map(time::sleep));
        wait(std::future::poll_fn(|cx| {
            let result = operation(cx);
            if result.is_ready() {
                return result;
            }
            if sleep.as_mut().as_pin_mut().is_some_and(|sleep| sleep.poll(cx).is_ready()) {
                return Poll::Ready(Err(io::ErrorKind::WouldBlock.into()));
            }
            self.add_waiter(cx.waker());
            CONTEXT.with(|context| context.wait.set(Wait::Events));
            Poll::Pending
        }))
    }

    /// Reads bytes, as many as there are and fit.
    pub(super) fn read(&self, buffer: &mut [MaybeUninit<u8>]) -> io::Result<usize> {
        match &self.kind {
            Kind::Event(count) => self.operate(Direction::Read, false, |cx| match count.replace(0) {
                0 => {
                    self.add_waiter(cx.waker());
                    Poll::Pending
                }
                count => Poll::Ready(put(buffer, &count.to_ne_bytes())),
            }),
            Kind::Pipe(pipe) => self.operate(Direction::Read, false, |cx| {
                let read = pipe.read(buffer);
                if read.is_pending() {
                    self.add_waiter(cx.waker());
                }
                read
            }),
            Kind::Disk(file) => file.read(buffer),
            Kind::Random => {
                for chunk in buffer.chunks_mut(8) {
                    put(chunk, &rand::random_u64().to_ne_bytes()[..chunk.len()])?;
                }
                Ok(buffer.len())
            }
            Kind::Socket(_) => self.receive(buffer, 0).map(|(count, _)| count),
            Kind::Epoll(_) => Err(io::Error::from_raw_os_error(libc::EINVAL)),
        }
    }

    /// Writes bytes, as many as fit.
    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        match &self.kind {
            Kind::Event(count) => {
                let added = bytes.first_chunk().ok_or(io::ErrorKind::InvalidInput)?;
                count.set(count.get().saturating_add(u64::from_ne_bytes(*added)));
                self.notify();
                Ok(8)
            }
            Kind::Pipe(pipe) => self.operate(Direction::Write, false, |cx| {
                let written = pipe.write(bytes);
                if written.is_pending() {
                    self.add_waiter(cx.waker());
                }
                written
            }),
            Kind::Disk(file) => file.write(bytes),
            Kind::Random => Ok(bytes.len()),
            Kind::Socket(_) => self.send(bytes, None, 0),
            Kind::Epoll(_) => Err(io::Error::from_raw_os_error(libc::EINVAL)),
        }
    }
}

/// Copies bytes into a buffer that has room for them.
fn put(buffer: &mut [MaybeUninit<u8>], bytes: &[u8]) -> io::Result<usize> {
    let room = buffer.get_mut(..bytes.len()).ok_or(io::ErrorKind::InvalidInput)?;
    for (to, from) in room.iter_mut().zip(bytes) {
        to.write(*from);
    }
    Ok(bytes.len())
}
