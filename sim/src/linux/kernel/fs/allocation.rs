//! The length of a file, its reserved space and its holes.

use std::ffi::c_int;
use std::ops::Range;

use super::disks::{self, with_disk_of};
use super::inode_file::Backing;
use super::overlay::touch;
use super::status::{BLOCK, Status};
use super::{Files, InodeFile};
use crate::linux::kernel::abi::{CStrPtr, DirFd, Fd, Flags};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, absent, ensure, errno};
use crate::linux::kernel::file::Kind;
use crate::model::disk::Change;

/// The most zeros that one write stores.
const PIECE: u64 = 1 << 20;

impl Files {
    /// Returns whether the disk knows where a file has data. Otherwise it counts as having no holes.
    pub(super) fn knows_holes(&self, file: &Status) -> bool {
        file.is_regular() && !file.attributes.is_metacopy && !self.mappings.is_writable(file.id())
    }
}

impl InodeFile {
    /// Answers `lseek` with `SEEK_DATA` or `SEEK_HOLE`.
    pub(in crate::linux::kernel) fn seek_extent(&self, offset: u64, whence: c_int) -> Result<u64> {
        let status = self.status()?;
        ensure(offset < status.size, libc::ENXIO)?;
        let found = match self.on_disk().ok().filter(|_| self.files.knows_holes(&status)) {
            Some(file) if whence == libc::SEEK_DATA => {
                with_disk_of(file.number, |disk| disk.next_data(file.number, offset))?
            }
            Some(file) => with_disk_of(file.number, |disk| disk.next_hole(file.number, offset))?,
            None => Some(if whence == libc::SEEK_DATA { offset } else { status.size }),
        };
        found.map_or(errno(libc::ENXIO), Ok)
    }

    /// Replaces the data in a range by zeros. This needs no space, and frees none.
    async fn zero(&self, mut range: Range<u64>) -> Result<()> {
        let on_disk = self.on_disk()?;
        self.files.mappings.collect(self.id, range.clone());
        while let Some(start) =
            with_disk_of(on_disk.number, |disk| disk.next_data(on_disk.number, range.start))?
                .filter(|at| *at < range.end)
        {
            let hole = with_disk_of(on_disk.number, |disk| disk.next_hole(on_disk.number, start))?;
            let end = range.end.min((start + 1).next_multiple_of(PIECE)).min(hole.unwrap_or(u64::MAX));
            if end <= start {
                // Another thread has truncated the file meanwhile.
                break;
            }
            disks::change(Change::WriteAll(on_disk.handle, vec![0; (end - start) as usize], start)).await?;
            with_disk_of(on_disk.number, |disk| disk.drop_zeros(on_disk.number, start..end))?;
            self.files.mappings.refresh(self.id, start..end);
            range.start = end;
        }
        touch(on_disk.number)
    }

    /// Turns a range into a hole. On ext4, one that reaches the end of the file covers its last block, but nothing beyond.
    async fn punch(&self, Range { start, end }: Range<u64>) -> Result<()> {
        let (number, size) = (self.on_disk()?.number, self.size()?);
        self.zero(start..end.min(size)).await?;
        let end = if end < size { end } else { size.next_multiple_of(BLOCK) };
        with_disk_of(number, |disk| {
            disk.drop_zeros(number, start..end);
            disk.free_range(number, start..end);
        })
    }
}

impl Caller<'_> {
    pub(super) async fn set_length(&self, file: &InodeFile, length: u64) -> Result {
        let (on_disk, before) = (file.on_disk()?, file.status()?);
        if length > before.size {
            self.room_below_limit(length - 1)?;
            before.check_seals(libc::F_SEAL_GROW)?;
        } else if length < before.size {
            before.check_seals(libc::F_SEAL_SHRINK)?;
        }
        disks::change(Change::SetLen(on_disk.handle, length)).await?;
        self.kernel.files.mappings.refresh(file.id, length.min(before.size)..length);
        file.notify(libc::IN_MODIFY);
        touch(on_disk.number).map(|()| 0)
    }

    pub(in crate::linux::kernel) async fn ftruncate(&self, fd: Fd, length: i64) -> Result {
        ensure(length >= 0, libc::EINVAL)?;
        let file = self.opened_file(fd)?;
        if file.is_reports() {
            return Ok(0);
        }
        let Some(inode) = file.inode().filter(|_| file.can_write()) else { return errno(libc::EINVAL) };
        self.set_length(inode, length.cast_unsigned()).await
    }

    pub(in crate::linux::kernel) async fn truncate(&self, path: CStrPtr, length: i64) -> Result {
        ensure(length >= 0, libc::EINVAL)?;
        let (place, files) = (self.resolve(DirFd::CWD, path, Flags::NONE)?, &self.kernel.files);
        ensure(!place.is_directory(), libc::EISDIR)?;
        ensure(place.status.is_regular(), libc::EINVAL)?;
        self.check_access(&place.status, libc::W_OK)?;
        if place.is_reports() {
            return Ok(0);
        }
        files.check_writable(&place)?;
        files.check_not_running(place.status.id())?;
        let file = InodeFile::open(
            files,
            &place.path,
            Backing::of_inode(files, files.copy_up(&place)?)?,
            libc::O_PATH,
        )?;
        let Some(inode) = file.inode() else { return errno(libc::EINVAL) };
        self.set_length(inode, length.cast_unsigned()).await
    }

    pub(in crate::linux::kernel) async fn fallocate(
        &self,
        fd: Fd,
        mode: Flags,
        offset: i64,
        length: i64,
    ) -> Result {
        let file = self.opened_file(fd)?;
        ensure(offset >= 0 && length > 0, libc::EINVAL)?;
        let keeps_size = mode.has(libc::FALLOC_FL_KEEP_SIZE);
        let operation = mode.0 & !libc::FALLOC_FL_KEEP_SIZE;
        match operation {
            0 | libc::FALLOC_FL_ZERO_RANGE => {}
            libc::FALLOC_FL_PUNCH_HOLE if keeps_size => {}
            libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE => {
                return absent("fallocate that collapses or inserts a range", libc::EOPNOTSUPP);
            }
            _ => return errno(libc::EOPNOTSUPP),
        }
        ensure(file.can_write(), libc::EBADF)?;
        ensure(!matches!(file.kind, Kind::Pipe(_)), libc::ESPIPE)?;
        let Some(file) = file.inode() else { return errno(libc::ENODEV) };
        let Some(end) = offset.checked_add(length).map(i64::cast_unsigned) else { return errno(libc::EFBIG) };
        let (start, before, number) = (offset.cast_unsigned(), file.status()?, file.on_disk()?.number);
        if end > before.size && !keeps_size {
            self.room_below_limit(end - 1)?;
            before.check_seals(libc::F_SEAL_GROW)?;
        }
        if operation != 0 {
            before.check_seals(libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE)?;
        }
        if operation == libc::FALLOC_FL_PUNCH_HOLE {
            file.punch(start..end).await?;
        } else {
            // As on ext4, a call that runs out of space keeps what it has got, and the length that covers it.
            let reached = with_disk_of(number, |disk| disk.reserve(number, start..end))??;
            // ext4 gets all space before it zeroes a range that is not aligned.
            if operation != 0 && (reached == end || (start | end).is_multiple_of(BLOCK)) {
                file.zero(start..reached.min(before.size)).await?;
            }
            if reached > start.max(file.size()?) && !keeps_size {
                self.set_length(file, reached).await?;
            }
            if reached < end {
                disks::note_disk_fault();
                return errno(libc::ENOSPC);
            }
        }
        file.notify(libc::IN_MODIFY);
        Ok(0)
    }
}
