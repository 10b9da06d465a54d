//! The asynchronous I/O of Linux: `io_setup` and its relatives.
//!
//! As on Linux, transfers with `O_DIRECT`, syncs and polls continue after `io_submit`, each as a task of the node, and complete
//! in any order. Other transfers are complete when it returns.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::panic::Location;
use std::rc::Rc;
use std::task::{Poll, Waker};

use futures::channel::oneshot;
use futures::future::{FutureExt, LocalBoxFuture, maybe_done, ready};

use super::abi::{Fd, Flags, Ptr, c_struct};
use super::caller::{Caller, note_wait_for_events};
use super::failure::{Failure, Result, ensure, errno};
use super::file::{ERROR, File, HANG_UP, Kind};
use super::io::{Transfer, check_buffers};
use super::memory::{Buffer, total};
use super::process::Process;
use crate::NodeId;
use crate::engine::executor::{detach, spawn_boxed};
use crate::linux::syscall::page_size;
use crate::model::network::Waiters;

/// The sum of the capacities that contexts can have: `aio-max-nr`.
const MAX_EVENTS: usize = 1 << 20;

const READ: u16 = 0;
const WRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDATASYNC: u16 = 3;
const POLL: u16 = 5;
const READ_VECTOR: u16 = 7;
const WRITE_VECTOR: u16 = 8;
const HAS_EVENTFD: u32 = 1;

c_struct! {
    pub(super) struct Iocb {
        data: u64, key: u32, transfer_flags: i32, operation: u16, priority: i16, fd: i32,
        buffer: u64, count: u64, offset: u64, reserved: u64, flags: u32, eventfd: i32,
    }

    pub(super) struct IoEvent { data: u64, request: Ptr<Iocb>, result: i64, unused: i64 }
}

