//! The thread that makes a system call.

use std::ffi::c_int;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::Kernel;
use super::abi::{Fd, Ptr};
use super::failure::{Failure, Result, errno};
use super::file::{File, Kind};
use super::memory::Memory;
use super::process::{Process, Thread};
use crate::engine::CONTEXT;
use crate::engine::executor::Wait;
pub(crate) use crate::linux::syscall::Arguments;
use crate::time;

/// The thread that makes a system call. The running node is that of its process.
pub(crate) struct Caller<'a> {
    pub(crate) kernel: &'a Kernel,
    pub(crate) process: &'a Rc<Process>,
    pub(crate) thread: &'a Rc<Thread>,
    pub(crate) memory: &'a dyn Memory,
}

impl Caller<'_> {
    /// Returns the file that a descriptor refers to.
    pub(crate) fn file(&self, fd: Fd) -> Result<Rc<File>> {
        if let Some(own) = self.process.descriptors.borrow().get(&fd.0) {
            return Ok(own.file.clone());
        }
        self.foreign_file(fd)
    }

    /// Does the same for a descriptor that is not in the table of the caller's process.
    #[cold]
    #[inline(never)]
    fn foreign_file(&self, fd: Fd) -> Result<Rc<File>> {
        self.kernel.descriptor(self.process, fd.0).map(|descriptor| descriptor.file)
    }

    /// Returns whether a descriptor refers to a file of the file system, and not to a socket, pipe or device.
    pub(crate) fn is_on_disk(&self, fd: Fd) -> bool {
        self.file(fd).is_ok_and(|file| matches!(file.kind, Kind::Inode(_)))
    }

    /// Gives a file the lowest free descriptor.
    pub(crate) fn open(&self, file: Rc<File>, close_on_exec: bool) -> Result {
        self.kernel.open(self.process, file, close_on_exec, 0).map(i64::from)
    }

    /// Gives two files descriptors, and writes these to an array of the caller.
    pub(crate) fn open_pair(
        &self,
        files: [Rc<File>; 2],
        close_on_exec: bool,
        address: impl Into<Ptr<[c_int; 2]>>,
    ) -> Result {
        let mut numbers = Vec::new();
        let opened = files
            .into_iter()
            .try_for_each(|file| self.open(file, close_on_exec).map(|number| numbers.push(number as c_int)));
        let written = opened.and_then(|()| self.memory.put(address, &[numbers[0], numbers[1]]));
        if written.is_err() {
            numbers.into_iter().for_each(|number| _ = self.kernel.close(self.process, number));
        }
        written.map(|()| 0)
    }

    /// Waits until `poll` is ready. Returns `None` after the timeout.
    ///
    /// A signal ends the wait: with `EINTR` if there is a timeout, otherwise with [`Failure::Restart`].
    pub(crate) async fn wait<T>(
        &self,
        timeout: Option<Duration>,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<Result<T>>,
    ) -> Result<Option<T>> {
        let mut timer = pin!(None);
        let waited = poll_fn(|cx| {
            if let Poll::Ready(result) = poll(cx) {
                return Poll::Ready(result.map(Some));
            }
            if self.is_interrupted(cx.waker()) {
                return Poll::Ready(if timeout.is_some() {
                    errno(libc::EINTR)
                } else {
                    Err(Failure::Restart)
                });
            }
            if !self.thread.is_waiting.replace(true) {
                self.thread.waits.update(|waits| waits + 1);
                self.process.family.counters.waits.update(|waits| waits + 1);
            }
            if timer.is_none() {
                timer.set(timeout.map(time::sleep));
            }
            let Some(timer) = timer.as_mut().as_pin_mut() else { return Poll::Pending };
            // A report names what the call waits for, rather than its timeout.
            let wait = CONTEXT.with(|context| context.wait.get());
            let poll = timer.poll(cx);
            if matches!(wait, Wait::Events | Wait::Futex) {
                CONTEXT.with(|context| context.wait.set(wait));
            }
            poll.map(|()| Ok(None))
        })
        .await;
        self.thread.is_waiting.set(false);
        waited
    }

    /// Tries an operation on a file, and again after each of its events, until it is ready. Fails with `EAGAIN` after the
    /// timeout, and at once if the file or the call is non-blocking.
    pub(crate) async fn block_on<T>(
        &self,
        file: &File,
        nonblocking: bool,
        timeout: Option<Duration>,
        mut attempt: impl FnMut() -> Poll<Result<T>>,
    ) -> Result<T> {
        if nonblocking || file.is_nonblocking() {
            return if let Poll::Ready(result) = attempt() { result } else { errno(libc::EAGAIN) };
        }
        let waited = self.wait(timeout, |cx| {
            let result = attempt();
            if result.is_pending() {
                file.add_waiter(cx.waker());
                note_wait_for_events();
            }
            result
        });
        waited.await?.map_or(errno(libc::EAGAIN), Ok)
    }
}

/// Records, for the report of a deadlock, that the running task waits for files.
pub(super) fn note_wait_for_events() {
    CONTEXT.with(|context| context.wait.set(Wait::Events));
}
