//! The calls that make data durable, and those that only seem to.

use std::ffi::c_int;
use std::io;
use std::ops::Range;
use std::path::Path;

use super::InodeFile;
use super::disks::{self, with_disk_of};
use super::inode_file::Backing;
use crate::linux::kernel::abi::Fd;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{File, Kind};
use crate::model::disk::{Calm, Change, Disk, FileSystem, Handle, Request, Volume};

/// The part of a file that a call makes durable.
pub(in crate::linux::kernel) enum Synced {
    Everything,
    Data,
    Range(Range<u64>),
}

impl InodeFile {
    /// Evicts the clean pages in `range` from the simulated page cache. This matters after a failed
    /// sync, when such pages differ from the data on disk.
    pub(super) fn evict(&self, range: Range<u64>) -> Result<()> {
        let Ok(file) = self.on_disk() else { return Ok(()) };
        if self.files.mappings.has(self.id) {
            return Ok(());
        }
        with_disk_of(file.number, |disk| disk.evict(file.number, range))
    }

    /// Makes a part of the file durable.
    ///
    /// In the POSIX disk model, when an executable syncs a directory, or a new file for the first
    /// time, its ancestor directories become durable too. POSIX does not promise this, but servers
    /// such as etcd rely on it. In the ext4 model, journal ordering has the same effect.
    pub(in crate::linux::kernel) async fn sync(&self, part: Synced) -> Result {
        let attributes = self.status()?.attributes;
        let Backing::Disk(on_disk) = self.backing.borrow().clone() else { return Ok(0) };
        let bytes = if let Synced::Range(range) = &part { range.clone() } else { 0..u64::MAX };
        self.files.mappings.collect(self.id, bytes);
        if attributes.volume == Volume::Memory {
            return Ok(0);
        }
        let commits_path = self.files.lower.user.get().is_some() && (self.is_directory || attributes.is_new);
        let path = with_disk_of(on_disk.number, |disk| {
            disk.current_path(on_disk.number)
                .filter(|_| commits_path && disk.file_system() == FileSystem::Posix)
        })?;
        let request = match part {
            Synced::Everything => Request::Change(Change::SyncFile(on_disk.handle)),
            Synced::Data => Request::SyncData(on_disk.handle),
            Synced::Range(range) => Request::SyncRange { handle: on_disk.handle, range },
        };
        disks::request(request).await?;
        with_disk_of(on_disk.number, |disk| {
            disk.attributes_mut(on_disk.number).into_iter().for_each(|it| it.is_new = false);
            for above in path.iter().flat_map(|path| Path::new(&**path).ancestors().skip(1)) {
                // It may have been moved meanwhile.
                _ = disk.sync_dir(above, &mut Calm);
            }
            0
        })
    }
}

/// Fails if `take` finds a failed write-back that an open file has not yet reported.
fn report_error(file: &File, take: fn(&mut Disk, Handle) -> io::Result<()>) -> Result<()> {
    let Some(on_disk) = file.inode().and_then(|file| file.on_disk().ok()) else { return Ok(()) };
    let taken = with_disk_of(on_disk.number, |disk| take(disk, on_disk.handle))?;
    Ok(taken.inspect_err(|_| disks::note_disk_fault())?)
}

impl Caller<'_> {
    pub(in crate::linux::kernel) async fn fsync(&self, fd: Fd) -> Result {
        self.sync_fd(fd, Synced::Everything).await
    }

    pub(in crate::linux::kernel) async fn fdatasync(&self, fd: Fd) -> Result {
        self.sync_fd(fd, Synced::Data).await
    }

    async fn sync_fd(&self, fd: Fd, part: Synced) -> Result {
        match &self.opened_file(fd)?.kind {
            Kind::Inode(file) => file.sync(part).await,
            Kind::Pseudo(file) if file.place.is_reports() => Ok(0),
            _ => errno(libc::EINVAL),
        }
    }

    /// `sync` cannot fail. The next `fsync` of each file reports what was lost.
    pub(in crate::linux::kernel) async fn sync(&self) -> Result {
        _ = self.sync_disks().await;
        Ok(0)
    }

    async fn sync_disks(&self) -> Result<()> {
        self.kernel.files.mappings.collect_all(self.process.node);
        disks::sync_all().await
    }

    pub(in crate::linux::kernel) async fn syncfs(&self, fd: Fd) -> Result {
        let (file, place) = (self.file(fd)?, self.opened_place(fd)?);
        if !place.is_in_overlay() || place.status.attributes.volume == Volume::Memory {
            return Ok(0);
        }
        let synced = self.sync_disks().await;
        report_error(&file, Disk::take_write_back_error_of_disk).and(synced).map(|()| 0)
    }

    pub(in crate::linux::kernel) fn sync_file_range(
        &self,
        fd: Fd,
        offset: i64,
        length: i64,
        flags: u32,
    ) -> Result {
        const VALID: u32 = libc::SYNC_FILE_RANGE_WAIT_BEFORE
            | libc::SYNC_FILE_RANGE_WRITE
            | libc::SYNC_FILE_RANGE_WAIT_AFTER;
        let file = self.opened_file(fd)?;
        ensure(
            flags & !VALID == 0 && offset >= 0 && length >= 0 && offset.checked_add(length).is_some(),
            libc::EINVAL,
        )?;
        ensure(file.position().is_some(), libc::ESPIPE)?;
        if flags & !libc::SYNC_FILE_RANGE_WRITE != 0 {
            report_error(&file, Disk::take_write_back_error)?;
        }
        Ok(0)
    }

    pub(in crate::linux::kernel) fn fadvise(
        &self,
        fd: Fd,
        offset: i64,
        length: i64,
        advice: c_int,
    ) -> Result {
        let file = self.opened_file(fd)?;
        ensure(!matches!(file.kind, Kind::Pipe(_)), libc::ESPIPE)?;
        ensure(length >= 0 && (0..=libc::POSIX_FADV_NOREUSE).contains(&advice), libc::EINVAL)?;
        if let (libc::POSIX_FADV_DONTNEED, Some(file), Ok(start)) =
            (advice, file.inode(), u64::try_from(offset))
        {
            file.evict(start..if length == 0 { u64::MAX } else { start + length.cast_unsigned() })?;
        }
        Ok(0)
    }

    pub(in crate::linux::kernel) fn readahead(&self, fd: Fd) -> Result {
        ensure(self.file(fd)?.can_read(), libc::EBADF)?;
        ensure(self.opened_place(fd)?.status.is_regular(), libc::EINVAL).map(|()| 0)
    }
}
