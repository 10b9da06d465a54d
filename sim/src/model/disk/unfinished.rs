//! Operations in flight: they are submitted at once and take effect when their latency has passed.
//!
//! An operation that has begun completes even if its caller stops waiting, like one that the kernel has
//! accepted. A crash before it is due interrupts it. Whether it has taken effect, and how much of a write, is
//! then random.

use super::device::{Disk, Handle};
use super::draw::Draw;
use super::errno::Errno;
use super::ext4::Coverage;
use super::memory::Target;
use super::options::OpenOptions;
use super::request::Request;
use super::sync::Scope;
use super::tree::Ino;
use crate::model::link::{Latency, nanos};
use crate::model::random::DiskDetail;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// An operation that changes the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// [`Disk::open`]
    Open(PathBuf, OpenOptions),
    /// [`Disk::write_at`]: a single write, which may be short.
    Write(Handle, Vec<u8>, u64),
    /// [`Disk::write_all_at`]
    WriteAll(Handle, Vec<u8>, u64),
    /// [`Disk::append`]
    Append(Handle, Vec<u8>),
    /// [`Disk::set_len`]
    SetLen(Handle, u64),
    /// [`Disk::sync_file`]
    SyncFile(Handle),
    /// [`Disk::sync_dir`]
    SyncDir(PathBuf),
    /// [`Disk::create_dir`]
    CreateDir(PathBuf),
    /// [`Disk::remove_file`]
    RemoveFile(PathBuf),
    /// [`Disk::remove_dir`]
    RemoveDir(PathBuf),
    /// [`Disk::rename`]
    Rename(PathBuf, PathBuf),
}

/// The result of a [`Change`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Done {
    /// No result.
    Unit,
    /// The handle of an `Open`.
    Opened(Handle),
    /// The bytes that a `Write` wrote.
    Wrote(usize),
    /// The offset at which an `Append` began.
    At(u64),
}

/// Identifies an operation that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket {
    id: u64,
    /// The time of completion, in nanoseconds of virtual time.
    pub due: u64,
}

/// An unfinished operation.
#[derive(Debug)]
struct Operation {
    request: Request,
    /// Whether the operation keeps its file open.
    holds: bool,
    /// What an fsync will make durable.
    scope: Scope,
}

#[derive(Debug, Default)]
pub(super) struct UnfinishedOperations {
    next: u64,
    /// The operations in flight with their completion times and numbers, the next one last. There are few at
    /// a time.
    waiting: Vec<((u64, u64), Operation)>,
    done: Vec<(u64, io::Result<Done>)>,
    /// The operations whose result no caller will take.
    forgotten: BTreeSet<u64>,
}

impl UnfinishedOperations {
    pub(super) fn starting(next: u64) -> UnfinishedOperations {
        UnfinishedOperations { next, ..UnfinishedOperations::default() }
    }

    /// Returns a number that was not used before.
    pub(super) fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Returns the position of an operation in `waiting`, or its insertion point.
    fn position(&self, due: u64, id: u64) -> Result<usize, usize> {
        self.waiting.binary_search_by(|(key, _)| (due, id).cmp(key))
    }

    /// Takes the result of an operation that is completed.
    fn take_result(&mut self, id: u64) -> Option<io::Result<Done>> {
        let at = self.done.iter().position(|(done, _)| *done == id)?;
        Some(self.done.swap_remove(at).1)
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
        self.done.clear();
        self.forgotten.clear();
    }
}

impl Disk {
    /// Begins an operation.
    pub fn begin(&mut self, change: Change, now: u64, draw: &mut dyn Draw) -> Ticket {
        self.submit(Request::Change(change), now, draw)
    }

