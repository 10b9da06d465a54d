//! Pipes, with and without a name.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Poll;

use super::abi::{Flags, Ptr};
use super::caller::Caller;
use super::failure::{Result, ensure, errno};
use super::file::{ANY, ERROR, File, HANG_UP, IN, Kind, OUT};
use super::fs::AnonymousInode;

/// A pipe holds whole pages. A write of at most one page is never split.
const PAGE: usize = 4096;
const DEFAULT_PAGES: usize = 16;
const MAX_PAGES: usize = 256;

/// What the ends of a pipe share.
pub(super) struct Channel {
    /// The file of a FIFO, opened with `O_PATH`.
    pub(super) fifo: Option<Rc<File>>,
    pub(super) inode: AnonymousInode,
    /// Whether `fstat` shows a terminal.
    pub(super) flushes_lines: Cell<bool>,
    /// The number by which the test knows it, once it has heard of it.
    pub(super) number: Cell<Option<u64>>,
    pages: RefCell<VecDeque<Page>>,
    capacity: Cell<usize>,
    readers: Cell<usize>,
    writers: Cell<usize>,
    /// How often an end was opened for reading, and for writing.
    opens: Cell<[u64; 2]>,
    ends: RefCell<Vec<Weak<File>>>,
}

struct Page {
    bytes: Vec<u8>,
    /// The number of bytes that were read.
    start: usize,
    /// Whether it was written with `O_DIRECT`: one read takes it, and drops what does not fit.
    is_packet: bool,
}

/// One end of a pipe.
pub(crate) struct Pipe {
    pub(super) channel: Rc<Channel>,
    reads: bool,
    writes: bool,
    /// The number of writers that had all gone when this end was opened. Only a later one hangs up.
    past_writers: u64,
}

impl Channel {
    pub(super) fn new(fifo: Option<Rc<File>>) -> Rc<Channel> {
        Rc::new(Channel {
            fifo,
            inode: AnonymousInode::default(),
            flushes_lines: Cell::default(),
            number: Cell::default(),
            pages: RefCell::default(),
            capacity: Cell::new(DEFAULT_PAGES),
            readers: Cell::default(),
            writers: Cell::default(),
            opens: Cell::default(),
            ends: RefCell::default(),
        })
    }

    pub(super) fn open(self: &Rc<Channel>, flags: c_int) -> Rc<File> {
        let (reads, writes) = (flags & 3 != libc::O_WRONLY, flags & 3 != libc::O_RDONLY);
        self.readers.set(self.readers.get() + usize::from(reads));
        self.writers.set(self.writers.get() + usize::from(writes));
        self.opens.update(|[read, write]| [read + u64::from(reads), write + u64::from(writes)]);
        // The first reader and the first writer are an edge for those who read.
        let is_first = (reads && self.readers.get() == 1) || (writes && self.writers.get() == 1);
        self.notify(if is_first { IN } else { 0 });
        let past_writers = if self.writers.get() == 0 { self.opens.get()[1] } else { 0 };
        let file = File::new(Kind::Pipe(Pipe { channel: self.clone(), reads, writes, past_writers }), flags);
        self.ends.borrow_mut().retain(|end| end.strong_count() > 0);
        self.ends.borrow_mut().push(Rc::downgrade(&file));
        file
    }

    pub(super) fn has_reader(&self) -> bool {
        self.readers.get() > 0
    }

    /// Reports input to the ends that read, and room to those that write. The threads of all ends are woken.
    fn notify(&self, events: u32) {
        for end in self.ends.borrow().iter().filter_map(Weak::upgrade) {
            let is_concerned = (events & IN != 0 && end.can_read()) || (events & OUT != 0 && end.can_write());
            end.notify(if is_concerned { events } else { 0 });
            if is_concerned {
                end.signal_owner();
            }
        }
    }

    /// Appends as many bytes as fit, and returns their number.
    fn push(&self, bytes: &[u8], is_start: bool, is_packet: bool) -> usize {
        let mut pages = self.pages.borrow_mut();
        let mut rest = bytes;
        // What exceeds whole pages joins the last page, if it fits there.
        let odd = bytes.len() % PAGE;
        if let Some(last) =
            pages.back_mut().filter(|last| is_start && !last.is_packet && last.bytes.len() + odd <= PAGE)
        {
            last.bytes.extend(&rest[..odd]);
            rest = &rest[odd..];
        }
        while !rest.is_empty() && pages.len() < self.capacity.get() {
            let (now, later) = rest.split_at(rest.len().min(PAGE));
            pages.push_back(Page { bytes: now.to_vec(), start: 0, is_packet });
            rest = later;
        }
        bytes.len() - rest.len()
    }
}

impl Pipe {
    pub(super) fn events(&self) -> u32 {
        let channel = &self.channel;
        let pages = channel.pages.borrow().len();
        let all = [
            (self.reads && pages > 0, IN),
            (self.reads && channel.writers.get() == 0 && channel.opens.get()[1] > self.past_writers, HANG_UP),
            (self.writes && pages < channel.capacity.get(), OUT),
            (self.writes && channel.readers.get() == 0, ERROR),
        ];
        all.iter().filter(|(is_set, _)| *is_set).fold(0, |events, (_, event)| events | event)
    }

    /// Returns how many bytes can be written without waiting.
    pub(super) fn room(&self) -> usize {
        self.channel.capacity.get().saturating_sub(self.channel.pages.borrow().len()) * PAGE
    }

