//! Calls of libc, with results that can be compared.

use std::ffi::{CString, c_int};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::{fmt, io};

/// Calls a function of libc that returns a negative number and sets `errno` when it fails.
macro_rules! call {
    ($function:ident($($argument:expr),*)) => {
        // SAFETY: each pointer is to a live value, and is passed with its length.
        crate::calls::answer(unsafe { libc::$function($($argument),*) })
    };
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Errno(pub(crate) c_int);

impl fmt::Debug for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", io::Error::from_raw_os_error(self.0))
    }
}

pub(crate) type Answer<T = usize> = Result<T, Errno>;

pub(crate) fn answer(result: impl TryInto<usize>) -> Answer {
    let errno = Errno(io::Error::last_os_error().raw_os_error().unwrap_or(0));
    result.try_into().map_err(|_| errno)
}

/// Converts a result of std.
pub(crate) fn of<T>(result: io::Result<T>) -> Answer<T> {
    result.map_err(|error| Errno(error.raw_os_error().unwrap_or(0)))
}

pub(crate) fn c(text: &str) -> CString {
    CString::new(text).expect("no zero byte")
}

/// A struct of C.
pub(crate) trait Plain: Sized {
    fn zeroed() -> Self {
        // SAFETY: zero is valid for all fields of the types below.
        unsafe { std::mem::zeroed() }
    }
}

impl Plain for libc::fd_set {}
impl Plain for libc::flock {}
impl Plain for libc::itimerspec {}
impl Plain for libc::itimerval {}
impl Plain for libc::msghdr {}
impl Plain for libc::sigaction {}
impl Plain for libc::sigevent {}
impl Plain for libc::siginfo_t {}
impl Plain for libc::sigset_t {}
impl Plain for libc::stat {}
impl Plain for libc::statvfs {}
impl Plain for libc::timespec {}
impl Plain for libc::utsname {}

pub(crate) fn milliseconds(count: i64) -> libc::timespec {
    libc::timespec { tv_sec: count / 1000, tv_nsec: count % 1000 * 1_000_000 }
}

/// A descriptor of any kind.
pub(crate) struct Fd(pub(crate) OwnedFd);

/// Leaves out the number, which differs.
impl fmt::Debug for Fd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("open")
    }
}

impl Fd {
    pub(crate) fn own(number: usize) -> Fd {
        // SAFETY: a call has just returned the descriptor.
        Fd(unsafe { OwnedFd::from_raw_fd(number as c_int) })
    }

    pub(crate) fn open(path: &str, flags: c_int) -> Answer<Fd> {
        call!(open(c(path).as_ptr(), flags, 0o644)).map(Fd::own)
    }

    /// Creates a file with a content, and opens it for reading and writing at its start.
    pub(crate) fn file(path: &str, content: &str) -> Fd {
        std::fs::write(path, content).expect("can write");
        Fd::open(path, libc::O_RDWR).expect("can open")
    }

    /// Returns the end for reading, and that for writing.
    pub(crate) fn pipe(flags: c_int) -> [Fd; 2] {
        let mut numbers = [0; 2];
        call!(pipe2(numbers.as_mut_ptr(), flags)).expect("a pipe");
        numbers.map(|number| Fd::own(number as usize))
    }

    pub(crate) fn counter(count: u32, flags: c_int) -> Fd {
        Fd::own(call!(eventfd(count, flags)).expect("a counter"))
    }

    pub(crate) fn number(&self) -> c_int {
        self.0.as_raw_fd()
    }

    pub(crate) fn duplicate(&self) -> Fd {
        Fd::own(call!(dup(self.number())).expect("a descriptor"))
    }

    pub(crate) fn control(&self, command: c_int, value: c_int) -> Answer {
        call!(fcntl(self.number(), command, value))
    }

    pub(crate) fn bytes(&self, limit: usize) -> Answer<Vec<u8>> {
        let mut bytes = vec![0_u8; limit];
        call!(read(self.number(), bytes.as_mut_ptr().cast(), limit)).map(|count| bytes[..count].to_vec())
    }

