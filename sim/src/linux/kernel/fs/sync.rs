//! The calls that make data durable, and those that only seem to.

use std::ffi::c_int;
use std::ops::Range;
use std::path::Path;

use super::InodeFile;
use super::disks::{self, with_disk_of};
use super::inode_file::Backing;
use crate::linux::kernel::abi::Fd;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::Kind;
use crate::model::disk::{Calm, Change, Request, Volume};

impl InodeFile {
    /// Makes a range of the file durable, or all of it.
    ///
    /// For an executable, a sync of a directory and the first one of a new file also commit the directories above. POSIX does
    /// not promise this, but the journals of ext4 and XFS do it, and servers such as etcd rely on it.
    pub(in crate::linux::kernel) async fn sync(&self, range: Option<Range<u64>>) -> Result {
        let attributes = self.status()?.attributes;
        let Backing::Disk(on_disk) = self.backing.borrow().clone() else { return Ok(0) };
        self.files.mappings.collect(self.id, range.clone().unwrap_or(0..u64::MAX));
        if attributes.volume == Volume::Memory {
            return Ok(0);
        }
        let commits_path = self.files.lower.user.get().is_some() && (self.is_directory || attributes.is_new);
        let path =
            with_disk_of(on_disk.number, |disk| disk.current_path(on_disk.number))?.filter(|_| commits_path);
        match range {
            Some(range) => _ = disks::request(Request::SyncRange { handle: on_disk.handle, range }).await?,
            None => _ = disks::change(Change::SyncFile(on_disk.handle)).await?,
        }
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

impl Caller<'_> {
    pub(in crate::linux::kernel) async fn fsync(&self, fd: Fd) -> Result {
        match &self.opened_file(fd)?.kind {
            Kind::Inode(file) => file.sync(None).await,
            Kind::Pseudo(file) if file.place.is_reports() => Ok(0),
            _ => errno(libc::EINVAL),
        }
    }

    pub(in crate::linux::kernel) async fn sync(&self) -> Result {
        self.kernel.files.mappings.collect_all(self.process.node);
        disks::sync_all().await.map(|()| 0)
    }

    pub(in crate::linux::kernel) async fn syncfs(&self, fd: Fd) -> Result {
        let place = self.opened_place(fd)?;
        if place.is_in_overlay() && place.status.attributes.volume != Volume::Memory {
            self.sync().await
        } else {
            Ok(0)
        }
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
        ensure(file.position().is_some(), libc::ESPIPE).map(|()| 0)
    }

    pub(in crate::linux::kernel) fn fadvise(&self, fd: Fd, length: i64, advice: c_int) -> Result {
        ensure(!matches!(self.opened_file(fd)?.kind, Kind::Pipe(_)), libc::ESPIPE)?;
        ensure(length >= 0 && (0..=libc::POSIX_FADV_NOREUSE).contains(&advice), libc::EINVAL).map(|()| 0)
    }

    pub(in crate::linux::kernel) fn readahead(&self, fd: Fd) -> Result {
        ensure(self.file(fd)?.can_read(), libc::EBADF)?;
        ensure(self.opened_place(fd)?.status.is_regular(), libc::EINVAL).map(|()| 0)
    }
}
