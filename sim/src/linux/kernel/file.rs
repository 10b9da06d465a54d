//! Open files of all kinds, and their events.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Waker;

use super::epoll::{Epoll, Interest};
use super::eventfd::Counter;
use super::fs::{AnonymousInode, Device, InodeFile, Inotify, LockOwner, PseudoFile};
use super::notifier;
use super::pipe::Pipe;
use super::process::Process;
use super::signal::{Signal, SignalFile};
use super::socket::Socket;
use super::terminal::TerminalEnd;
use super::timer::Timer;
use crate::NodeId;
use crate::engine::CONTEXT;
use crate::model::network::Waiters;

/// Events, as `epoll` and `poll` name them.
pub(crate) const IN: u32 = libc::EPOLLIN as u32;
pub(crate) const OUT: u32 = libc::EPOLLOUT as u32;
pub(crate) const ERROR: u32 = libc::EPOLLERR as u32;
pub(crate) const HANG_UP: u32 = libc::EPOLLHUP as u32;
pub(crate) const PEER_CLOSED: u32 = libc::EPOLLRDHUP as u32;
/// All events, for a change of a file's state.
pub(crate) const ANY: u32 = IN | OUT | ERROR | HANG_UP | PEER_CLOSED;

/// An open file description. Several descriptors may refer to it.
pub(crate) struct File {
    /// The node whose process opened it.
    pub(crate) node: NodeId,
    pub(crate) kind: Kind,
    /// The access mode and the status flags, as `F_GETFL` returns them.
    pub(crate) flags: Cell<c_int>,
    /// The process that gets `SIGIO`, with `O_ASYNC`.
    pub(super) owner: RefCell<Weak<Process>>,
    pub(super) anonymous: AnonymousInode,
    /// Set by the first call for locks.
    pub(super) lock_owner: OnceCell<LockOwner>,
    this: Weak<File>,
    /// The registrations of this file in `epoll` instances.
    pub(super) watchers: RefCell<Vec<Rc<Interest>>>,
    /// The threads that wait for an event of this file.
    waiters: RefCell<Waiters>,
}

pub(crate) enum Kind {
    Counter(Counter),
    Device(Device),
    Epoll(Epoll),
    Inode(Box<InodeFile>),
    Inotify(Inotify),
    Pid(Rc<Process>),
    Pipe(Pipe),
    Pseudo(Box<PseudoFile>),
    Signals(SignalFile),
    Socket(Box<Socket>),
    Terminal(TerminalEnd),
    Timer(Rc<Timer>),
}

impl File {
    /// Creates a file of the running node.
    pub(crate) fn new(kind: Kind, flags: c_int) -> Rc<File> {
        Rc::new_cyclic(|this| File {
            node: CONTEXT.with(|context| context.node.get()),
            kind,
            flags: Cell::new(flags),
            owner: RefCell::default(),
            anonymous: AnonymousInode::default(),
            lock_owner: OnceCell::new(),
            this: this.clone(),
            watchers: RefCell::default(),
            waiters: RefCell::default(),
        })
    }

    /// Returns its part as a file or directory of the overlay.
    pub(super) fn inode(&self) -> Option<&InodeFile> {
        if let Kind::Inode(inode) = &self.kind { Some(inode) } else { None }
    }

    pub(super) fn position(&self) -> Option<&Cell<u64>> {
        match &self.kind {
            Kind::Inode(file) => Some(&file.position),
            Kind::Pseudo(file) => Some(&file.position),
            _ => None,
        }
    }

    pub(crate) fn is_nonblocking(&self) -> bool {
        self.flags.get() & libc::O_NONBLOCK != 0
    }

    /// Returns whether it was opened with `O_PATH`, and so only names a file.
    pub(crate) fn is_path(&self) -> bool {
        self.flags.get() & libc::O_PATH != 0
    }

    pub(crate) fn can_read(&self) -> bool {
        matches!(self.flags.get() & (3 | libc::O_PATH), libc::O_RDONLY | libc::O_RDWR)
    }

    pub(crate) fn can_write(&self) -> bool {
        matches!(self.flags.get() & (3 | libc::O_PATH), libc::O_WRONLY | libc::O_RDWR)
    }

    /// Reports that these events may have occurred: wakes the waiting threads, and is an edge for each `epoll` instance that
    /// watches one of them. The state of the world must not be borrowed.
    pub(crate) fn notify(&self, events: u32) {
        if !self.waiters.borrow().is_empty() {
            self.wake_waiters();
        }
        for interest in &*self.watchers.borrow() {
            interest.notify(events);
        }
    }

    #[inline(never)]
    fn wake_waiters(&self) {
        let mut others = Vec::new();
        let first = self.waiters.borrow_mut().take(&mut others);
        match first {
            Some(only) => only.wake(),
            None => others.into_iter().for_each(Waker::wake),
        }
    }

    /// Sends `SIGIO`, if the owner has asked for it.
    pub(super) fn signal_owner(&self) {
        if self.flags.get() & libc::O_ASYNC != 0
            && let Some(owner) = self.owner.borrow().upgrade()
        {
            owner.send(Signal { number: libc::SIGIO, code: libc::SI_KERNEL, sender: 0, value: 0 }, None);
        }
    }

    /// Returns a waker that calls [`File::notify`]. It allocates, so keep it.
    pub(crate) fn notifier(&self, events: u32) -> Waker {
        // SAFETY: the kernel gives such wakers only to the models of its own world.
        unsafe { notifier::new(self.this.clone(), events) }
    }

    /// Wakes a thread at the next event of this file.
    pub(crate) fn add_waiter(&self, waker: &Waker) {
        self.waiters.borrow_mut().add(waker);
    }

    /// Returns whether an `epoll` instance wants its input, or a thread has waited for it since its last event.
    pub(super) fn is_awaited(&self) -> bool {
        !self.waiters.borrow().is_empty() || self.watchers.borrow().iter().any(|it| it.wants_input())
    }

    /// Returns the present events.
    pub(crate) fn events(&self) -> u32 {
        match &self.kind {
            Kind::Counter(counter) => counter.events(),
            Kind::Epoll(epoll) => epoll.events(),
            Kind::Pid(process) => {
                if process.has_ended.get() {
                    IN
                } else {
                    0
                }
            }
            Kind::Pipe(pipe) => pipe.events(),
            Kind::Signals(signals) => signals.events(),
            Kind::Socket(socket) => socket.events(self),
            Kind::Timer(timer) => timer.events(),
            Kind::Inotify(inotify) => inotify.events(),
            Kind::Terminal(end) => end.events(),
            Kind::Device(_) | Kind::Inode(_) | Kind::Pseudo(_) => IN | OUT,
        }
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.watchers.take().iter().for_each(|interest| interest.remove());
    }
}
