//! A process that only forks, so that every run starts from the same memory, whatever its owner has done in between.
//!
//! ```text
//! owner ── command ──► server ── fork ──► fork: reads the request, runs, writes the reply
//!   ▲                    │                  │ └─► if it may be reused: restores its memory, and takes the next command
//!   └────── ended ───────┘◄───── exit ──────┘
//! ```
#![expect(clippy::disallowed_types, reason = "locked outside of worlds")]

mod channel;
#[cfg(target_env = "gnu")]
mod heap;
mod process;
mod settings;
mod snapshot;

use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::progress::Page;
use super::{Side, end, fork, interpret, watch_until_readable};
use crate::guard::{ForkError, ForkPurpose};
use channel::{AGAIN, END, Event, FORK, FORK_FOR_REUSE, Mailbox, Socket};
pub(crate) use snapshot::IS_IDLE;

/// A copy of this process that answers each request in a fork of itself.
pub struct ForkServer {
    pid: libc::pid_t,
    link: Link,
    status: Mutex<Status>,
}

/// What each side has of the connection.
struct Link {
    socket: Socket,
    request: Mailbox,
    reply: Mailbox,
    page: Page,
}

#[derive(Default)]
struct Status {
    /// The CPU time of the server and of its forks that have ended.
    ended: Duration,
    /// The CPU time of the fork that waits to be reused, if there is one.
    waiting: Option<Duration>,
    is_answering: bool,
}

impl ForkServer {
    /// Copies this process, under the conditions of [`in_fork`](super::in_fork). The copy ends with the calling thread.
    /// `answer` is expected to run a world on a thread with a stack of `stack_size` bytes.
    ///
    /// # Errors
    /// If the process cannot be created.
    pub fn start(
        purpose: ForkPurpose,
        stack_size: usize,
        answer: &dyn Fn(&[u8]) -> Vec<u8>,
    ) -> io::Result<ForkServer> {
        for attempt in 1..=super::ATTEMPTS + 1 {
            let (own, other) = UnixStream::pair()?;
            let mut link = Link {
                socket: Socket(own),
                request: Mailbox::new()?,
                reply: Mailbox::new()?,
                page: Page::new()?,
            };
            let Side::Parent { child: pid, .. } = fork()? else {
                link.socket = Socket(other);
                process::serve(&link, attempt, purpose, stack_size, answer)
            };
            drop(other);
            if link.socket.event().is_ok() {
                return Ok(ForkServer { pid, link, status: Mutex::default() });
            }
            // It has inherited a lock.
            end(pid, true);
        }
        Err(io::Error::other("the fork server ends at its start"))
    }

    /// Returns the answer of a new fork. `limit` and the errors are those of [`in_fork`](super::in_fork).
    pub fn in_new_fork(&self, limit: Duration, request: &[u8]) -> Result<Vec<u8>, ForkError> {
        if self.has_waiting_fork() {
            self.link.socket.send_command(END)?;
            self.receive()?;
        }
        self.ask(FORK, limit, request)
    }

    /// Does the same in the fork that waits, or in a new one that may wait afterwards. Its memory is restored in
    /// between, and what the simulator itself has changed. A run whose world has had access to the host ends the fork.
    pub fn in_reused_fork(&self, limit: Duration, request: &[u8]) -> Result<Vec<u8>, ForkError> {
        self.ask(if self.has_waiting_fork() { AGAIN } else { FORK_FOR_REUSE }, limit, request)
    }

    /// Returns whether a fork has restored its memory and waits for a request.
    pub fn has_waiting_fork(&self) -> bool {
        self.status().waiting.is_some()
    }

    /// Describes the step that was last seen in the request that is being answered, such as the turn of a node's thread.
    pub fn latest_step(&self) -> Option<String> {
        let state = self.link.page.state();
        Some(state.description()).filter(|text| !text.is_empty() && self.status().is_answering)
    }

    /// Returns what has made the latest request end with [`EXIT`](crate::guard::EXIT), if it has.
    pub fn cause_of_exit(&self) -> Option<String> {
        let state = self.link.page.state();
        state.has_exited().then(|| state.description())
    }

    /// Returns the CPU time of all answers so far.
    pub fn cpu_time(&self) -> Duration {
        let status = self.status();
        status.ended + status.waiting.unwrap_or_default()
    }

    /// Ends the server and its fork, also during a request of another thread. Their CPU time then counts for this process.
    pub fn stop(&self) {
        _ = self.link.socket.0.shutdown(Shutdown::Both);
        self.kill_fork();
        end(self.pid, false);
    }

    fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ask(&self, command: u8, limit: Duration, request: &[u8]) -> Result<Vec<u8>, ForkError> {
        let state = self.link.page.state();
        state.reset();
        self.link.request.put(request)?;
        self.link.reply.put(&[])?;
        self.link.socket.send_command(command)?;
        self.status().is_answering = true;
        let waited = watch_until_readable(self.link.socket.0.as_fd(), state, limit);
        self.status().is_answering = false;
        if waited.is_err() {
            self.kill_fork();
        }
        let status = self.receive()?;
        waited?;
        interpret(self.link.reply.get()?, state, status)
    }

    /// Waits until the fork has ended or waits, and returns its exit status.
    fn receive(&self) -> io::Result<i32> {
        match self.link.socket.event().map_err(|_| io::Error::other("the fork server has been killed"))? {
            Event::Waits { cpu_time } => {
                self.status().waiting = Some(cpu_time);
                Ok(0)
            }
            Event::Ended { status, cpu_time } => {
                *self.status() = Status { ended: cpu_time, ..Status::default() };
                Ok(status)
            }
            Event::Failed { errno } => Err(io::Error::from_raw_os_error(errno)),
        }
    }

    fn kill_fork(&self) {
        if let Some(pid) = self.link.page.state().fork() {
            // SAFETY: takes only numbers. The server clears the pid when the fork has ended.
            unsafe { libc::kill(pid, libc::SIGKILL) };
        }
    }
}
