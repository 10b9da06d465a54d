//! `epoll`: files that report the events of others.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;

use super::abi::{Fd, Flags, Ptr, c_struct, zeroed};
use super::caller::{Caller, note_wait_for_events};
use super::failure::{Result, ensure, errno};
use super::file::{ERROR, File, HANG_UP, IN, Kind, OUT};
use super::poll::with_aliases;
use crate::linux::timing::POLL_TIME;
use crate::time;

c_struct! {
    /// An `epoll_event`, which is packed only on x86-64.
    pub(super) struct Event {
        events: u32,
        padding: [u32; cfg!(not(target_arch = "x86_64")) as usize],
        data: [u8; 8],
    }
}

const EDGE: u32 = libc::EPOLLET as u32;
const ONE_SHOT: u32 = libc::EPOLLONESHOT as u32;
const EXCLUSIVE: u32 = libc::EPOLLEXCLUSIVE as u32;
/// What `EPOLLEXCLUSIVE` can be combined with.
const WITH_EXCLUSIVE: u32 = EXCLUSIVE | IN | OUT | ERROR | HANG_UP | EDGE | libc::EPOLLWAKEUP as u32;

#[derive(Default)]
pub(crate) struct Epoll {
    interests: RefCell<BTreeMap<Key, Rc<Interest>>>,
    /// The files that may have events, in the order in which they reported them.
    ready: RefCell<VecDeque<Rc<Interest>>>,
    /// An empty buffer for the events of the next wait.
    spare: Cell<Vec<Event>>,
}

/// A registration belongs to a descriptor and its file, and lasts as long as the file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    fd: Fd,
    file: *const File,
}

/// A registration of a file.
pub(super) struct Interest {
    epoll: Weak<File>,
    file: Weak<File>,
    key: Key,
    /// The wanted events and the mode; 0 after an event of a one-shot registration.
    events: Cell<u32>,
    data: Cell<[u8; 8]>,
    /// Whether it is in the list of ready ones.
    is_queued: Cell<bool>,
}

fn epoll_of(file: &File) -> Result<&Epoll> {
    if let Kind::Epoll(epoll) = &file.kind { Ok(epoll) } else { errno(libc::EINVAL) }
}

impl Interest {
    /// Notes that these events may have occurred.
    pub(super) fn notify(self: &Rc<Interest>, events: u32) {
        if with_aliases(events) & self.events.get() == 0 {
            return;
        }
        let Some(file) = self.epoll.upgrade() else { return };
        if let Ok(epoll) = epoll_of(&file) {
            epoll.queue(self);
            file.notify(IN);
        }
    }

    /// Removes this from its `epoll` instance.
    pub(super) fn remove(&self) {
        self.events.set(0);
        if let Some(file) = self.epoll.upgrade()
            && let Ok(epoll) = epoll_of(&file)
        {
            epoll.interests.borrow_mut().remove(&self.key);
        }
    }

    pub(super) fn wants_input(&self) -> bool {
        self.events.get() & IN != 0
    }

    fn present(&self) -> u32 {
        let wanted = self.events.get();
        self.file.upgrade().filter(|_| wanted != 0).map_or(0, |file| with_aliases(file.events()) & wanted)
    }
}

impl Epoll {
    fn queue(&self, interest: &Rc<Interest>) {
        if !interest.is_queued.replace(true) {
            self.ready.borrow_mut().push_back(interest.clone());
        }
    }

    pub(super) fn events(&self) -> u32 {
        let ready = self.ready.borrow().clone();
        if ready.iter().any(|interest| interest.present() != 0) { IN } else { 0 }
    }

    /// Adds the events of ready files to `found`, until it has `room` of them.
    #[inline]
    fn collect(&self, room: usize, found: &mut Vec<Event>) {
        let candidates = self.ready.borrow().len();
        for _ in 0..candidates {
            if found.len() == room {
                break;
            }
            let Some(interest) = self.ready.borrow_mut().pop_front() else { break };
            interest.is_queued.set(false);
            let event = Event { events: interest.present(), data: interest.data.get(), ..zeroed() };
            if event.events == 0 {
                continue;
            }
            found.push(event);
            if interest.events.get() & ONE_SHOT != 0 {
                interest.events.set(0);
            } else if interest.events.get() & EDGE == 0 {
                // Level-triggered: reported until the condition is cleared.
                self.queue(&interest);
            }
        }
    }
}

