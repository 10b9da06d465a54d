//! Locks of whole files (`flock`) and of ranges of bytes (`fcntl`).

use std::cell::RefCell;
use std::ffi::c_int;
use std::rc::Rc;
use std::task::{Poll, Waker};

use super::{FileId, Files};
use crate::NodeId;
use crate::linux::kernel::abi::{Fd, Ptr, c_struct};
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::File;
use crate::linux::kernel::{Caller, Process};
use crate::model::network::Waiters;

c_struct! {
    pub(in crate::linux::kernel) struct Flock {
        l_type: i16, l_whence: i16, gap: u32, l_start: i64, l_len: i64, l_pid: i32, end: u32,
    }
}

/// An open file description as the owner of locks, which end with it.
pub(in crate::linux::kernel) struct LockOwner {
    locks: Rc<Locks>,
    file: FileId,
    owner: Owner,
}

impl Drop for LockOwner {
    fn drop(&mut self) {
        self.locks.release(|lock| lock.owner == self.owner);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Process(NodeId, libc::pid_t),
    OpenFile(NodeId, u64),
}

#[derive(Clone, Copy)]
pub(super) struct Lock {
    pub(super) file: FileId,
    pub(super) owner: Owner,
    /// Whether it is one of `flock`. The two kinds never exclude each other.
    is_whole: bool,
    is_exclusive: bool,
    start: u64,
    /// The offset after the last byte; `u64::MAX` for all later ones.
    end: u64,
}

#[derive(Default)]
pub(super) struct Locks {
    held: RefCell<Vec<Lock>>,
    waiters: RefCell<Waiters>,
    /// The locks for which threads wait.
    wanted: RefCell<Vec<std::rc::Weak<Lock>>>,
}

impl Lock {
    fn overlaps(&self, other: &Lock) -> bool {
        (self.file, self.is_whole) == (other.file, other.is_whole)
            && self.start < other.end
            && other.start < self.end
    }
}

impl Locks {
    pub(super) fn end_node(&self, node: NodeId) {
        self.release(|lock| lock.file.node == node);
    }

    /// Returns whether a process would wait for itself, through other processes. Linux, too, follows only ten.
    fn is_deadlock(&self, new: &Lock) -> bool {
        let next = |held: &Lock| {
            let wanted = self
                .wanted
                .borrow()
                .iter()
                .filter_map(std::rc::Weak::upgrade)
                .find(|it| it.owner == held.owner)?;
            self.obstacle(&wanted)
        };
        let chain = std::iter::successors(self.obstacle(new), next).take(10);
        chain.take_while(|held| matches!(held.owner, Owner::Process(..))).any(|held| held.owner == new.owner)
    }

    fn release(&self, matches: impl Fn(&Lock) -> bool) {
        if self.held.borrow_mut().extract_if(.., |lock| matches(lock)).count() > 0 {
            let mut wakers = Vec::new();
            self.waiters.borrow_mut().drain_into(&mut wakers);
            wakers.into_iter().for_each(Waker::wake);
        }
    }

    /// Releases what the owner of a lock holds of its range.
    fn unlock(&self, range: &Lock) {
        let is_cut = |lock: &Lock| lock.owner == range.owner && lock.overlaps(range);
        let sides = |lock: &Lock| [Lock { end: range.start, ..*lock }, Lock { start: range.end, ..*lock }];
        let left: Vec<Lock> = self.held.borrow().iter().filter(|lock| is_cut(lock)).flat_map(sides).collect();
        self.release(is_cut);
        self.held.borrow_mut().extend(left.into_iter().filter(|lock| lock.start < lock.end));
    }

    /// Replaces what the owner of a lock holds of its range, and joins it with its neighbours of the same kind.
    fn add(&self, mut new: Lock) {
        self.unlock(&new);
        let wider = Lock { start: new.start.saturating_sub(1), end: new.end.saturating_add(1), ..new };
        let joins = |it: &mut Lock| {
            it.owner == wider.owner && it.is_exclusive == wider.is_exclusive && it.overlaps(&wider)
        };
        let mut held = self.held.borrow_mut();
        for neighbour in held.extract_if(.., joins) {
            (new.start, new.end) = (new.start.min(neighbour.start), new.end.max(neighbour.end));
        }
        held.push(new);
    }