    /// Begins an operation of any kind.
    pub(crate) fn submit(&mut self, request: Request, now: u64, draw: &mut dyn Draw) -> Ticket {
        let path = |disk: &Disk| request.path(disk);
        let sync = request.syncs();
        let latency = if sync { self.config.sync } else { self.config.write };
        let kind = if sync { DiskDetail::SyncLatency } else { DiskDetail::WriteLatency };
        let due = now.saturating_add(nanos(self.delay(request.handle(), path, kind, &latency, now, draw)));
        let open =
            request.handle().and_then(|handle| self.handles.get_mut(&handle)).filter(|open| !open.closing);
        let ino = open.as_ref().map(|open| open.ino);
        let holds = open.is_some();
        if let Some(open) = open {
            open.busy += 1;
        }
        let scope = match &request {
            Request::Change(Change::SyncFile(_)) => self.begin_sync(ino, &Coverage::Inode),
            Request::SyncData(_) => self.begin_sync(ino, &Coverage::Data(0..u64::MAX)),
            Request::Change(Change::SyncDir(path)) => self.begin_sync_dir(path),
            Request::SyncEverything => self.begin_sync_everything(),
            _ => Scope::Nothing,
        };
        let id = self.unfinished.number();
        let (Ok(at) | Err(at)) = self.unfinished.position(due, id);
        self.unfinished.waiting.insert(at, ((due, id), Operation { request, holds, scope }));
        Ticket { id, due }
    }

    /// Returns the latency of a read, a directory listing or a metadata query that begins now.
    pub fn read_time(
        &mut self,
        path: impl AsRef<std::path::Path>,
        now: u64,
        draw: &mut dyn Draw,
    ) -> Duration {
        let latency = self.config.read;
        let path = |_: &Disk| super::names::normalized(path.as_ref());
        self.delay(None, path, DiskDetail::ReadLatency, &latency, now, draw)
    }

    /// Returns the latency of a read of an open file that begins now.
    pub fn handle_read_time(&mut self, handle: Handle, now: u64, draw: &mut dyn Draw) -> Duration {
        let latency = self.config.read;
        self.delay(Some(handle), |disk| disk.path_of(handle), DiskDetail::ReadLatency, &latency, now, draw)
    }

    fn delay(
        &mut self,
        handle: Option<Handle>,
        path: impl FnOnce(&Disk) -> Rc<str>,
        kind: DiskDetail,
        latency: &Latency,
        now: u64,
        draw: &mut dyn Draw,
    ) -> Duration {
        if self.faults.any() || self.stalled_until > now {
            let path = path(self);
            if self.is_in_memory(handle.map_or(Target::Named(&path), Target::Open)) {
                return draw.latency(kind.name(), latency);
            }
            if let Some(time) = self.faults.stall(&path, draw) {
                self.recorder.fault(super::Fault::Stall(time), &path);
                self.stall(now, time);
            }
        }
        let stalled = Duration::from_nanos(self.stalled_until.saturating_sub(now));
        stalled + draw.latency(kind.name(), latency)
    }

    /// Completes all operations that are due by `now`, in the order of their due times.
    pub fn settle(&mut self, now: u64, draw: &mut dyn Draw) {
        while let Some(((due, id), operation)) = self.unfinished.waiting.pop_if(|((due, _), _)| *due <= now) {
            if self.ext4.is_some() {
                self.catch_up(due);
            }
            let syncs = operation.request.syncs();
            let result = self.carry_out(operation, draw);
            if syncs && result.is_ok() {
                self.flush_drive(id);
            }
            if self.unfinished.forgotten.remove(&id) {
                self.drop_result(result);
            } else {
                self.unfinished.done.push((id, result));
            }
        }
        if self.ext4.is_some() {
            self.catch_up(now);
        }
    }

    /// Completes an operation, and all that are due before it, and returns its result.
    ///
    /// # Errors
    /// Those of the operation; EBADF if the node has crashed since it began.
    pub fn finish(&mut self, ticket: Ticket, draw: &mut dyn Draw) -> io::Result<Done> {
        self.settle(ticket.due, draw);
        self.unfinished.take_result(ticket.id).unwrap_or_else(|| Err(Errno::BadHandle.into()))
    }

    /// Drops the result of an operation. The operation still completes when it is due.
    pub fn forget(&mut self, ticket: Ticket) {
        if let Some(result) = self.unfinished.take_result(ticket.id) {
            self.drop_result(result);
        } else if self.unfinished.position(ticket.due, ticket.id).is_ok() {
            self.unfinished.forgotten.insert(ticket.id);
        }
    }

    fn drop_result(&mut self, result: io::Result<Done>) {
        if let Ok(Done::Opened(handle)) = result {
            self.close(handle);
        }
    }

