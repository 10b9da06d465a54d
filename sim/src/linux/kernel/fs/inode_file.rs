//! An open file or directory of the overlay.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::Rc;

use super::disks::{self, DiskFile, with_disk_of};
use super::listing::Listing;
use super::lower::Content;
use super::overlay::{change_attributes, touch};
use super::place::{Entry, Place, is_within};
use super::status::Status;
use super::{FileId, Files, Synced};
use crate::linux::kernel::abi::Flags;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{File, Kind};
use crate::linux::timing::POLL_TIME;
use crate::model::disk::{Done, Handle, OpenOptions, Request, SystemWrite};
use crate::time;

/// The alignment that `O_DIRECT` demands, and the unit of `st_blocks`.
pub(in crate::linux::kernel) const SECTOR: u64 = 512;

pub(crate) struct InodeFile {
    pub(super) files: Rc<Files>,
    pub(super) id: FileId,
    serial: u64,
    pub(super) backing: RefCell<Backing>,
    /// The path by which it was opened. It follows renames.
    path: RefCell<String>,
    is_unlinked: Cell<bool>,
    pub(in crate::linux::kernel) is_directory: bool,
    /// The event of inotify for closing it; none with `O_PATH`.
    closing: u32,
    pub(in crate::linux::kernel) position: Cell<u64>,
    /// Whether a thread is using the position. Others wait for it, as on Linux.
    is_moving: Cell<bool>,
    pub(super) listing: Listing,
}

#[derive(Clone)]
pub(super) enum Backing {
    Disk(Rc<DiskFile>),
    Lower(Rc<LowerFile>),
}

pub(super) struct LowerFile {
    pub(super) origin: Rc<str>,
    pub(super) status: Status,
    pub(super) content: Content,
}

/// Releases the position of a file when dropped.
struct Moving<'a>(&'a Cell<bool>);

impl Drop for Moving<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}

/// Returns the options for opening a file on the disk. The kernel checks the access mode itself.
pub(super) fn disk_options(is_regular: bool) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(is_regular);
    options
}

impl Backing {
    pub(super) fn of_handle(files: &Files, handle: Handle) -> Result<Backing> {
        let file = DiskFile::new(handle)?;
        files.copy_content(file.number)?;
        Ok(Backing::Disk(file.into()))
    }

    /// Opens an inode of the disk at once.
    pub(super) fn of_inode(files: &Files, number: u64) -> Result<Backing> {
        let handle = with_disk_of(number, |disk| disk.open_inode(number, &disk_options(true)))?;
        handle.map_or(errno(libc::ENOENT), |handle| Backing::of_handle(files, handle))
    }

    fn status(&self) -> Result<Status> {
        match self {
            Backing::Lower(file) => Ok(file.status),
            Backing::Disk(file) => with_disk_of(file.number, |disk| disk.inode(file.number))?
                .map_or(errno(libc::EBADF), |it| Ok(Status::of_inode(&it))),
        }
    }
}

impl InodeFile {
    pub(super) fn open(files: &Rc<Files>, path: &str, backing: Backing, flags: c_int) -> Result<Rc<File>> {
        let status = backing.status()?;
        let (id, serial) = (status.id(), files.next_serial());
        let path = if status.links == 0 { path.trim_end_matches(" (deleted)") } else { path };
        let opened = InodeFile {
            files: files.clone(),
            id,
            serial,
            backing: backing.into(),
            path: path.to_owned().into(),
            is_unlinked: (status.links == 0).into(),
            is_directory: status.is_directory(),
            closing: match flags & (libc::O_ACCMODE | libc::O_PATH) {
                libc::O_PATH => 0,
                libc::O_RDONLY => libc::IN_CLOSE_NOWRITE,
                _ => libc::IN_CLOSE_WRITE,
            },
            position: Cell::default(),
            is_moving: Cell::default(),
            listing: Listing::default(),
        };
        opened.notify(if opened.closing == 0 { 0 } else { libc::IN_OPEN });
        let file = File::new(Kind::Inode(Box::new(opened)), flags);
        files.open.borrow_mut().insert((id, serial), Rc::downgrade(&file));
        Ok(file)
    }

