//! Unix sockets (`AF_UNIX`): names, connections and closing. [`queue`] moves their data.

mod credentials;
mod queue;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Poll;

use super::Shutdown;
use super::address::LocalName;
use crate::NodeId;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, absent, ensure, errno};
use crate::linux::kernel::file::{ANY, File, IN, OUT};
use crate::linux::kernel::fs::is_on_shared_volume;
pub(super) use credentials::Credentials;
use queue::Parcel;

/// What a name leads to on a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Inode(u64),
    /// Each type of socket has its own abstract names.
    Abstract {
        kind: c_int,
        name: Vec<u8>,
    },
}

/// The bound sockets of all nodes.
#[derive(Default)]
pub(super) struct Names {
    sockets: RefCell<BTreeMap<(NodeId, Place), Weak<Local>>>,
    /// The number of names that were chosen for sockets.
    chosen: Cell<u32>,
}

struct Backlog {
    limit: usize,
    waiting: VecDeque<Rc<Local>>,
}

pub(super) struct Local {
    kind: c_int,
    node: NodeId,
    credentials: Cell<Credentials>,
    names: Rc<Names>,
    name: RefCell<LocalName>,
    place: RefCell<Option<Place>>,
    /// Empty until a connection is accepted.
    file: RefCell<Weak<File>>,
    /// Closing ends the cycle of two peers.
    peer: RefCell<Option<Rc<Local>>>,
    backlog: RefCell<Option<Backlog>>,
    inbox: RefCell<VecDeque<Parcel>>,
    /// The files that wait for room in the backlog or the inbox.
    blocked: RefCell<Vec<Weak<File>>>,
    /// The memory of what this socket has sent and its peer has not read, and its limit.
    charged: Cell<usize>,
    send_buffer: Cell<usize>,
    /// Whether a send has found no room since the last `SIGIO` that reported some.
    was_full: Cell<bool>,
    shutdown: Cell<Shutdown>,
    error: Cell<Option<c_int>>,
    is_closed: Cell<bool>,
}

impl Local {
    pub(super) fn new(caller: &Caller<'_>, kind: c_int) -> Rc<Local> {
        Local::create(
            kind,
            caller.process.node,
            Credentials::effective(caller),
            caller.kernel.sockets.names.clone(),
        )
    }

    /// Makes the caller, which listens or connects, the process that peers see.
    pub(super) fn take_credentials(&self, caller: &Caller<'_>) {
        if self.peer().is_none() {
            self.credentials.set(Credentials::effective(caller));
        }
    }

    fn create(kind: c_int, node: NodeId, credentials: Credentials, names: Rc<Names>) -> Rc<Local> {
        Rc::new(Local {
            kind,
            node,
            credentials: credentials.into(),
            names,
            name: RefCell::default(),
            place: RefCell::default(),
            file: RefCell::default(),
            peer: RefCell::default(),
            backlog: RefCell::default(),
            inbox: RefCell::default(),
            blocked: RefCell::default(),
            charged: Cell::default(),
            send_buffer: Cell::new(212_992),
            was_full: Cell::default(),
            shutdown: Cell::default(),
            error: Cell::default(),
            is_closed: Cell::default(),
        })
    }

    pub(super) fn attach(&self, file: &Rc<File>) {
        self.file.replace(Rc::downgrade(file));
    }

    pub(super) fn join(one: &Rc<Local>, other: &Rc<Local>) {
        one.peer.replace(Some(other.clone()));
        other.peer.replace(Some(one.clone()));
    }

    fn notify(&self, events: u32) {
        let Some(file) = self.file.borrow().upgrade() else { return };
        file.notify(events);
        if events != OUT || self.was_full.take() {
            file.signal_owner();
        }
    }

    /// Makes `sender` wait for room in this socket.
    fn block(&self, sender: &Local) {
        let (file, mut blocked) = (sender.file.borrow(), self.blocked.borrow_mut());
        if !blocked.iter().any(|it| it.ptr_eq(&file)) {
            blocked.push(file.clone());
        }
    }

