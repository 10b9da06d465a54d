//! The descriptors of processes.
//!
//! Each process has its own, and gets the lowest free number. But linked processes (unlike executables) share a heap with each other and with the
//! test, and so pass on values that contain a descriptor: the waker of a tokio task has that of an `eventfd`. So a number is
//! free only if none of them uses it, and each can reach a descriptor of another one.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::c_int;
use std::rc::Rc;

use super::Kernel;
use super::abi::{Fd, Flags};
use super::caller::Caller;
use super::failure::{Failure, Result, absent, ensure, errno};
use super::file::{File, Kind};
use super::fs::Device;
use super::process::Process;

/// The lowest number after the standard streams. Those below it are left to the real files of the test.
pub(crate) const FIRST: c_int = 128;

#[derive(Clone)]
pub(super) struct Descriptor {
    pub(super) file: Rc<File>,
    pub(super) close_on_exec: bool,
}

/// The numbers from [`FIRST`] on.
#[derive(Default)]
pub(super) struct Numbers {
    owners: RefCell<Vec<Option<Rc<Process>>>>,
    free: RefCell<BTreeSet<c_int>>,
}

impl Numbers {
    /// Takes the lowest free number from `least` on.
    fn take(&self, least: c_int, process: &Rc<Process>) -> c_int {
        loop {
            let is_unused = |fd: &&c_int| !process.descriptors.borrow().contains_key(fd);
            let found = self.free.borrow().range(least..).find(is_unused).copied();
            if let Some(fd) = found {
                self.assign(fd, process);
                return fd;
            }
            self.grow();
        }
    }

    fn grow(&self) {
        let next = FIRST + self.owners.borrow().len() as c_int;
        self.owners.borrow_mut().push(None);
        if reserve_number(next) {
            self.free.borrow_mut().insert(next);
        }
    }

    /// Gives a number to a process, if it is free.
    fn assign(&self, fd: c_int, process: &Rc<Process>) {
        if self.free.borrow_mut().remove(&fd) {
            self.owners.borrow_mut()[(fd - FIRST) as usize] = Some(process.clone());
        }
    }

    fn release(&self, fd: c_int, process: &Rc<Process>) {
        if self.owner(fd).is_some_and(|owner| Rc::ptr_eq(&owner, process)) {
            self.owners.borrow_mut()[(fd - FIRST) as usize] = None;
            self.free.borrow_mut().insert(fd);
        }
    }

    /// Returns whether any process has a descriptor for this file.
    fn refer_to(&self, file: &Rc<File>) -> bool {
        (FIRST..).zip(&*self.owners.borrow()).any(|(fd, owner)| {
            let Some(owner) = owner else { return false };
            owner.descriptors.borrow().get(&fd).is_some_and(|it| Rc::ptr_eq(&it.file, file))
        })
    }

    /// The kernel's own calls of libc ask this, too, at any moment.
    fn owner(&self, fd: c_int) -> Option<Rc<Process>> {
        let index = usize::try_from(fd.checked_sub(FIRST)?).ok()?;
        self.owners.try_borrow().ok()?.get(index)?.clone()
    }
}

impl Process {
    /// Returns its descriptors in ascending order.
    pub(super) fn open_fds(&self) -> Vec<c_int> {
        let mut numbers: Vec<c_int> = self.descriptors.borrow().keys().copied().collect();
        numbers.sort_unstable();
        numbers
    }

    /// Returns the lowest number from `least` on that this process does not use, or fails if it may open no more.
    pub(crate) fn free_fd(&self, least: c_int) -> Result<c_int> {
        let descriptors = self.descriptors.borrow();
        let fd = least + (least..).take_while(|fd| descriptors.contains_key(fd)).count() as c_int;
        // The numbers of a linked process have gaps that it cannot use.
        let used = if self.is_linked() { descriptors.len() as u64 } else { fd as u64 };
        ensure(used < self.limits.open_files(), libc::EMFILE).map(|()| fd)
    }
}

