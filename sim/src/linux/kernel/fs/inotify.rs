//! inotify: events for what the programs of a node do with its files.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Poll;

use super::place::{Place, basename, decode, parent};
use super::{FileId, Files};
use crate::NodeId;
use crate::linux::kernel::abi::{CStrPtr, DirFd, Fd, Flags, bytes_of, c_struct};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{File, IN, Kind};
use crate::linux::kernel::running_node;

const MAX_QUEUED_EVENTS: usize = 16_384;

c_struct! {
    /// An `inotify_event` without its name.
    struct Header { wd: c_int, mask: u32, cookie: u32, length: u32 }
}

pub(crate) struct Inotify {
    watches: Rc<Watches>,
    /// The events, as `read` returns them.
    queue: RefCell<VecDeque<Vec<u8>>>,
    last_wd: Cell<c_int>,
}

#[derive(Default)]
pub(super) struct Watches(RefCell<BTreeMap<FileId, Vec<Watch>>>);

#[derive(Clone)]
struct Watch {
    instance: Weak<File>,
    wd: c_int,
    mask: u32,
}

fn encode_event(wd: c_int, mask: u32, name: &str, cookie: u32) -> Vec<u8> {
    let mut name = decode(name);
    if !name.is_empty() {
        name.resize((name.len() + 1).next_multiple_of(size_of::<Header>()), 0);
    }
    [bytes_of(&Header { wd, mask, cookie, length: name.len() as u32 }), &name].concat()
}

impl Watch {
    /// Queues an event, unless it repeats the last unread one.
    fn queue(&self, mask: u32, name: &str, cookie: u32) {
        let Some(file) = self.instance.upgrade() else { return };
        let Kind::Inotify(Inotify { queue, .. }) = &file.kind else { return };
        let event = match queue.borrow().len() {
            ..MAX_QUEUED_EVENTS => encode_event(self.wd, mask, name, cookie),
            _ => encode_event(-1, libc::IN_Q_OVERFLOW, "", 0),
        };
        if queue.borrow().back() != Some(&event) {
            queue.borrow_mut().push_back(event);
            file.notify(IN);
            file.signal_owner();
        }
    }
}

impl Watches {
    pub(super) fn has(&self, file: FileId) -> bool {
        self.0.borrow().contains_key(&file)
    }

    /// Reports an event of a file, or with a name that of an entry of a directory. With `IN_EXCL_UNLINK` in `mask` it concerns
    /// a file that has lost its name.
    pub(super) fn report(&self, file: FileId, mask: u32, name: &str, cookie: u32) {
        let Some(mut watches) = self.0.borrow_mut().remove(&file) else { return };
        watches.retain(|watch| {
            let is_wanted =
                watch.mask & mask & libc::IN_ALL_EVENTS != 0 && watch.mask & mask & libc::IN_EXCL_UNLINK == 0;
            if is_wanted {
                watch.queue(mask & !libc::IN_EXCL_UNLINK, name, cookie);
            }
            let ends = mask == libc::IN_DELETE_SELF || (is_wanted && watch.mask & libc::IN_ONESHOT != 0);
            if ends {
                watch.queue(libc::IN_IGNORED, "", 0);
            }
            !ends
        });
        if !watches.is_empty() {
            self.0.borrow_mut().insert(file, watches);
        }
    }

    fn remove(&self, matches: impl Fn(&Watch) -> bool) -> Vec<Watch> {
        let mut removed = Vec::new();
        self.0.borrow_mut().retain(|_, watches| {
            removed.extend(watches.extract_if(.., |watch| matches(watch)));
            !watches.is_empty()
        });
        removed
    }

    pub(super) fn end_node(&self, node: NodeId) {
        self.0.borrow_mut().retain(|file, _| file.node != node);
    }
}

impl Files {
    /// Reports an event to the watchers of a file and of its directory.
    pub(super) fn notify(&self, place: &Place, event: u32) {
        self.notify_path(&place.path, place.status.id(), event, place.is_directory(), false);
    }