    fn obstacle(&self, wanted: &Lock) -> Option<Lock> {
        let excludes = |it: &&Lock| {
            it.owner != wanted.owner && it.overlaps(wanted) && (it.is_exclusive || wanted.is_exclusive)
        };
        self.held.borrow().iter().filter(excludes).min_by_key(|lock| lock.start).copied()
    }
}

impl Files {
    /// Releases the locks that a process has in a file of which it has closed any fd.
    pub(in crate::linux::kernel) fn closed(&self, process: &Process, file: &File) {
        let id = file.inode().map(|inode| inode.id).or_else(|| Some(file.lock_owner.get()?.file));
        if id.is_some() && !file.is_path() {
            self.locks.release(|lock| {
                Some(lock.file) == id && lock.owner == Owner::Process(process.node, process.pid)
            });
        }
    }
}

impl Caller<'_> {
    fn lock_owner<'a>(&self, file: &'a Rc<File>) -> Result<&'a LockOwner> {
        let (files, id) = (&self.kernel.files, self.place_of(file)?.status.id());
        Ok(file.lock_owner.get_or_init(|| LockOwner {
            locks: files.locks.clone(),
            file: id,
            owner: Owner::OpenFile(self.process.node, files.next_serial()),
        }))
    }

    async fn lock(&self, wanted: Lock, waits: bool) -> Result {
        let locks = &self.kernel.files.locks;
        let wanted = Rc::new(wanted);
        locks.wanted.borrow_mut().retain(|lock| lock.strong_count() > 0);
        locks.wanted.borrow_mut().push(Rc::downgrade(&wanted));
        let free = self.wait(None, |cx| match locks.obstacle(&wanted) {
            None => Poll::Ready(Ok(())),
            Some(_) if !waits => Poll::Ready(errno(libc::EAGAIN)),
            Some(_) if locks.is_deadlock(&wanted) => Poll::Ready(errno(libc::EDEADLK)),
            Some(_) => {
                locks.waiters.borrow_mut().add(cx.waker());
                Poll::Pending
            }
        });
        free.await?;
        locks.add(*wanted);
        Ok(0)
    }

    pub(in crate::linux::kernel) async fn flock(&self, fd: Fd, operation: c_int) -> Result {
        let (file, wanted) = (self.opened_file(fd)?, operation & !libc::LOCK_NB);
        ensure([libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&wanted), libc::EINVAL)?;
        let LockOwner { file: id, owner, .. } = self.lock_owner(&file)?;
        let is_exclusive = wanted == libc::LOCK_EX;
        let lock = Lock { file: *id, owner: *owner, is_whole: true, is_exclusive, start: 0, end: u64::MAX };
        // A conversion gives up the old lock first.
        self.kernel.files.locks.unlock(&lock);
        if wanted == libc::LOCK_UN { Ok(0) } else { self.lock(lock, operation == wanted).await }
    }

    /// Answers the commands of `fcntl` for locks.
    pub(in crate::linux::kernel) async fn lock_range(
        &self,
        file: &Rc<File>,
        command: c_int,
        address: Ptr<Flock>,
    ) -> Result {
        let description = self.lock_owner(file)?;
        let mut given = self.memory.get(address)?;
        let base = match given.l_whence.into() {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => file.position().map_or(0, std::cell::Cell::get),
            libc::SEEK_END => self.place_of(file)?.status.size,
            _ => return errno(libc::EINVAL),
        };
        let from = base.checked_add_signed(given.l_start);
        let to = from.and_then(|from| {
            if given.l_len == 0 { Some(u64::MAX) } else { from.checked_add_signed(given.l_len) }
        });
        let Some((from, to)) = from.zip(to) else { return errno(libc::EINVAL) };
        ensure(given.l_len == 0 || to <= 1 << 63, libc::EOVERFLOW)?;
        let is_of_file = matches!(command, libc::F_OFD_GETLK | libc::F_OFD_SETLK | libc::F_OFD_SETLKW);
        let owner =
            if is_of_file { description.owner } else { Owner::Process(self.process.node, self.process.pid) };
        ensure(!is_of_file || given.l_pid == 0, libc::EINVAL)?;
        let kind = c_int::from(given.l_type);
        ensure([libc::F_RDLCK, libc::F_WRLCK, libc::F_UNLCK].contains(&kind), libc::EINVAL)?;
        ensure(command != libc::F_GETLK || kind != libc::F_UNLCK, libc::EINVAL)?;
        let is_exclusive = kind == libc::F_WRLCK;
        let lock = Lock {
            file: description.file,
            owner,
            is_whole: false,
            is_exclusive,
            start: from.min(to),
            end: from.max(to),
        };
        let locks = &self.kernel.files.locks;
        if matches!(command, libc::F_GETLK | libc::F_OFD_GETLK) {
            given.l_type = libc::F_UNLCK as _;
            if let Some(Lock { owner, is_exclusive, start, end, .. }) = locks.obstacle(&lock) {
                given.l_type = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as _;
                (given.l_whence, given.l_start) = (libc::SEEK_SET as _, start as i64);
                given.l_len = if end == u64::MAX { 0 } else { (end - start) as i64 };
                given.l_pid = match owner {
                    Owner::Process(node, pid) if node == self.process.node => pid,
                    Owner::Process(..) => 0,
                    Owner::OpenFile(..) => -1,
                };
            }
            return self.memory.put(address, &given).map(|()| 0);
        }
        if kind == libc::F_UNLCK {
            locks.unlock(&lock);
            return Ok(0);
        }
        ensure(if is_exclusive { file.can_write() } else { file.can_read() }, libc::EBADF)?;
        self.lock(lock, matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW)).await
    }
}
