//! `poll` and `select`.

use std::cell::Cell;
use std::ffi::c_int;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use libc::pollfd;

use super::abi::{Fd, Ptr, plain};
use super::caller::{Caller, note_wait_for_events};
use super::clock::Clock;
use super::failure::{Failure, Result, ensure, errno, refuse};
use super::file::{ERROR, File, HANG_UP, IN, OUT};
use super::memory::timespec_of;
use crate::engine::with_world;
use crate::linux::timing::{FREE_POLLS, MAX_POLL_DOUBLINGS, MAX_POLL_GAP, POLL_TIME};
use crate::time::Instant;

plain!(pollfd { fd, events, revents });

const INVALID: u32 = libc::POLLNVAL as u32;

/// Adds the other names of `IN` and `OUT` to events.
pub(super) fn with_aliases(events: u32) -> u32 {
    let alias = |event, alias: c_int| if events & event != 0 { alias as u32 } else { 0 };
    events | alias(IN, libc::EPOLLRDNORM) | alias(OUT, libc::EPOLLWRNORM)
}

/// Converts a timeout of `poll` or `epoll_wait`. A negative one means none.
pub(super) fn milliseconds(timeout: c_int) -> Option<Duration> {
    u64::try_from(timeout).ok().map(Duration::from_millis)
}

/// A thread's latest series of calls that do not wait. Each costs real time, so those of a long series wait for longer and
/// longer: up to 1.28 ms, or until a file is ready.
#[derive(Default)]
pub(crate) struct Series {
    length: Cell<u32>,
    end: Cell<Option<Instant>>,
    /// The delay that throttling added to the last empty poll, on top of [`POLL_TIME`].
    delay: Cell<Duration>,
}

impl Series {
    /// Returns the time for which the next call waits.
    fn next_wait(&self) -> Duration {
        let continues = self.end.get().is_some_and(|end| end.elapsed() <= MAX_POLL_GAP)
            && with_world(|world| world.executables.timing.throttle);
        let length = if continues { self.length.get().saturating_add(1) } else { 0 };
        self.length.set(length);
        self.wait()
    }

    fn wait(&self) -> Duration {
        POLL_TIME * (1 << (self.length.get().saturating_sub(FREE_POLLS) / 2).min(MAX_POLL_DOUBLINGS))
    }

    /// Resets the polling slowdown, because the thread has done other work.
    pub(crate) fn note_work(&self) {
        self.length.set(self.length.get().min(FREE_POLLS));
    }

    pub(crate) fn take_delay(&self) -> Duration {
        self.delay.take()
    }

    /// Notes the end of a call. After an event the thread probably has work, so the waits are short again.
    fn note_end(&self, has_events: bool) {
        self.end.set(Some(Instant::now()));
        if has_events {
            self.note_work();
        } else {
            self.delay.set(self.wait() - POLL_TIME);
        }
    }
}

/// A file that a call waits for.
struct Watched {
    /// `None` for a descriptor that is not open.
    file: Option<Rc<File>>,
    wanted: u32,
    present: u32,
}