    fn carry_out(&mut self, operation: Operation, draw: &mut dyn Draw) -> io::Result<Done> {
        let Operation { request, holds, scope } = operation;
        let handle = request.handle().filter(|_| holds);
        // A file that was closed during the operation stays open until the operation ends.
        let closing = handle.and_then(|handle| self.handles.get_mut(&handle)).map(|open| {
            open.busy -= 1;
            std::mem::take(&mut open.closing)
        });
        let result = self.serve(request, scope, draw);
        if let (Some(handle), Some(true)) = (handle, closing) {
            self.close(handle);
        }
        result
    }

    fn serve(&mut self, request: Request, scope: Scope, draw: &mut dyn Draw) -> io::Result<Done> {
        match request {
            Request::Change(change) => return self.apply(change, scope, draw),
            Request::Write(write) => return self.system_write(&write, draw),
            Request::HardLink { from, to } => self.hard_link(&from, &to, draw)?,
            Request::Symlink { target, path } => self.symlink(&target, &path, draw)?,
            Request::MakeNode { path, file_type } => self.make_node(&path, file_type, draw)?,
            Request::Exchange { one, other } => self.exchange(&one, &other, draw)?,
            Request::SyncData(handle) => self.finish_sync_file(handle, scope, draw)?,
            Request::SyncRange { handle, range } => self.sync_range(handle, range, draw)?,
            Request::LinkUnnamed { handle, to } => self.link_unnamed(handle, &to, draw)?,
            Request::Create { request, attributes } => {
                let number = self.tree.next;
                let done = self.serve(*request, scope, draw);
                if let Some(new) = self.attributes_mut(number) {
                    *new = *attributes;
                    self.account(Ino(number));
                }
                return done;
            }
            Request::SyncEverything => self.finish_sync_everything(scope, draw)?,
        }
        Ok(Done::Unit)
    }

    fn apply(&mut self, change: Change, scope: Scope, draw: &mut dyn Draw) -> io::Result<Done> {
        match change {
            Change::Open(path, options) => self.open(path, &options, draw).map(Done::Opened),
            Change::Write(handle, data, offset) => {
                self.write_at(handle, &data, offset, draw).map(Done::Wrote)
            }
            Change::WriteAll(handle, data, offset) => {
                self.write_all_at(handle, &data, offset, draw).map(|()| Done::Unit)
            }
            Change::Append(handle, data) => self.append(handle, &data, draw).map(Done::At),
            Change::SetLen(handle, len) => self.set_len(handle, len, draw).map(|()| Done::Unit),
            Change::SyncFile(handle) => self.finish_sync_file(handle, scope, draw).map(|()| Done::Unit),
            Change::SyncDir(path) => self.finish_sync_dir(&path, scope, draw).map(|()| Done::Unit),
            Change::CreateDir(path) => self.create_dir(path, draw).map(|()| Done::Unit),
            Change::RemoveFile(path) => self.remove_file(path, draw).map(|()| Done::Unit),
            Change::RemoveDir(path) => self.remove_dir(path, draw).map(|()| Done::Unit),
            Change::Rename(from, to) => self.rename(from, to, draw).map(|()| Done::Unit),
        }
    }

    /// Handles a crash: completes what is due, and a random part of the rest. The calm value is that the rest
    /// has not taken effect.
    pub(super) fn interrupt_unfinished(&mut self, now: u64, draw: &mut dyn Draw) {
        self.settle(now, draw);
        for (_, mut operation) in std::mem::take(&mut self.unfinished.waiting).into_iter().rev() {
            let offset = operation.request.offset(self);
            let part = match operation.request.data_mut() {
                Some(data) => {
                    let length = data.len() as u64;
                    let mut part = draw.below(DiskDetail::InterruptedWriteBytes.name(), length + 1);
                    if let Some(offset) = offset.filter(|_| part < length) {
                        part = self.whole_blocks(offset, part);
                    }
                    data.truncate(super::pages::to_usize(part));
                    part
                }
                None => draw.below(DiskDetail::InterruptedOperation.name(), 2),
            };
            if part > 0 {
                // The process has ended, so errors are discarded.
                let _ = self.carry_out(operation, draw);
            } else {
                self.abort_sync(&operation.scope);
            }
        }
        self.unfinished.clear();
    }
}