/// Returns whether a file is an `epoll` instance that watches another one, directly or not.
fn watches(file: &File, other: &File) -> bool {
    let leads_there = |watched: Rc<File>| std::ptr::eq(&*watched, other) || watches(&watched, other);
    epoll_of(file).is_ok_and(|epoll| {
        epoll.interests.borrow().values().filter_map(|it| it.file.upgrade()).any(leads_there)
    })
}

impl Caller<'_> {
    pub(super) fn epoll_create1(&self, flags: Flags) -> Result {
        flags.allow(libc::EPOLL_CLOEXEC)?;
        self.open(File::new(Kind::Epoll(Epoll::default()), libc::O_RDWR), flags.has(libc::EPOLL_CLOEXEC))
    }

    pub(super) fn epoll_ctl(&self, epoll: Fd, operation: c_int, fd: Fd, event: Ptr<Event>) -> Result {
        let event = if operation == libc::EPOLL_CTL_DEL { zeroed() } else { self.memory.get(event)? };
        let (instance, file) = (self.file(epoll)?, self.simulated_file(fd, "epoll_ctl")?);
        ensure(!file.is_path(), libc::EBADF)?;
        let is_always_ready = matches!(file.kind, Kind::Device(_) | Kind::Inode(_) | Kind::Pseudo(_));
        ensure(!is_always_ready, libc::EPERM)?;
        ensure(!Rc::ptr_eq(&instance, &file), libc::EINVAL)?;
        let epoll = epoll_of(&instance)?;
        let may_be_exclusive = operation == libc::EPOLL_CTL_ADD
            && event.events & !WITH_EXCLUSIVE == 0
            && epoll_of(&file).is_err();
        ensure(event.events & EXCLUSIVE == 0 || may_be_exclusive, libc::EINVAL)?;
        let key = Key { fd, file: Rc::as_ptr(&file) };
        let known = epoll.interests.borrow().get(&key).cloned();
        let interest = match (operation, known) {
            (libc::EPOLL_CTL_ADD, None) => {
                ensure(!watches(&file, &instance), libc::ELOOP)?;
                let interest = Rc::new(Interest {
                    epoll: Rc::downgrade(&instance),
                    file: Rc::downgrade(&file),
                    key,
                    events: Cell::default(),
                    data: Cell::default(),
                    is_queued: Cell::default(),
                });
                epoll.interests.borrow_mut().insert(key, interest.clone());
                file.watchers.borrow_mut().retain(|other| other.epoll.strong_count() > 0);
                file.watchers.borrow_mut().push(interest.clone());
                interest
            }
            (libc::EPOLL_CTL_ADD, Some(_)) => return errno(libc::EEXIST),
            (libc::EPOLL_CTL_MOD, Some(interest)) => {
                ensure(interest.events.get() & EXCLUSIVE == 0, libc::EINVAL).map(|()| interest)?
            }
            (libc::EPOLL_CTL_DEL, Some(interest)) => {
                interest.remove();
                file.watchers.borrow_mut().retain(|other| !Rc::ptr_eq(other, &interest));
                return Ok(0);
            }
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return errno(libc::ENOENT),
            _ => return errno(libc::EINVAL),
        };
        interest.events.set(event.events | ERROR | HANG_UP);
        interest.data.set(event.data);
        interest.notify(interest.present());
        Ok(0)
    }

    /// Answers `epoll_pwait` and `epoll_pwait2`.
    pub(super) async fn epoll_wait(
        &self,
        epoll: Fd,
        out: Ptr<Event>,
        room: c_int,
        timeout: Option<Duration>,
        mask: Ptr<u64>,
    ) -> Result {
        ensure(room > 0, libc::EINVAL)?;
        let (file, room) = (self.file(epoll)?, room as usize);
        let epoll = epoll_of(&file)?;
        self.mask_during_call(mask)?;
        let mut found = epoll.spare.take();
        if timeout == Some(Duration::ZERO) {
            // The calls of an executable take time anyway.
            if self.process.is_linked() {
                time::sleep(POLL_TIME).await;
            }
            epoll.collect(room, &mut found);
        } else {
            let waited = self.wait(timeout, |cx| {
                epoll.collect(room, &mut found);
                if !found.is_empty() {
                    return Poll::Ready(Ok(()));
                }
                file.add_waiter(cx.waker());
                note_wait_for_events();
                Poll::Pending
            });
            waited.await.or(errno(libc::EINTR))?;
        }
        let result = self.memory.put_array(out, &found).map(|()| found.len() as i64);
        found.clear();
        epoll.spare.set(found);
        result
    }
}