    pub(super) fn notify_path(
        &self,
        path: &str,
        file: FileId,
        event: u32,
        is_directory: bool,
        is_unlinked: bool,
    ) {
        if event == 0
            || self.watches.0.borrow().is_empty()
            || (running_node() != file.node && self.container().is_none())
        {
            return;
        }
        let mask = event
            | if is_directory { libc::IN_ISDIR } else { 0 }
            | if is_unlinked { libc::IN_EXCL_UNLINK } else { 0 };
        if path.starts_with('/')
            && path != "/"
            && let Ok(directory) = self.locate(parent(path))
        {
            self.watches.report(directory.status.id(), mask, basename(path), 0);
        }
        self.watches.report(file, mask, "", 0);
    }

    /// Ends the watches of a file without a name, unless it is still open.
    pub(super) fn notify_deleted(&self, file: FileId) {
        if self.descriptions(file).is_empty() {
            self.watches.report(file, libc::IN_DELETE_SELF, "", 0);
        }
    }
}

impl Inotify {
    pub(in crate::linux::kernel) fn events(&self) -> u32 {
        if self.queue.borrow().is_empty() { 0 } else { IN }
    }

    pub(in crate::linux::kernel) fn unread(&self) -> usize {
        self.queue.borrow().iter().map(Vec::len).sum()
    }

    pub(in crate::linux::kernel) fn read(&self, limit: usize) -> Poll<Result<Vec<u8>>> {
        let (mut queue, mut bytes) = (self.queue.borrow_mut(), Vec::new());
        if queue.is_empty() {
            return Poll::Pending;
        }
        while queue.front().is_some_and(|event| bytes.len() + event.len() <= limit) {
            bytes.extend(queue.pop_front().unwrap_or_default());
        }
        Poll::Ready(ensure(!bytes.is_empty(), libc::EINVAL).map(|()| bytes))
    }
}

impl Drop for Inotify {
    fn drop(&mut self) {
        self.watches.remove(|watch| watch.instance.strong_count() == 0);
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn inotify_init1(&self, flags: Flags) -> Result {
        self.only_on_node()?;
        flags.allow(libc::IN_NONBLOCK | libc::IN_CLOEXEC)?;
        let instance = Inotify {
            watches: self.kernel.files.watches.clone(),
            queue: RefCell::default(),
            last_wd: 0.into(),
        };
        self.open(
            File::new(Kind::Inotify(instance), flags.0 & libc::IN_NONBLOCK),
            flags.has(libc::IN_CLOEXEC),
        )
    }

    pub(in crate::linux::kernel) fn inotify_add_watch(&self, fd: Fd, path: CStrPtr, mask: u32) -> Result {
        const VALID: u32 = 0xf700_efff;
        let has = |flags| mask & flags == flags;
        ensure(
            mask != 0 && mask & !VALID == 0 && !has(libc::IN_MASK_ADD | libc::IN_MASK_CREATE),
            libc::EINVAL,
        )?;
        let file = self.file(fd)?;
        let Kind::Inotify(inotify) = &file.kind else { return errno(libc::EINVAL) };
        let place = self.resolve(
            DirFd::CWD,
            path,
            Flags(if has(libc::IN_DONT_FOLLOW) { libc::AT_SYMLINK_NOFOLLOW } else { 0 }),
        )?;
        ensure(place.is_directory() || !has(libc::IN_ONLYDIR), libc::ENOTDIR)?;
        self.check_access(&place.status, libc::R_OK)?;
        let (instance, mut all) = (Rc::downgrade(&file), inotify.watches.0.borrow_mut());
        let watches = all.entry(place.status.id()).or_default();
        if let Some(watch) = watches.iter_mut().find(|watch| watch.instance.ptr_eq(&instance)) {
            ensure(!has(libc::IN_MASK_CREATE), libc::EEXIST)?;
            watch.mask = mask | if has(libc::IN_MASK_ADD) { watch.mask } else { 0 };
            return Ok(watch.wd.into());
        }
        inotify.last_wd.update(|last| last + 1);
        watches.push(Watch { instance, wd: inotify.last_wd.get(), mask });
        Ok(inotify.last_wd.get().into())
    }

    pub(in crate::linux::kernel) fn inotify_rm_watch(&self, fd: Fd, wd: c_int) -> Result {
        let instance = Rc::downgrade(&self.file(fd)?);
        let removed =
            self.kernel.files.watches.remove(|watch| watch.wd == wd && watch.instance.ptr_eq(&instance));
        removed.iter().for_each(|watch| watch.queue(libc::IN_IGNORED, "", 0));
        ensure(!removed.is_empty(), libc::EINVAL).map(|()| 0)
    }
}