    pub(crate) fn read(&self, limit: usize) -> Answer<String> {
        self.bytes(limit).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Reads the number of a counter or a timer.
    pub(crate) fn count(&self) -> Answer<u64> {
        self.bytes(8).map(|bytes| u64::from_ne_bytes(bytes.try_into().expect("eight bytes")))
    }

    pub(crate) fn write(&self, bytes: impl AsRef<[u8]>) -> Answer {
        let bytes = bytes.as_ref();
        call!(write(self.number(), bytes.as_ptr().cast(), bytes.len()))
    }

    pub(crate) fn read_at(&self, limit: usize, offset: i64) -> Answer<String> {
        let mut bytes = vec![0_u8; limit];
        let count = call!(pread(self.number(), bytes.as_mut_ptr().cast(), limit, offset))?;
        Ok(String::from_utf8_lossy(&bytes[..count]).into_owned())
    }

    pub(crate) fn write_at(&self, text: &str, offset: i64) -> Answer {
        call!(pwrite(self.number(), text.as_ptr().cast(), text.len(), offset))
    }

    pub(crate) fn seek(&self, offset: i64, whence: c_int) -> Answer {
        call!(lseek(self.number(), offset, whence))
    }

    pub(crate) fn status(&self) -> libc::stat {
        let mut status = libc::stat::zeroed();
        call!(fstat(self.number(), &raw mut status)).map(|_| status).expect("an open file")
    }

    pub(crate) fn unread(&self) -> Answer<c_int> {
        let mut count = 0;
        call!(ioctl(self.number(), libc::FIONREAD, &raw mut count)).map(|_| count)
    }

    pub(crate) fn poll(&self, events: i16, milliseconds: c_int) -> u32 {
        let mut entry = libc::pollfd { fd: self.number(), events, revents: 0 };
        call!(poll(&raw mut entry, 1, milliseconds)).expect("can poll");
        u32::from(entry.revents as u16)
    }

    pub(crate) fn events(&self) -> String {
        event_names(self.poll(libc::POLLIN | libc::POLLOUT | libc::POLLRDHUP, 0))
    }

    /// Returns whether there is something to read within 30 ms.
    pub(crate) fn gets_input(&self) -> bool {
        self.poll(libc::POLLIN, 30) != 0
    }
}

fn event_names(events: u32) -> String {
    let names = [(1, "IN"), (4, "OUT"), (8, "ERR"), (0x10, "HUP"), (0x20, "NVAL"), (0x2000, "RDHUP")];
    names.iter().filter(|(bit, _)| events & bit != 0).map(|(_, name)| *name).collect::<Vec<_>>().join(" ")
}

/// An `epoll` instance.
pub(crate) struct Poller(pub(crate) Fd);

impl Poller {
    pub(crate) fn new() -> Poller {
        Poller(Fd::own(call!(epoll_create1(0)).expect("an instance")))
    }

    pub(crate) fn watching(file: &Fd, events: c_int) -> Poller {
        let poller = Poller::new();
        poller.control(libc::EPOLL_CTL_ADD, file, events, 0).map(|_| poller).expect("can watch")
    }

    pub(crate) fn control(&self, operation: c_int, file: &Fd, events: c_int, tag: usize) -> Answer {
        let mut event = libc::epoll_event { events: events as u32, u64: tag as u64 };
        call!(epoll_ctl(self.0.number(), operation, file.number(), &raw mut event))
    }

    /// Returns at most `room` events, ordered by their tags.
    pub(crate) fn take_some(&self, room: usize, milliseconds: c_int) -> Answer<Vec<String>> {
        let mut events = vec![libc::epoll_event { events: 0, u64: 0 }; room];
        let count = call!(epoll_wait(self.0.number(), events.as_mut_ptr(), room as c_int, milliseconds))?;
        events[..count].sort_by_key(|event| (event.u64, event.events));
        Ok(events[..count].iter().map(|it| format!("{}: {}", { it.u64 }, event_names(it.events))).collect())
    }

    pub(crate) fn take(&self, milliseconds: c_int) -> Vec<String> {
        self.take_some(64, milliseconds).expect("can wait")
    }

    pub(crate) fn next(&self) -> Vec<String> {
        self.take(20_000)
    }
}