impl Kernel {
    /// Returns the process that has a descriptor other than a standard stream.
    pub(crate) fn owner(&self, fd: c_int) -> Option<Rc<Process>> {
        self.numbers.owner(fd)
    }

    /// Returns a descriptor. A real one that the test has open is left to Linux.
    #[inline]
    pub(super) fn descriptor(&self, process: &Process, fd: c_int) -> Result<Descriptor> {
        let of = |process: &Process| process.descriptors.borrow().get(&fd).cloned();
        match of(process).or_else(|| of(&*self.owner(fd)?)) {
            Some(descriptor) => Ok(descriptor),
            None if fd > 2 && process.is_linked() && is_open(fd) => Err(Failure::Native),
            None => errno(libc::EBADF),
        }
    }

    /// Gives a file the lowest free descriptor from `least` on.
    pub(super) fn open(
        &self,
        process: &Rc<Process>,
        file: Rc<File>,
        close_on_exec: bool,
        least: c_int,
    ) -> Result<c_int> {
        let lowest = process.free_fd(least)?;
        let fd = if process.is_linked() && lowest > 2 { self.numbers.take(least, process) } else { lowest };
        process.descriptors.borrow_mut().insert(fd, Descriptor { file, close_on_exec });
        Ok(fd)
    }

    /// Returns the process in whose table a descriptor is.
    fn holder(&self, process: &Rc<Process>, fd: c_int) -> Rc<Process> {
        let is_own = process.descriptors.borrow().contains_key(&fd);
        self.owner(fd).filter(|_| !is_own).unwrap_or_else(|| process.clone())
    }

    /// Closes a descriptor. The file is closed with its last one.
    pub(super) fn close(&self, process: &Rc<Process>, fd: c_int) -> Result {
        let own = process.descriptors.borrow_mut().remove(&fd);
        let Some(closed) = own else {
            return match (self.descriptor(process, fd), self.owner(fd)) {
                // A process has only a copy of what it has inherited.
                (Err(Failure::Native), _) if !process.is_test() => Ok(0),
                (Ok(_), Some(owner)) => self.close(&owner, fd),
                (found, _) => found.map(|_| 0),
            };
        };
        self.numbers.release(fd, process);
        self.files.closed(process, &closed.file);
        Ok(0)
    }

    /// Closes the files of a process that has ended. Its numbers stay taken, since values that have left it may contain them.
    pub(super) fn close_all(&self, process: &Process) {
        let mut closed = Vec::new();
        for fd in process.open_fds() {
            let mut descriptors = process.descriptors.borrow_mut();
            let Some(descriptor) = descriptors.get_mut(&fd) else { continue };
            // Others may still wake a runtime that is gone, and deregister from it.
            let device = match descriptor.file.kind {
                Kind::Counter(_) | Kind::Epoll(_) => continue,
                Kind::Pipe(_) => Device::Null,
                _ => Device::Closed,
            };
            closed
                .push(std::mem::replace(&mut descriptor.file, File::new(Kind::Device(device), libc::O_RDWR)));
        }
        // A thread that was in a call still refers to its file. A network socket ends with its node, but a Unix socket may be
        // shared: the tokio runtimes of the test and of all native nodes duplicate the same one for signals.
        for file in closed {
            if let Kind::Socket(socket) = &file.kind
                && !(socket.is_unix() && self.numbers.refer_to(&file))
            {
                socket.close();
            }
        }
    }
}