#[derive(Default)]
pub(super) struct Contexts(RefCell<BTreeMap<ContextId, Rc<Context>>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ContextId {
    node: NodeId,
    space: u64,
    /// Where Linux has the ring of events. The page lacks its magic number, so libraries ask by `io_getevents`.
    address: u64,
}

#[derive(Default)]
struct Context {
    capacity: usize,
    in_flight: Cell<usize>,
    completed: RefCell<VecDeque<Completion>>,
    /// The polls in flight, by the addresses of their requests. Removing one cancels it.
    polls: RefCell<Vec<(u64, oneshot::Sender<()>)>>,
    waiters: RefCell<Waiters>,
    is_destroyed: Cell<bool>,
}

struct Completion {
    event: IoEvent,
    outcome: Outcome,
}

enum Outcome {
    Number(i64),
    /// The bytes reach their buffers when the event is taken.
    Read {
        bytes: Vec<u8>,
        buffers: Vec<Buffer>,
    },
}

type Operation = LocalBoxFuture<'static, Result<Outcome>>;

impl Contexts {
    pub(super) fn reserved(&self) -> usize {
        self.0.borrow().values().map(|context| context.capacity).sum()
    }

    pub(super) fn end_space(&self, process: &Process) {
        self.0.borrow_mut().retain(|id, context| {
            let ends = id.node == process.node && id.space == process.family.space.get();
            if ends {
                context.destroy();
            }
            !ends
        });
    }
}

impl Context {
    fn wake(&self) {
        let mut wakers = Vec::new();
        self.waiters.borrow_mut().drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }

    fn destroy(&self) {
        self.is_destroyed.set(true);
        self.polls.take();
        self.wake();
    }

    async fn complete(self: Rc<Context>, operation: Operation, event: IoEvent, eventfd: Option<Rc<File>>) {
        let outcome = operation.await.unwrap_or_else(|failure| match failure {
            Failure::Errno(number) => Outcome::Number((-number).into()),
            _ => Outcome::Number((-libc::EINTR).into()),
        });
        self.in_flight.update(|count| count - 1);
        self.completed.borrow_mut().push_back(Completion { event, outcome });
        self.polls.borrow_mut().retain(|(_, poll)| !poll.is_canceled());
        self.wake();
        if let Some(file) = eventfd
            && let Kind::Counter(counter) = &file.kind
        {
            _ = counter.write(&file, &1_u64.to_ne_bytes());
        }
    }

    fn poll(&self, file: Rc<File>, request: Ptr<Iocb>, wanted: u32) -> Operation {
        let (sender, mut cancelled) = oneshot::channel();
        self.polls.borrow_mut().push((request.address(), sender));
        Box::pin(poll_fn(move |cx| match file.events() & (wanted | ERROR | HANG_UP) {
            0 if cancelled.poll_unpin(cx).is_pending() => {
                file.add_waiter(cx.waker());
                Poll::Pending
            }
            events => Poll::Ready(Ok(Outcome::Number(events.into()))),
        }))
    }
}

impl Caller<'_> {
    fn context_id(&self, address: u64) -> ContextId {
        ContextId { node: self.process.node, space: self.process.family.space.get(), address }
    }

    fn context(&self, address: u64) -> Result<Rc<Context>> {
        self.kernel
            .files
            .aio
            .0
            .borrow()
            .get(&self.context_id(address))
            .cloned()
            .map_or(errno(libc::EINVAL), Ok)
    }

    pub(super) fn io_setup(&self, capacity: u32, out: Ptr<u64>) -> Result<()> {
        const FLAGS: u64 = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        ensure(!self.process.is_test(), libc::ENOSYS)?;
        let (contexts, capacity) = (&self.kernel.files.aio, capacity as usize);
        ensure(self.memory.get(out)? == 0 && capacity > 0, libc::EINVAL)?;
        ensure(contexts.reserved() + capacity <= MAX_EVENTS, libc::EAGAIN)?;
        let address = self
            .memory
            .change(libc::SYS_mmap, [0, page_size(), libc::PROT_READ as u64, FLAGS, u64::MAX, 0])?
            .cast_unsigned();
        contexts
            .0
            .borrow_mut()
            .insert(self.context_id(address), Rc::new(Context { capacity, ..Context::default() }));
        self.memory.put(out, &address)
    }

    pub(super) async fn io_destroy(&self, id: u64) -> Result {
        let context = self.context(id)?;
        self.kernel.files.aio.0.borrow_mut().remove(&self.context_id(id));
        context.destroy();
        let is_idle = poll_fn(|cx| {
            context.waiters.borrow_mut().add(cx.waker());
            if context.in_flight.get() == 0 { Poll::Ready(()) } else { Poll::Pending }
        });
        is_idle.await;
        self.memory.change(libc::SYS_munmap, [id, page_size(), 0, 0, 0, 0])
    }

    pub(super) async fn io_submit(&self, id: u64, count: i64, requests: Ptr<Ptr<Iocb>>) -> Result {
        let context = self.context(id)?;
        ensure(count >= 0, libc::EINVAL)?;
        for index in 0..count {
            if let Err(failure) = Box::pin(self.submit(&context, requests.at(index as usize))).await {
                return if index == 0 { Err(failure) } else { Ok(index) };
            }
        }
        Ok(count)
    }

    async fn submit(&self, context: &Rc<Context>, entry: Ptr<Ptr<Iocb>>) -> Result<()> {
        let request = self.memory.get(entry)?;
        let iocb = self.memory.get(request)?;
        ensure(iocb.reserved == 0 && iocb.count.cast_signed() >= 0, libc::EINVAL)?;
        // Linux doubles the capacity, and fills a page of the ring.
        let room = (2 * context.capacity).max(126);
        ensure(context.in_flight.get() + context.completed.borrow().len() < room, libc::EAGAIN)?;
        let file = self.simulated_file(Fd(iocb.fd), "io_submit")?;
        let eventfd = (iocb.flags & HAS_EVENTFD != 0)
            .then(|| self.simulated_file(Fd(iocb.eventfd), "io_submit"))
            .transpose()?;
        ensure(eventfd.as_ref().is_none_or(|file| matches!(file.kind, Kind::Counter(_))), libc::EINVAL)?;
        let operation: Operation = match iocb.operation {
            READ | WRITE => {
                self.begin_transfer(file, &iocb, vec![Buffer::new(iocb.buffer.into(), iocb.count as usize)])
                    .await?
            }
            READ_VECTOR | WRITE_VECTOR => {
                self.begin_transfer(file, &iocb, self.memory.buffers(iocb.buffer, iocb.count)?).await?
            }
            FSYNC | FDATASYNC if file.inode().is_some() && iocb.buffer | iocb.count | iocb.offset == 0 => {
                Box::pin(async move {
                    let Some(inode) = file.inode() else { return errno(libc::EINVAL) };
                    inode.sync(super::fs::Synced::Everything).await.map(Outcome::Number)
                })
            }
            POLL if iocb.buffer >> 16 | iocb.count | iocb.offset == 0 => {
                context.poll(file, request, iocb.buffer as u32)
            }
            _ => return errno(libc::EINVAL),
        };
        context.in_flight.update(|count| count + 1);
        let event = IoEvent { data: iocb.data, request, result: 0, unused: 0 };
        let mut rest = Box::pin(context.clone().complete(operation, event, eventfd));
        if rest.as_mut().now_or_never().is_none() {
            detach(spawn_boxed(self.process.node, Box::pin(maybe_done(rest)), Location::caller()));
        }
        Ok(())
    }

    async fn begin_transfer(&self, file: Rc<File>, iocb: &Iocb, buffers: Vec<Buffer>) -> Result<Operation> {
        let (reads, count) = (matches!(iocb.operation, READ | READ_VECTOR), total(&buffers));
        Transfer::at(iocb.offset)?;
        let how = Transfer::with_flags(
            file.position().map_or(u64::MAX, |_| iocb.offset),
            Flags(iocb.transfer_flags),
        )?;
        let flags = how.check(&file, if reads { file.can_read() } else { file.can_write() }, count)?;
        let bytes = if reads { Vec::new() } else { self.memory.gather(&buffers)? };
        let written = |count: usize| Outcome::Number(count as i64);
        let Some(inode) = file.inode().filter(|_| flags.has(libc::O_DIRECT)) else {
            return Ok(Box::pin(ready(match reads {
                true => self.read_from(&file, count, how).await.map(|bytes| Outcome::Read { bytes, buffers }),
                false => self.write_to(&file, &bytes, how).await.map(written),
            })));
        };
        let admitted = self.admit_write(inode, flags, how.offset, bytes.len());
        Ok(Box::pin(async move {
            check_buffers(&file, &buffers)?;
            match file.inode() {
                Some(inode) if reads => {
                    inode.read(flags, how.offset, count).await.map(|bytes| Outcome::Read { bytes, buffers })
                }
                Some(inode) => inode.write(flags, how.offset, &bytes[..admitted?]).await.map(written),
                None => errno(libc::EINVAL),
            }
        }))
    }

    /// Only a poll can be cancelled. Its event is still delivered.
    pub(super) fn io_cancel(&self, id: u64, request: Ptr<Iocb>) -> Result {
        let context = self.context(id)?;
        let cancelled =
            context.polls.borrow_mut().extract_if(.., |(address, _)| *address == request.address()).next();
        errno(if cancelled.is_some() { libc::EINPROGRESS } else { libc::EINVAL })
    }

    pub(super) async fn io_getevents(
        &self,
        id: u64,
        least: usize,
        most: usize,
        out: Ptr<IoEvent>,
        timeout: Ptr<libc::timespec>,
    ) -> Result {
        let context = self.context(id)?;
        ensure(least <= most && most.cast_signed() >= 0, libc::EINVAL)?;
        let enough = self.wait(self.memory.duration(timeout)?, |cx| {
            ensure(!context.is_destroyed.get(), libc::EINVAL)?;
            if context.completed.borrow().len() >= least {
                return Poll::Ready(Ok(()));
            }
            context.waiters.borrow_mut().add(cx.waker());
            note_wait_for_events();
            Poll::Pending
        });
        let waited = enough.await;
        if context.completed.borrow().is_empty() {
            waited.map_err(|failure| {
                if failure == Failure::Restart { Failure::Errno(libc::EINTR) } else { failure }
            })?;
            // A loop that only asks must not stop the clock.
            self.kernel.let_time_pass().await;
        }
        let count = context.completed.borrow().len().min(most);
        let deliver = |Completion { event, outcome }| {
            let result = match outcome {
                Outcome::Number(number) => number,
                Outcome::Read { bytes, buffers } => self
                    .memory
                    .scatter(&buffers, &bytes)
                    .map_or((-libc::EFAULT).into(), |()| bytes.len() as i64),
            };
            IoEvent { result, ..event }
        };
        let events: Vec<IoEvent> = context.completed.borrow_mut().drain(..count).map(deliver).collect();
        self.memory.put_array(out, &events).map(|()| count as i64)
    }
}