    /// Continues with the copy that the disk now has of a file of the lower layer.
    pub(super) fn move_to_disk(&self, number: u64) -> Result<()> {
        Backing::of_inode(&self.files, number).map(|backing| _ = self.backing.replace(backing))
    }

    /// Returns its file on the disk. One that is open for writing always has one.
    pub(super) fn on_disk(&self) -> Result<Rc<DiskFile>> {
        match &*self.backing.borrow() {
            Backing::Disk(file) => file.check_node(self.id.node).map(|()| file.clone()),
            Backing::Lower(_) => errno(libc::EBADF),
        }
    }

    /// Only code of the file's node reaches it.
    pub(super) fn status(&self) -> Result<Status> {
        let backing = self.backing.borrow();
        if let Backing::Disk(file) = &*backing {
            file.check_node(self.id.node)?;
        }
        backing.status()
    }

    pub(in crate::linux::kernel) fn size(&self) -> Result<u64> {
        self.status().map(|status| status.size)
    }

    pub(in crate::linux::kernel) fn is_same_file(&self, other: &InodeFile) -> bool {
        self.id == other.id
    }

    pub(super) fn place(&self) -> Result<Place> {
        let entry = match &*self.backing.borrow() {
            Backing::Disk(file) => Entry::Disk(file.number),
            Backing::Lower(file) => Entry::Lower(file.origin.clone()),
        };
        let path = self.path.borrow().clone() + if self.is_unlinked.get() { " (deleted)" } else { "" };
        Ok(Place { path, entry, status: self.status()? })
    }

    /// Notes that a name of this file was removed.
    pub(super) fn unlinked(&self, path: &str) {
        self.is_unlinked.update(|was| was || *self.path.borrow() == path);
    }

    /// Notes a rename. Returns whether it has moved this file.
    pub(super) fn renamed(&self, from: &str, to: &str) -> bool {
        let is_moved = !self.is_unlinked.get() && is_within(&self.path.borrow(), from);
        if is_moved {
            self.path.borrow_mut().replace_range(..from.len(), to);
        }
        is_moved
    }

    pub(super) fn notify(&self, event: u32) {
        self.files.notify_path(
            &self.path.borrow(),
            self.id,
            event,
            self.is_directory,
            self.is_unlinked.get(),
        );
    }