    fn unblock(&self) {
        self.blocked.take().iter().filter_map(Weak::upgrade).for_each(|file| file.notify(OUT));
    }

    fn peer(&self) -> Option<Rc<Local>> {
        self.peer.borrow().clone()
    }

    fn has_connections(&self) -> bool {
        self.kind != libc::SOCK_DGRAM
    }

    pub(super) fn name(&self) -> LocalName {
        self.name.borrow().clone()
    }

    pub(super) fn peer_name(&self) -> Result<LocalName> {
        self.peer().map_or(errno(libc::ENOTCONN), |peer| Ok(peer.name()))
    }

    pub(super) fn peer_credentials(&self) -> Credentials {
        match self.peer() {
            Some(peer) if self.has_connections() || peer.name() == LocalName::Unnamed => {
                peer.credentials.get()
            }
            _ if self.is_listening() => self.credentials.get(),
            _ => Credentials::NONE,
        }
    }

    pub(super) fn is_listening(&self) -> bool {
        self.backlog.borrow().is_some()
    }

    pub(super) fn take_error(&self) -> Option<c_int> {
        self.error.take()
    }

    fn bound_at(&self, place: Place) -> Option<Rc<Local>> {
        self.names.sockets.borrow().get(&(self.node, place))?.upgrade()
    }

    pub(super) async fn bind(self: &Rc<Local>, caller: &Caller<'_>, mut name: LocalName) -> Result<()> {
        if self.name() != LocalName::Unnamed {
            return ensure(name == LocalName::Unnamed, libc::EINVAL);
        }
        let kind = self.kind;
        let place = loop {
            match &name {
                LocalName::Path(path) => break Place::Inode(caller.create_socket_file(path).await?),
                LocalName::Abstract(name) => {
                    let place = Place::Abstract { kind, name: name.clone() };
                    ensure(self.bound_at(place.clone()).is_none(), libc::EADDRINUSE)?;
                    break place;
                }
                LocalName::Unnamed => {
                    let number = self.names.chosen.replace((self.names.chosen.get() + 1) & 0xf_ffff);
                    let chosen = format!("{number:05x}").into_bytes();
                    if self.bound_at(Place::Abstract { kind, name: chosen.clone() }).is_none() {
                        name = LocalName::Abstract(chosen);
                    }
                }
            }
        };
        self.names.sockets.borrow_mut().insert((self.node, place.clone()), Rc::downgrade(self));
        self.place.replace(Some(place));
        self.name.replace(name);
        Ok(())
    }

    /// Returns the socket that has a name. It must be of the same type.
    pub(super) fn find(&self, caller: &Caller<'_>, name: &LocalName) -> Result<Rc<Local>> {
        let place = match name {
            LocalName::Unnamed => return errno(libc::EINVAL),
            LocalName::Path(path) => Place::Inode(caller.socket_file(path)?),
            LocalName::Abstract(name) => Place::Abstract { kind: self.kind, name: name.clone() },
        };
        let is_shared = matches!(place, Place::Inode(number) if is_on_shared_volume(number));
        let found = match self.bound_at(place) {
            Some(found) => found,
            None if is_shared => {
                return absent("a local socket of another node, on a shared volume", libc::ECONNREFUSED);
            }
            None => return errno(libc::ECONNREFUSED),
        };
        ensure(found.kind == self.kind, libc::EPROTOTYPE).map(|()| found)
    }

    pub(super) fn listen(&self, limit: usize) -> Result<()> {
        ensure(self.has_connections(), libc::EOPNOTSUPP)?;
        ensure(self.name() != LocalName::Unnamed && self.peer().is_none(), libc::EINVAL)?;
        self.backlog.borrow_mut().get_or_insert(Backlog { limit, waiting: VecDeque::new() }).limit = limit;
        self.unblock();
        Ok(())
    }

