//! Operations on the content of an open file. All of them act on the page cache.

use super::Done;
use super::device::{Disk, Handle};
use super::draw::{Draw, happens};
use super::errno::Errno;
use super::faults::Fault;
use super::options::Metadata;
use super::pages::to_usize;
use super::tree::Ino;
use crate::model::random::DiskDetail;
use crate::text::preview;
use std::io;
use std::rc::Rc;

/// The maximum length of a file, as on Linux.
const LENGTH_MAX: u64 = i64::MAX as u64;

impl Disk {
    /// Reads at `offset`. Returns the number of bytes; 0 at the end of the file.
    ///
    /// # Errors
    /// EBADF, EISDIR; EIO from a fault.
    pub fn read_at(
        &mut self,
        handle: Handle,
        buffer: &mut [u8],
        offset: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<usize> {
        let (path, len) = (self.path_of(handle), buffer.len() as u64);
        let result = self.read_inner(handle, &path, buffer, offset, draw);
        if let Ok(count @ 1..) = result {
            self.recorder.detail(|| preview(&buffer[..count]));
        }
        self.recorder.note("read", &path, (offset, len), result, |count| *count as u64)
    }

    fn read_inner(
        &mut self,
        handle: Handle,
        path: &Rc<str>,
        buffer: &mut [u8],
        offset: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<usize> {
        let open = self.opened(handle)?;
        if !open.options.read {
            return Err(Errno::BadHandle.into());
        }
        let ino = open.ino;
        let available = self.tree.file(ino)?.len().saturating_sub(offset).min(buffer.len() as u64);
        if self.fault_occurs(Fault::ReadError, path, draw) {
            return Err(Errno::Io.into());
        }
        let mut count = available;
        if available > 1 && self.fault_occurs(Fault::ShortRead, path, draw) {
            count -= draw.below(DiskDetail::BytesNotRead.name(), available);
        }
        for index in self.tree.file(ino)?.uncached(offset, count) {
            if self.fault_occurs(Fault::BitRot, path, draw) {
                let block = u64::from(self.config.block_size);
                let start = index * block;
                let stored = self.tree.file(ino)?.platter_len().saturating_sub(start).min(block);
                if stored > 0 {
                    let bit = draw.below(DiskDetail::RottenBit.name(), stored * 8);
                    self.tree.file_mut(ino)?.flip(start + bit / 8, (bit % 8) as u8);
                }
            }
        }
        Ok(self.tree.file_mut(ino)?.read(offset, &mut buffer[..to_usize(count)]))
    }

    /// Writes at `offset`, or at the end if the file was opened for appending (as `pwrite` does on Linux).
    /// Returns the number of bytes, which is less than offered if the disk becomes full.
    ///
    /// # Errors
    /// EBADF, EFBIG; ENOSPC if there is no space for a single byte, or from a fault; EIO from a fault.
    pub fn write_at(
        &mut self,
        handle: Handle,
        data: &[u8],
        offset: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<usize> {
        let path = self.path_of(handle);
        let offset = match self.opened(handle) {
            Ok(open) if open.options.append => self.tree.file(open.ino).map_or(0, super::pages::Pages::len),
            _ => offset,
        };
        let result = self.write_inner(handle, &path, data, offset, draw);
        self.recorder.detail(|| preview(data));
        self.recorder.note("write", &path, (offset, data.len() as u64), result, |count| *count as u64)
    }

    fn write_inner(
        &mut self,
        handle: Handle,
        path: &Rc<str>,
        data: &[u8],
        offset: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<usize> {
        let open = self.opened(handle)?;
        if !open.options.writes() {
            return Err(Errno::BadHandle.into());
        }
        let (ino, counts) = (open.ino, open.options.counts_partial_writes);
        self.check_writable(ino)?;
        if self.swap_error(handle, false) {
            return Err(Errno::Io.into());
        }
        let len = self.tree.file(ino)?.len();
        let offered = data.len() as u64;
        if offered == 0 {
            return Ok(0);
        }
        if offset.saturating_add(offered) > LENGTH_MAX {
            return Err(Errno::TooBig.into());
        }
        let room = len.saturating_add(self.room()).saturating_sub(offset);
        if self.fault_occurs(Fault::WriteError, path, draw) {
            let kept = draw.below(DiskDetail::FailedWriteBytes.name(), offered + 1).min(room);
            self.write_pages(ino, &data[..to_usize(kept)], offset, draw)?;
            if counts && kept > 0 {
                self.swap_error(handle, true);
                return Ok(to_usize(kept));
            }
            return Err(Errno::Io.into());
        }
        let mut count = offered;
        if offered > 1 && self.fault_occurs(Fault::ShortWrite, path, draw) {
            count -= draw.below(DiskDetail::BytesNotWritten.name(), offered);
        }
        let grows = offset + count > len;
        if room == 0 || (grows && self.fault_occurs(Fault::NoSpace, path, draw)) {
            return Err(Errno::NoSpace.into());
        }
        let count = to_usize(count.min(room));
        self.write_pages(ino, &data[..count], offset, draw)?;
        Ok(count)
    }

    /// Sets whether the next write to a file fails, and returns the old value.
    fn swap_error(&mut self, handle: Handle, has_error: bool) -> bool {
        self.handles.get_mut(&handle).is_some_and(|open| std::mem::replace(&mut open.has_error, has_error))
    }

    /// Appends data. If the file counts partial writes, this is a single write, and a part is [`Done::Wrote`].
    pub(super) fn append_or_count(
        &mut self,
        handle: Handle,
        data: &[u8],
        draw: &mut dyn Draw,
    ) -> io::Result<Done> {
        let open = self.opened(handle)?;
        if !open.options.counts_partial_writes {
            return self.append(handle, data, draw).map(Done::At);
        }
        let end = self.tree.file(open.ino)?.len();
        let count = self.write_at(handle, data, end, draw)?;
        Ok(if count == data.len() { Done::At(end) } else { Done::Wrote(count) })
    }

    fn write_pages(&mut self, ino: Ino, data: &[u8], offset: u64, draw: &mut dyn Draw) -> Result<(), Errno> {
        if data.is_empty() {
            return Ok(());
        }
        if self.ext4.is_some() {
            self.before_write(ino, offset + data.len() as u64);
        }
        let write_back = self.config.write_back;
        let block = u64::from(self.config.block_size);
        let pages = self.tree.file_mut(ino)?;
        let before = pages.len();
        pages.write(offset, data);
        let after = pages.len();
        self.used += after - before;
        if happens(draw, DiskDetail::WriteBack.name(), write_back) {
            let from = draw.below(DiskDetail::BlockWrittenBack.name(), after.div_ceil(block));
            self.tree.file_mut(ino)?.write_back(from);
        }
        Ok(())
    }

    /// Writes all data, in as many writes as necessary.
    ///
    /// # Errors
    /// Those of [`write_at`](Disk::write_at). Part of the data may have been written.
    pub fn write_all_at(
        &mut self,
        handle: Handle,
        mut data: &[u8],
        mut offset: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        while !data.is_empty() {
            let count = self.write_at(handle, data, offset, draw)?;
            data = &data[count..];
            offset += count as u64;
        }
        Ok(())
    }

    /// Writes all data at the end of the file. Returns the offset of its first byte.
    ///
    /// # Errors
    /// Those of [`write_at`](Disk::write_at). Part of the data may have been written.
    pub fn append(&mut self, handle: Handle, data: &[u8], draw: &mut dyn Draw) -> io::Result<u64> {
        let end = self.tree.file(self.opened(handle)?.ino)?.len();
        self.write_all_at(handle, data, end, draw)?;
        Ok(end)
    }

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// EBADF, EINVAL (not open for writing), EFBIG, ENOSPC; EIO from a fault. The file is then unchanged.
    pub fn set_len(&mut self, handle: Handle, len: u64, draw: &mut dyn Draw) -> io::Result<()> {
        let path = self.path_of(handle);
        let result = self.set_len_inner(handle, &path, len, draw);
        self.recorder.note("set_len", &path, (0, len), result, |()| 0)
    }

    fn set_len_inner(
        &mut self,
        handle: Handle,
        path: &Rc<str>,
        len: u64,
        draw: &mut dyn Draw,
    ) -> io::Result<()> {
        let open = self.opened(handle)?;
        if !open.options.writes() {
            return Err(Errno::Invalid.into());
        }
        let ino = open.ino;
        self.check_writable(ino)?;
        if len > LENGTH_MAX {
            return Err(Errno::TooBig.into());
        }
        if self.fault_occurs(Fault::WriteError, path, draw) {
            return Err(Errno::Io.into());
        }
        if len > self.tree.file(ino)?.len() && self.fault_occurs(Fault::NoSpace, path, draw) {
            return Err(Errno::NoSpace.into());
        }
        Ok(self.resize(ino, len)?)
    }

    pub(super) fn resize(&mut self, ino: Ino, len: u64) -> Result<(), Errno> {
        let room = self.room();
        let is_journaled = self.is_journaled(ino);
        let pages = self.tree.file_mut(ino)?;
        let before = pages.len();
        if len.saturating_sub(before) > room {
            return Err(Errno::NoSpace);
        }
        if is_journaled {
            self.resize_in_journal(ino, len);
        } else {
            pages.set_len(len);
        }
        self.used = self.used - before + len;
        Ok(())
    }

    /// Returns the length and type of an open file.
    ///
    /// # Errors
    /// EBADF.
    pub fn handle_metadata(&self, handle: Handle) -> io::Result<Metadata> {
        Ok(self.metadata_of(self.opened(handle)?.ino))
    }

    fn room(&self) -> u64 {
        self.free_bytes().unwrap_or(u64::MAX)
    }
}