    async fn hold_position(&self) -> Moving<'_> {
        while self.is_moving.replace(true) {
            time::sleep(POLL_TIME).await;
        }
        Moving(&self.is_moving)
    }

    /// Reads at an offset, or at the position.
    pub(in crate::linux::kernel) async fn read(
        &self,
        flags: Flags,
        offset: Option<u64>,
        limit: usize,
    ) -> Result<Vec<u8>> {
        let _moving = if offset.is_none() { Some(self.hold_position().await) } else { None };
        let start = offset.unwrap_or(self.position.get());
        ensure(!self.is_directory, libc::EISDIR)?;
        let count = self.size()?.saturating_sub(start).min(limit as u64);
        if count > 0 {
            check_alignment(flags, start, limit)?;
        }
        let backing = self.backing.borrow().clone();
        let bytes = match backing {
            Backing::Lower(file) => file.content.read_at(start, count as usize)?,
            Backing::Disk(on_disk) => {
                let mut bytes = vec![0; count as usize];
                self.files.mappings.collect(self.id, start..start + count);
                if flags.has(libc::O_DIRECT) {
                    self.evict(start..start + count)?;
                }
                let count = on_disk.read_at(&mut bytes, start).await?;
                bytes.truncate(count);
                bytes
            }
        };
        if offset.is_none() {
            self.position.set(start + bytes.len() as u64);
        }
        self.notify(if bytes.is_empty() { 0 } else { libc::IN_ACCESS });
        Ok(bytes)
    }

    /// Returns where a write would begin now.
    fn start_of_write(&self, flags: Flags, offset: Option<u64>) -> Result<u64> {
        if flags.has(libc::O_APPEND) { self.size() } else { Ok(offset.unwrap_or(self.position.get())) }
    }

    /// Writes what [`Caller::admit_write`] has admitted, at an offset or at the position, as the flags of `open` say.
    pub(in crate::linux::kernel) async fn write(
        &self,
        flags: Flags,
        offset: Option<u64>,
        bytes: &[u8],
    ) -> Result<usize> {
        if bytes.is_empty() {
            return Ok(0);
        }
        let _moving = if offset.is_none() { Some(self.hold_position().await) } else { None };
        let on_disk = self.on_disk()?;
        let mut start = self.start_of_write(flags, offset)?;
        let mut count = bytes.len();
        check_alignment(flags, start, count)?;
        let write = SystemWrite {
            handle: on_disk.handle,
            data: bytes.to_vec(),
            offset: (!flags.has(libc::O_APPEND)).then_some(start),
            is_direct: flags.has(libc::O_DIRECT),
        };
        let written = disks::request(Request::Write(write)).await;
        if written.is_err() && flags.has(libc::O_DIRECT) {
            // It may have overwritten some blocks.
            self.files.mappings.collect(self.id, start..start + count as u64);
            self.files.mappings.refresh(self.id, start..start + count as u64);
        }
        match written? {
            Done::At(at) => start = at,
            Done::Wrote(part) => count = part,
            Done::Unit | Done::Opened(_) => {}
        }
        let end = start + count as u64;
        self.files.mappings.refresh(self.id, start..end);
        touch(on_disk.number)?;
        if flags.has(libc::O_DSYNC) {
            self.sync(Synced::Range(start..end)).await?;
        }
        if offset.is_none() {
            self.position.set(end);
        }
        self.notify(libc::IN_MODIFY);
        Ok(count)
    }
}

impl Drop for InodeFile {
    fn drop(&mut self) {
        self.files.open.borrow_mut().remove(&(self.id, self.serial));
        self.notify(self.closing);
        if self.files.watches.has(self.id) && self.status().is_ok_and(|status| status.links == 0) {
            self.files.notify_deleted(self.id);
        }
    }
}

fn check_alignment(flags: Flags, offset: u64, length: usize) -> Result<()> {
    ensure(!flags.has(libc::O_DIRECT) || (offset | length as u64).is_multiple_of(SECTOR), libc::EINVAL)
}

impl Caller<'_> {
    /// Returns how many of `count` bytes the caller's limit and the file's seals allow it to write.
    pub(in crate::linux::kernel) fn admit_write(
        &self,
        file: &InodeFile,
        flags: Flags,
        offset: Option<u64>,
        count: usize,
    ) -> Result<usize> {
        if count == 0 {
            return Ok(0);
        }
        let (status, start) = (file.status()?, file.start_of_write(flags, offset)?);
        let count = self.room_below_limit(start)?.min(count as u64);
        let growth = if start + count > status.size { libc::F_SEAL_GROW } else { 0 };
        status.check_seals(libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE | growth)?;
        if status.without_set_id() != status.permissions() && !self.process.is_capable(Capability::Fsetid) {
            change_attributes(file.on_disk()?.number, |it| it.mode = Some(status.without_set_id()))?;
        }
        Ok(count as usize)
    }

    /// Returns how many bytes the limit for the size of files allows from an offset on.
    pub(super) fn room_below_limit(&self, offset: u64) -> Result<u64> {
        let room = self.process.limits.file_size().saturating_sub(offset);
        if room == 0 {
            self.raise(libc::SIGXFSZ);
        }
        ensure(room > 0, libc::EFBIG).map(|()| room)
    }
}