    pub(super) fn peek(&self, limit: usize) -> Vec<u8> {
        self.channel
            .pages
            .borrow()
            .iter()
            .flat_map(|page| &page.bytes[page.start..])
            .take(limit)
            .copied()
            .collect()
    }

    /// Undoes the read of bytes that did not reach their target.
    pub(super) fn put_back(&self, bytes: &[u8]) {
        for part in bytes.rchunks(PAGE) {
            self.channel.pages.borrow_mut().push_front(Page {
                bytes: part.to_vec(),
                start: 0,
                is_packet: false,
            });
            self.channel.notify(IN);
        }
    }

    pub(super) fn unread(&self) -> usize {
        self.channel.pages.borrow().iter().map(|page| page.bytes.len() - page.start).sum()
    }

    pub(super) fn capacity(&self) -> i64 {
        (self.channel.capacity.get() * PAGE) as i64
    }

    pub(super) fn set_capacity(&self, bytes: u32) -> Result {
        let pages = (bytes as usize).div_ceil(PAGE).next_power_of_two();
        ensure(pages <= MAX_PAGES, libc::EPERM)?;
        ensure(pages >= self.channel.pages.borrow().len(), libc::EBUSY)?;
        self.channel.capacity.set(pages);
        self.channel.notify(OUT);
        Ok(self.capacity())
    }

    pub(super) fn read(&self, limit: usize) -> Poll<Result<Vec<u8>>> {
        let mut bytes = Vec::new();
        let mut pages = self.channel.pages.borrow_mut();
        let was_full = pages.len() >= self.channel.capacity.get();
        if pages.is_empty() && limit > 0 && self.channel.writers.get() > 0 {
            return Poll::Pending;
        }
        while let Some(page) = pages.front_mut().filter(|_| bytes.len() < limit) {
            let count = (page.bytes.len() - page.start).min(limit - bytes.len());
            bytes.extend(&page.bytes[page.start..][..count]);
            page.start += count;
            if page.is_packet {
                pages.pop_front();
                break;
            }
            if page.start == page.bytes.len() {
                pages.pop_front();
            }
        }
        let has_new_room = was_full && pages.len() < self.channel.capacity.get();
        drop(pages);
        if has_new_room {
            self.channel.notify(OUT);
        }
        Poll::Ready(Ok(bytes))
    }

    /// Writes as many bytes as fit, without a caller. Returns their number.
    pub(super) fn push(&self, bytes: &[u8]) -> usize {
        let count = self.channel.push(bytes, true, false);
        if count > 0 {
            self.channel.notify(IN);
        }
        count
    }

    pub(super) async fn write(&self, caller: &Caller<'_>, file: &File, bytes: &[u8]) -> Result<usize> {
        let mut written = 0;
        let result = caller.block_on(file, false, None, || {
            if self.channel.readers.get() == 0 && !bytes.is_empty() {
                caller.raise(libc::SIGPIPE);
                return Poll::Ready(errno(libc::EPIPE));
            }
            let count =
                self.channel.push(&bytes[written..], written == 0, file.flags.get() & libc::O_DIRECT != 0);
            written += count;
            if count > 0 {
                self.channel.notify(IN);
            }
            if written == bytes.len() { Poll::Ready(Ok(())) } else { Poll::Pending }
        });
        let result = result.await;
        if written == 0 && result == errno(libc::EAGAIN) {
            // Even a write that finds no room is an edge for the readers.
            self.channel.notify(IN);
        }
        if written > 0 { Ok(written) } else { result.map(|()| 0) }
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        let Channel { readers, writers, .. } = &*self.channel;
        readers.set(readers.get() - usize::from(self.reads));
        writers.set(writers.get() - usize::from(self.writes));
        if readers.get() == 0 || writers.get() == 0 {
            self.channel.notify(ANY);
        }
    }
}

impl Caller<'_> {
    pub(super) fn pipe2(&self, out: Ptr<[c_int; 2]>, flags: Flags) -> Result {
        flags.allow(libc::O_NONBLOCK | libc::O_CLOEXEC | libc::O_DIRECT)?;
        let channel = Channel::new(None);
        let ends = [libc::O_RDONLY, libc::O_WRONLY | flags.0 & libc::O_DIRECT]
            .map(|access| channel.open(access | flags.0 & libc::O_NONBLOCK));
        self.open_pair(ends, flags.has(libc::O_CLOEXEC), out)
    }

    /// Opens a pipe that has a name, and waits for its other end.
    pub(super) async fn open_fifo(&self, channel: &Rc<Channel>, flags: c_int) -> Result<Rc<File>> {
        let (writes, is_nonblocking) = (flags & 3 == libc::O_WRONLY, flags & libc::O_NONBLOCK != 0);
        let (others, side) = if writes { (&channel.readers, 0) } else { (&channel.writers, 1) };
        ensure(!(writes && is_nonblocking && others.get() == 0), libc::ENXIO)?;
        let file = channel.open(flags);
        let opens = channel.opens.get()[side];
        if !is_nonblocking && others.get() == 0 {
            let has_partner =
                || if channel.opens.get()[side] > opens { Poll::Ready(Ok(())) } else { Poll::Pending };
            self.block_on(&file, false, None, has_partner).await?;
        }
        Ok(file)
    }
}
