//! Pipes and pairs of local sockets, within a process.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::mem::MaybeUninit;
use std::sync::{Arc, Weak};
use std::task::Poll;

use super::file::{ERROR, File, HANG_UP, IN, Kind, OUT, PEER_CLOSED};
use super::shared::Shared;

/// The capacity of a pipe in bytes, as on Linux.
const ROOM: usize = 65_536;

/// The bytes of one direction.
#[derive(Default)]
struct Channel {
    bytes: RefCell<VecDeque<u8>>,
    /// Whether no more bytes will be written.
    ended: Cell<bool>,
}

/// One end. A pipe has one direction, a pair of sockets has two.
pub(super) struct Pipe {
    incoming: Option<Arc<Shared<Channel>>>,
    outgoing: Option<Arc<Shared<Channel>>>,
    other: RefCell<Weak<File>>,
}

/// Creates two connected ends. Without `both_ways`, the first one reads and the second one writes.
pub(super) fn pair(both_ways: bool, nonblocking: bool) -> [Arc<File>; 2] {
    let [there, back] = [(); 2].map(|()| Arc::new(Shared::new(Channel::default())));
    let end = |incoming, outgoing| {
        File::new(Kind::Pipe(Pipe { incoming, outgoing, other: RefCell::default() }), nonblocking)
    };
    let one = end(Some(there.clone()), both_ways.then(|| back.clone()));
    let two = end(both_ways.then_some(back), Some(there));
    for (end, other) in [(&one, &two), (&two, &one)] {
        if let Some(pipe) = end.pipe() {
            *pipe.other.borrow_mut() = Arc::downgrade(other);
        }
    }
    [one, two]
}

impl Pipe {
    pub(super) fn events(&self) -> u32 {
        let readable = self.incoming.as_ref().map_or(0, |channel| match channel.ended.get() {
            true if self.outgoing.is_none() => IN | HANG_UP,
            true => IN | PEER_CLOSED,
            false if channel.bytes.borrow().is_empty() => 0,
            false => IN,
        });
        let Some(channel) = &self.outgoing else { return readable };
        if self.other.borrow().strong_count() == 0 {
            // Writing fails at once.
            return readable | OUT | if self.incoming.is_some() { HANG_UP } else { ERROR };
        }
        readable | if channel.bytes.borrow().len() < ROOM { OUT } else { 0 }
    }

    /// Informs the other end of a change.
    fn notify_other(&self) {
        let other = self.other.borrow().upgrade();
        other.inspect(|file| file.notify());
    }

    pub(super) fn read(&self, buffer: &mut [MaybeUninit<u8>]) -> Poll<io::Result<usize>> {
        let Some(channel) = &self.incoming else { return Poll::Ready(Err(bad_direction())) };
        let count = channel.bytes.borrow().len().min(buffer.len());
        if count == 0 && !buffer.is_empty() && !channel.ended.get() {
            return Poll::Pending;
        }
        for (to, from) in buffer.iter_mut().zip(channel.bytes.borrow_mut().drain(..count)) {
            to.write(from);
        }
        self.notify_other();
        Poll::Ready(Ok(count))
    }

    pub(super) fn write(&self, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Some(channel) = &self.outgoing else { return Poll::Ready(Err(bad_direction())) };
        if self.other.borrow().strong_count() == 0 || channel.ended.get() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let count = (ROOM - channel.bytes.borrow().len()).min(bytes.len());
        if count == 0 && !bytes.is_empty() {
            return Poll::Pending;
        }
        channel.bytes.borrow_mut().extend(&bytes[..count]);
        self.notify_other();
        Poll::Ready(Ok(count))
    }

    /// Ends the outgoing direction.
    pub(super) fn end(&self) {
        if let Some(channel) = &self.outgoing {
            channel.ended.set(true);
        }
        self.notify_other();
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        self.end();
    }
}

fn bad_direction() -> io::Error {
    io::Error::from_raw_os_error(libc::EBADF)
}
