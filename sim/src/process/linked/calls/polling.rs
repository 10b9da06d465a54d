//! Calls that wait for events of files.

use std::ffi::{c_int, c_uint, c_void};
use std::future::Future;
use std::pin::pin;
use std::task::Poll;

use libc::{epoll_event, nfds_t, pollfd, timespec};

use super::result;
use crate::engine::CONTEXT;
use crate::engine::executor::Wait;
use crate::guard::interpose::process::process;
use crate::guard::interpose::time::{as_nanos, pause};
use crate::guard::interpose::{fail, interpose, refuse, world};
use crate::process::linked::epoll::ROUND;
use crate::process::linked::file::{ERROR, File, HANG_UP, Kind};
use crate::process::linked::waiting::{answer, wait};
use crate::process::linked::{KERNEL, file};
use crate::time::{self, Duration};

const RUNTIME: &str = "a tokio runtime (epoll_create1): it waits in real time; use the functions of `sim`";

interpose! {
    fn eventfd(count: c_uint, flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(_calls) = process() => answer(|| {
        KERNEL.open(File::new(Kind::Event(u64::from(count).into()), flags & libc::EFD_NONBLOCK != 0))
    });

    fn epoll_create1(flags: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(hooks) = world() => {
        if process().is_none() {
            refuse(hooks, RUNTIME);
            return fail(libc::EACCES);
        }
        answer(|| KERNEL.open(File::new(Kind::Epoll(Default::default()), false)))
    };

    fn epoll_ctl(epoll: c_int, operation: c_int, number: c_int, event: *mut epoll_event) -> c_int, absent fail(libc::ENOSYS);
    if let Some(epoll) = file(epoll) => answer(|| {
        let Some(file) = file(number) else { return fail(libc::EBADF) };
        // SAFETY: the caller's pointer is null or valid for a read.
        let event = (!event.is_null()).then(|| unsafe { event.read_unaligned() });
        result(epoll.control(operation, number, &file, event).map(|()| 0)) as c_int
    });

    fn epoll_wait(epoll: c_int, events: *mut epoll_event, room: c_int, limit: c_int) -> c_int, absent fail(libc::ENOSYS);
    if let Some(epoll) = file(epoll) => answer(|| {
        let found = epoll.wait_for_events(usize::try_from(room).unwrap_or(0), milliseconds(limit));
        if let Ok(found) = &found {
            for (index, event) in found.iter().enumerate() {
                // SAFETY: the caller provides room for `room` events.
                unsafe { events.add(index).write_unaligned(*event) };
            }
        }
        result(found.map(|found| found.len())) as c_int
    });

    fn poll(files: *mut pollfd, count: nfds_t, limit: c_int) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller provides `count` elements.
    if let Some(ready) = unsafe { poll_any(files, count, milliseconds(limit)) } => ready;

    fn ppoll(files: *mut pollfd, count: nfds_t, limit: *const timespec, signals: *const c_void) -> c_int, absent fail(libc::ENOSYS);
    // SAFETY: the caller provides `count` elements, and its limit is null or valid.
    if let Some(ready) = unsafe {
        poll_any(files, count, (!limit.is_null()).then(|| Duration::from_nanos(as_nanos(limit))))
    } => ready;
}

/// Waits as `poll` does. Returns `None` to pass the call to libc.
///
/// # Safety
/// `files` must be valid for `count` elements.
unsafe fn poll_any(files: *mut pollfd, count: nfds_t, limit: Option<Duration>) -> Option<c_int> {
    if process().is_some() {
        let files = match count {
            0 => &mut [],
            // SAFETY: by this function's contract.
            _ => unsafe { std::slice::from_raw_parts_mut(files, count as usize) },
        };
        return Some(answer(|| wait_for_any(files, limit)));
    }
    // Without files, `poll` is a sleep.
    let nanos = limit.map_or(u64::MAX, |limit| limit.as_nanos() as u64);
    pause(world().filter(|_| count == 0 && nanos > 0)?, nanos);
    Some(0)
}

/// Converts a timeout of `poll` or `epoll_wait`. A negative one means none.
fn milliseconds(limit: c_int) -> Option<Duration> {
    u64::try_from(limit).ok().map(Duration::from_millis)
}

/// Waits for an event of any of the files, as `poll` does. Returns the number of files that have one.
fn wait_for_any(files: &mut [pollfd], limit: Option<Duration>) -> c_int {
    let mut sleep = pin!(limit.map(|limit| time::sleep(limit.max(ROUND))));
    wait(std::future::poll_fn(|cx| {
        for entry in &mut *files {
            let events = file(entry.fd).map_or(0, |file| file.events(Some(cx.waker())));
            entry.revents = (events & (entry.events as u32 | ERROR | HANG_UP)) as i16;
        }
        let ready = files.iter().filter(|entry| entry.revents != 0).count();
        let is_over = sleep.as_mut().as_pin_mut().is_some_and(|sleep| sleep.poll(cx).is_ready());
        if ready > 0 || is_over {
            return Poll::Ready(ready as c_int);
        }
        CONTEXT.with(|context| context.wait.set(Wait::Events));
        Poll::Pending
    }))
}