    pub(super) fn connect(self: &Rc<Local>, listener: &Local) -> Poll<Result<()>> {
        let is_full = listener.backlog.borrow().as_ref().map(|it| it.waiting.len() > it.limit);
        ensure(is_full.is_some() && !listener.shutdown.get().read, libc::ECONNREFUSED)?;
        if is_full == Some(true) {
            listener.block(self);
            return Poll::Pending;
        }
        ensure(self.peer().is_none(), libc::EISCONN)?;
        ensure(!self.is_listening(), libc::EINVAL)?;
        let accepted = Local::create(self.kind, self.node, listener.credentials.get(), self.names.clone());
        accepted.name.replace(listener.name());
        Local::join(self, &accepted);
        if let Some(backlog) = &mut *listener.backlog.borrow_mut() {
            backlog.waiting.push_back(accepted);
        }
        listener.notify(IN);
        Poll::Ready(Ok(()))
    }

    pub(super) fn accept(&self, nonblocking: bool) -> Poll<Result<Rc<Local>>> {
        ensure(self.has_connections(), libc::EOPNOTSUPP)?;
        let next = self.backlog.borrow_mut().as_mut().map(|backlog| backlog.waiting.pop_front());
        match next {
            Some(Some(accepted)) => {
                self.unblock();
                Poll::Ready(Ok(accepted))
            }
            Some(None) if nonblocking || !self.shutdown.get().read => Poll::Pending,
            _ => Poll::Ready(errno(libc::EINVAL)),
        }
    }

    /// Returns whether this socket takes datagrams from another: it is not connected to a third.
    fn admits(&self, sender: &Local) -> bool {
        self.peer().is_none_or(|peer| std::ptr::eq(&*peer, sender))
    }

    /// Sets the peer of a socket for datagrams. Those from an earlier peer are discarded.
    pub(super) fn set_peer(&self, peer: Option<Rc<Local>>) -> Result<()> {
        ensure(peer.as_ref().is_none_or(|peer| peer.admits(self)), libc::EPERM)?;
        let earlier = self.peer.replace(peer.clone());
        if earlier.is_some() {
            // It no longer waits for room at that one.
            self.notify(OUT);
        }
        if let Some(earlier) = earlier.filter(|it| !peer.is_some_and(|peer| Rc::ptr_eq(it, &peer)))
            && self.discard_inbox()
            && earlier.peer().is_some_and(|it| std::ptr::eq(&*it, self))
        {
            earlier.error.set(Some(libc::ECONNRESET));
            earlier.notify(ANY);
        }
        Ok(())
    }

    pub(super) fn shut_down(&self, how: Shutdown) {
        self.shutdown.set(self.shutdown.get().with(how));
        if let Some(peer) = self.peer().filter(|_| self.has_connections()) {
            peer.shutdown.set(peer.shutdown.get().with(Shutdown { read: how.write, write: how.read }));
            peer.notify(ANY);
        }
    }

    /// Closes the socket. Its peer gets an error if `resets` is set or data is unread.
    pub(super) fn close(&self, resets: bool) {
        if self.is_closed.replace(true) {
            return;
        }
        if let Some(place) = self.place.take() {
            let (key, mut sockets) = ((self.node, place), self.names.sockets.borrow_mut());
            // The number of a removed file may have gone to another socket.
            if sockets.get(&key).is_some_and(|bound| std::ptr::eq(bound.as_ptr(), self)) {
                sockets.remove(&key);
            }
        }
        if let Some(peer) = self.peer.take().filter(|_| self.has_connections()) {
            peer.shutdown.set(Shutdown::BOTH);
            if resets || !self.inbox.borrow().is_empty() {
                peer.error.set(Some(libc::ECONNRESET));
            }
            peer.notify(ANY);
        }
        self.backlog
            .take()
            .into_iter()
            .flat_map(|backlog| backlog.waiting)
            .for_each(|waiting| waiting.close(true));
        self.discard_inbox();
    }
}
