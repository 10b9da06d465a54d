//! The connection between the owner of a fork server on one side, and the server and its fork on the other.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Asks the server for a fork that answers one request.
pub(super) const FORK: u8 = 1;
/// Asks the server for a fork that may answer further requests.
pub(super) const FORK_FOR_REUSE: u8 = 2;
/// Asks the waiting fork to answer a request. If it has been killed, the server ignores this.
pub(super) const AGAIN: u8 = 3;
/// Asks the waiting fork to end.
pub(super) const END: u8 = 4;

/// The answer to a command.
pub(super) enum Event {
    /// The sender waits for a command. A fork gives its CPU time.
    Waits {
        cpu_time: Duration,
    },
    /// The fork has ended. The CPU time is that of the server and all its forks.
    Ended {
        status: i32,
        cpu_time: Duration,
    },
    Failed {
        errno: i32,
    },
}

/// One end of the socket for commands and events. It does not allocate.
pub(super) struct Socket(pub(super) UnixStream);

impl Socket {
    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        // SAFETY: a valid slice. It is short, and the previous one has been read, so it is sent whole.
        match unsafe {
            libc::send(self.0.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), libc::MSG_NOSIGNAL)
        } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    }

    pub(super) fn send_command(&self, command: u8) -> io::Result<()> {
        self.send(&[command])
    }

    pub(super) fn command(&self) -> io::Result<u8> {
        let mut command = [0];
        (&self.0).read_exact(&mut command).map(|()| command[0])
    }

    pub(super) fn send_event(&self, event: Event) -> io::Result<()> {
        let words: [i64; 3] = match event {
            Event::Waits { cpu_time } => [0, 0, cpu_time.as_micros() as i64],
            Event::Ended { status, cpu_time } => [1, status.into(), cpu_time.as_micros() as i64],
            Event::Failed { errno } => [2, errno.into(), 0],
        };
        self.send(words.map(i64::to_ne_bytes).as_flattened())
    }

    pub(super) fn event(&self) -> io::Result<Event> {
        let mut words = [[0; 8]; 3];
        (&self.0).read_exact(words.as_flattened_mut())?;
        let [kind, number, micros] = words.map(i64::from_ne_bytes);
        let cpu_time = Duration::from_micros(micros as u64);
        Ok(match kind {
            0 => Event::Waits { cpu_time },
            1 => Event::Ended { status: number as i32, cpu_time },
            _ => Event::Failed { errno: number as i32 },
        })
    }
}

/// A file in memory that holds one message, after its length. Unlike a pipe, it keeps no remains of a fork that is killed.
pub(super) struct Mailbox(File);

const HEADER: usize = size_of::<usize>();

impl Mailbox {
    pub(super) fn new() -> io::Result<Mailbox> {
        // SAFETY: a valid name.
        match unsafe { libc::memfd_create(c"mailbox".as_ptr(), libc::MFD_CLOEXEC) } {
            -1 => Err(io::Error::last_os_error()),
            // SAFETY: just opened, and owned by nothing else.
            number => Ok(Mailbox(unsafe { File::from_raw_fd(number) })),
        }
    }

    pub(super) fn put(&self, message: &[u8]) -> io::Result<()> {
        self.0.write_all_at(message, HEADER as u64)?;
        self.0.write_all_at(&message.len().to_ne_bytes(), 0)
    }

    pub(super) fn get(&self) -> io::Result<Vec<u8>> {
        let mut header = [0; HEADER];
        self.0.read_exact_at(&mut header, 0)?;
        let length = usize::from_ne_bytes(header);
        // Requests that differ a little in length must leave a fork with the same addresses.
        let mut message = Vec::with_capacity(length.next_multiple_of(16 << 10));
        message.resize(length, 0);
        self.0.read_exact_at(&mut message, HEADER as u64).map(|()| message)
    }
}