impl Caller<'_> {
    /// Returns the file of a descriptor, for a call that cannot be left to Linux.
    pub(super) fn simulated_file(&self, fd: Fd, call: &str) -> Result<Rc<File>> {
        match self.file(fd) {
            Err(Failure::Native) => {
                refuse(format!("{call} with a real file of the test: its events are not simulated"))
            }
            file => file,
        }
    }

    fn watched(&self, fd: c_int, wanted: u32) -> Result<Watched> {
        match self.simulated_file(Fd(fd), "poll or select") {
            Ok(file) if !file.is_path() => Ok(Watched { file: Some(file), wanted, present: 0 }),
            Ok(_) | Err(Failure::Errno(_)) => {
                Ok(Watched { file: None, wanted, present: if fd < 0 { 0 } else { INVALID } })
            }
            Err(refusal) => Err(refusal),
        }
    }

    async fn wait_for_any(&self, all: &mut [Watched], timeout: Option<Duration>) -> Result<()> {
        let series =
            Some(&self.thread.polls).filter(|_| timeout == Some(Duration::ZERO) && !self.process.is_linked());
        let least = series.map_or(POLL_TIME, Series::next_wait);
        let waited = self.wait(timeout.map(|timeout| timeout.max(least)), |cx| {
            for watched in &mut *all {
                if let Some(file) = &watched.file {
                    watched.present = with_aliases(file.events()) & watched.wanted;
                }
            }
            if all.iter().any(|watched| watched.present != 0) {
                return Poll::Ready(Ok(()));
            }
            all.iter()
                .filter_map(|watched| watched.file.as_ref())
                .for_each(|file| file.add_waiter(cx.waker()));
            note_wait_for_events();
            Poll::Pending
        });
        let ready = waited.await.or(errno(libc::EINTR))?;
        series.inspect(|series| series.note_end(ready.is_some()));
        Ok(())
    }

    pub(super) async fn poll(&self, fds: Ptr<pollfd>, count: u32, timeout: Option<Duration>) -> Result {
        ensure(u64::from(count) <= self.process.limits.open_files(), libc::EINVAL)?;
        let mut entries = self.memory.get_array(fds, count as usize)?;
        let watch = |entry: &pollfd| self.watched(entry.fd, u32::from(entry.events as u16) | ERROR | HANG_UP);
        let mut all = entries.iter().map(watch).collect::<Result<Vec<_>>>()?;
        let waited = self.wait_for_any(&mut all, timeout).await;
        entries.iter_mut().zip(&all).for_each(|(entry, watched)| entry.revents = watched.present as i16);
        self.memory.put_array(fds, &entries)?;
        waited.map(|()| all.iter().filter(|watched| watched.present != 0).count() as i64)
    }

    pub(super) async fn ppoll(
        &self,
        fds: Ptr<pollfd>,
        count: u32,
        timeout: Ptr<libc::timespec>,
        mask: Ptr<u64>,
    ) -> Result {
        let timeout = self.memory.duration(timeout)?;
        self.mask_during_call(mask)?;
        self.poll(fds, count, timeout).await
    }

    /// Answers `select`, without the timeout that is left.
    async fn wait_for_sets(
        &self,
        count: c_int,
        addresses: [Ptr<u8>; 3],
        timeout: Option<Duration>,
    ) -> Result {
        const EVENTS: [u32; 3] = [IN | HANG_UP | ERROR, OUT | ERROR, libc::EPOLLPRI as u32];
        ensure(count >= 0, libc::EINVAL)?;
        let count = (count as u64).min(self.process.limits.open_files().max(1024)) as usize;
        let length = count.div_ceil(64) * 8;
        let (mut bits, mut all) = (Vec::new(), Vec::new());
        for (set, address) in addresses.into_iter().enumerate().filter(|(_, address)| !address.is_null()) {
            let bytes = self.memory.bytes(address, length)?;
            for fd in (0..count).filter(|fd| bytes[fd / 8] >> (fd % 8) & 1 != 0) {
                bits.push((set, fd));
                all.push(self.watched(fd as c_int, EVENTS[set])?);
            }
        }
        ensure(all.iter().all(|watched| watched.file.is_some()), libc::EBADF)?;
        self.wait_for_any(&mut all, timeout).await?;
        let mut sets = addresses.map(|_| vec![0_u8; length]);
        let ready = bits.iter().zip(&all).filter(|(_, watched)| watched.present != 0);
        let ready = ready.map(|((set, fd), _)| sets[*set][fd / 8] |= 1 << (fd % 8)).count();
        for (address, set) in addresses.into_iter().zip(sets).filter(|(address, _)| !address.is_null()) {
            self.memory.put_array(address, &set)?;
        }
        Ok(ready as i64)
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) async fn select(&self, count: c_int, sets: [Ptr<u8>; 3], time: Ptr<libc::timeval>) -> Result {
        use super::memory::{duration_of, timeval_of};
        let normalized = |time: libc::timeval| libc::timespec {
            tv_sec: time.tv_sec.saturating_add(time.tv_usec / 1_000_000),
            tv_nsec: time.tv_usec % 1_000_000 * 1000,
        };
        let timeout = self.memory.get_optional(time)?.map(normalized).map(duration_of).transpose()?;
        let end = Clock::Monotonic.now() + timeout.unwrap_or_default();
        let result = self.wait_for_sets(count, sets, timeout).await;
        self.memory.put_optional(time, &timeval_of(end.saturating_sub(Clock::Monotonic.now())))?;
        result
    }

    pub(super) async fn pselect6(
        &self,
        count: c_int,
        sets: [Ptr<u8>; 3],
        time: Ptr<libc::timespec>,
        mask: Ptr<Ptr<u64>>,
    ) -> Result {
        let timeout = self.memory.duration(time)?;
        let end = Clock::Monotonic.now() + timeout.unwrap_or_default();
        self.mask_during_call(self.memory.get_optional(mask)?.unwrap_or(Ptr::NULL))?;
        let result = self.wait_for_sets(count, sets, timeout).await;
        self.memory.put_optional(time, &timespec_of(end.saturating_sub(Clock::Monotonic.now())))?;
        result
    }
}