impl Caller<'_> {
    pub(super) async fn close(&self, fd: Fd) -> Result {
        let file = self.file(fd).ok();
        let closed = self.kernel.close(self.process, fd.0);
        if let Some(file) = file.filter(|file| Rc::strong_count(file) == 1)
            && let Kind::Socket(socket) = &file.kind
        {
            socket.linger(self, &file).await;
        }
        closed
    }

    pub(super) fn duplicate(&self, fd: Fd, least: c_int, close_on_exec: bool) -> Result {
        let file = self.file(fd)?;
        ensure(
            u64::try_from(least).is_ok_and(|least| least < self.process.limits.open_files()),
            libc::EINVAL,
        )?;
        self.kernel.open(self.process, file, close_on_exec, least).map(i64::from)
    }

    pub(super) fn dup3(&self, from: Fd, Fd(to): Fd, flags: Flags) -> Result {
        flags.allow(libc::O_CLOEXEC)?;
        ensure(from.0 != to, libc::EINVAL)?;
        let file = match self.file(from) {
            Err(Failure::Native) if self.process.is_test() => return Err(Failure::Native),
            Err(Failure::Native) => return errno(libc::EBADF),
            file => file?,
        };
        let is_simulated = self.kernel.owner(to).is_some();
        ensure(
            is_simulated || u64::try_from(to).is_ok_and(|to| to < self.process.limits.open_files()),
            libc::EBADF,
        )?;
        self.kernel.numbers.assign(to, self.process);
        let descriptor = Descriptor { file, close_on_exec: flags.has(libc::O_CLOEXEC) };
        let replaced = self.process.descriptors.borrow_mut().insert(to, descriptor);
        replaced.inspect(|replaced| self.kernel.files.closed(self.process, &replaced.file));
        Ok(to.into())
    }

    pub(super) fn set_close_on_exec(&self, Fd(fd): Fd, on: bool) -> Result {
        let holder = self.kernel.holder(self.process, fd);
        holder.descriptors.borrow_mut().entry(fd).and_modify(|it| it.close_on_exec = on);
        Ok(0)
    }

    pub(super) fn close_range(&self, first: u32, last: u32, flags: u32) -> Result {
        ensure(
            first <= last && flags & !(libc::CLOSE_RANGE_CLOEXEC | libc::CLOSE_RANGE_UNSHARE) == 0,
            libc::EINVAL,
        )?;
        let is_shared = self.process.has_several_threads() || Rc::strong_count(&self.process.descriptors) > 1;
        if flags & libc::CLOSE_RANGE_UNSHARE != 0 && is_shared {
            return absent("close_range with CLOSE_RANGE_UNSHARE for shared descriptors", libc::EINVAL);
        }
        for fd in
            self.process.open_fds().into_iter().filter(|fd| (first..=last).contains(&fd.cast_unsigned()))
        {
            match flags & libc::CLOSE_RANGE_CLOEXEC {
                0 => self.kernel.close(self.process, fd)?,
                _ => self.set_close_on_exec(Fd(fd), true)?,
            };
        }
        Ok(0)
    }
}

/// Returns whether the test has a real file open under this number.
fn is_open(fd: c_int) -> bool {
    // SAFETY: only returns a number.
    let flags = unsafe { libc::fcntl(fd, libc::F_GETFL) };
    flags >= 0 && flags & libc::O_PATH == 0
}

/// Keeps Linux from giving a number to a real file, by a descriptor with which nothing can be read or written. Returns `false`
/// if a real file has it.
fn reserve_number(fd: c_int) -> bool {
    // SAFETY: only returns a number.
    let flags = unsafe { libc::fcntl(fd, libc::F_GETFL) };
    if flags >= 0 {
        // The parent of this fork or an earlier run in it may have reserved the number.
        return flags & libc::O_PATH != 0;
    }
    // SAFETY: the number is free. Beyond the limit of open files these calls fail,
    // and no real file gets the number either.
    unsafe {
        let placeholder = libc::open(c"/dev/null".as_ptr(), libc::O_PATH | libc::O_CLOEXEC);
        if placeholder >= 0 && placeholder != fd {
            libc::dup3(placeholder, fd, libc::O_CLOEXEC);
            libc::close(placeholder);
        }
    }
    true
}

/// Raises the limit of open files of this fork as far as it may, since reserved numbers count.
pub(crate) fn raise_file_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both use a valid limit.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
        }
    }
}
