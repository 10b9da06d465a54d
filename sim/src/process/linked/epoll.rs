//! `epoll`: files that report the events of others.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ffi::c_int;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use libc::epoll_event;

use super::file::{ERROR, File, HANG_UP};
use super::waiting::wait;
use crate::engine::CONTEXT;
use crate::engine::executor::Wait;
use crate::time;

/// The virtual time that a non-blocking round of an event loop takes. Otherwise a program that only polls
/// would stop the clock that it waits for.
pub(super) const ROUND: Duration = Duration::from_micros(10);

#[derive(Default)]
pub(super) struct Epoll {
    /// The watched files, by descriptor.
    interests: RefCell<BTreeMap<c_int, Interest>>,
    /// The files that may have events, in the order in which they reported them.
    ready: RefCell<VecDeque<c_int>>,
}

struct Interest {
    file: Weak<File>,
    events: u32,
    /// The user data of the registration.
    data: u64,
    /// Whether the file is in the list of ready ones.
    queued: bool,
}

impl Epoll {
    /// Puts a file into the list of ready ones. Returns `false` if it is there already, or not watched.
    pub(super) fn queue(&self, number: c_int) -> bool {
        let mut interests = self.interests.borrow_mut();
        let Some(interest) = interests.get_mut(&number).filter(|interest| !interest.queued) else {
            return false;
        };
        interest.queued = true;
        self.ready.borrow_mut().push_back(number);
        true
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.borrow().is_empty()
    }

    /// Returns the events of ready files, at most `room`.
    fn collect(&self, room: usize) -> Vec<epoll_event> {
        let mut events = Vec::new();
        let candidates = std::mem::take(&mut *self.ready.borrow_mut());
        for number in candidates {
            if events.len() == room {
                self.ready.borrow_mut().push_back(number);
                continue;
            }
            let Some((file, wanted)) = self.interests.borrow_mut().get_mut(&number).map(|interest| {
                interest.queued = false;
                (interest.file.upgrade(), interest.events)
            }) else {
                continue;
            };
            let Some(file) = file else {
                self.interests.borrow_mut().remove(&number);
                continue;
            };
            let present = file.events(None) & (wanted | ERROR | HANG_UP);
            if present == 0 || wanted == 0 {
                continue;
            }
            if let Some(interest) = self.interests.borrow_mut().get_mut(&number) {
                events.push(epoll_event { events: present, u64: interest.data });
                if wanted & libc::EPOLLONESHOT as u32 != 0 {
                    interest.events = 0;
                }
            }
            if wanted & (libc::EPOLLET | libc::EPOLLONESHOT) as u32 == 0 {
                // Level-triggered: reported until the condition is cleared.
                self.queue(number);
            }
        }
        events
    }
}

impl File {
    /// Adds, changes or removes a watched file, as `epoll_ctl` does.
    pub(super) fn control(
        self: &Arc<File>,
        operation: c_int,
        number: c_int,
        file: &Arc<File>,
        event: Option<epoll_event>,
    ) -> io::Result<()> {
        let epoll = self.epoll().ok_or(io::ErrorKind::InvalidInput)?;
        if operation == libc::EPOLL_CTL_DEL {
            file.unwatch(self, number);
            let removed = epoll.interests.borrow_mut().remove(&number);
            return removed.map(drop).ok_or_else(|| io::Error::from_raw_os_error(libc::ENOENT));
        }
        let event = event.ok_or_else(|| io::Error::from_raw_os_error(libc::EFAULT))?;
        let is_known = epoll.interests.borrow().contains_key(&number);
        match (operation, is_known) {
            (libc::EPOLL_CTL_ADD, true) => return Err(io::Error::from_raw_os_error(libc::EEXIST)),
            (libc::EPOLL_CTL_ADD, false) => file.watch(self, number),
            (_, true) => {}
            (_, false) => return Err(io::Error::from_raw_os_error(libc::ENOENT)),
        }
        let queued = epoll.interests.borrow().get(&number).is_some_and(|interest| interest.queued);
        let interest = Interest { file: Arc::downgrade(file), events: event.events, data: event.u64, queued };
        epoll.interests.borrow_mut().insert(number, interest);
        if file.events(None) & (event.events | ERROR | HANG_UP) != 0 && epoll.queue(number) {
            self.notify();
        }
        Ok(())
    }

    /// Waits for events of watched files, as `epoll_wait` does. `None` waits without a limit.
    pub(super) fn wait_for_events(
        &self,
        room: usize,
        limit: Option<Duration>,
    ) -> io::Result<Vec<epoll_event>> {
        let epoll = self.epoll().ok_or(io::ErrorKind::InvalidInput)?;
        if limit == Some(Duration::ZERO) {
            wait(time::sleep(ROUND));
            return Ok(epoll.collect(room));
        }
        let mut sleep = pin!(limit.map(time::sleep));
        Ok(wait(std::future::poll_fn(|cx| {
            let events = epoll.collect(room);
            if !events.is_empty() {
                return Poll::Ready(events);
            }
            if let Some(sleep) = sleep.as_mut().as_pin_mut()
                && sleep.poll(cx).is_ready()
            {
                return Poll::Ready(Vec::new());
            }
            self.add_waiter(cx.waker());
            CONTEXT.with(|context| context.wait.set(Wait::Events));
            Poll::Pending
        })))
    }
}
