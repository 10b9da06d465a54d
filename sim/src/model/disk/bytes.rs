//! Operations on the content of an open file. All of them act on the page cache.

use super::Done;
use super::device::{Disk, Handle};
use super::draw::{Draw, happens};
use super::errno::Errno;
use super::faults::Fault;
use super::memory::Target;
use super::options::Metadata;
use super::pages::to_usize;
use super::request::SystemWrite;
use super::tree::Ino;
use crate::model::random::DiskDetail;
use crate::text::preview;
use std::io;
use std::ops::Range;
use std::rc::Rc;

/// The maximum length of a file, as on Linux.
const LENGTH_MAX: u64 = i64::MAX as u64;

/// A single write.
struct Write<'a> {
    handle: Handle,
    data: &'a [u8],
    offset: u64,
    is_direct: bool,
}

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
            self.show_bytes(handle, &buffer[..count]);
        }
        self.recorder.note("read", &path, (offset, len), result, |count| *count as u64)
    }

    fn show_bytes(&mut self, handle: Handle, bytes: &[u8]) {
        if self.recorder.is_detailed
            && !self.opened(handle).is_ok_and(|open| self.host_copies.contains(&open.ino.0))
        {
            self.recorder.detail(|| preview(bytes));
        }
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
        let (ino, target) = (open.ino, Target::Open(handle));
        let available = self.tree.file(ino)?.len().saturating_sub(offset).min(buffer.len() as u64);
        if self.fault_occurs(Fault::ReadError, target, path, draw) {
            return Err(Errno::Io.into());
        }
        let mut count = available;
        if available > 1 && self.fault_occurs(Fault::ShortRead, target, path, draw) {
            count -= draw.below(DiskDetail::BytesNotRead.name(), available);
        }
        for index in self.tree.file(ino)?.uncached(offset, count) {
            if self.fault_occurs(Fault::BitRot, target, path, draw) {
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
    /// Returns the number of bytes, which is less than offered if the disk becomes full or fails between two blocks.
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
        let offset = match self.opened(handle) {
            Ok(open) if open.options.append => self.tree.file(open.ino).map_or(0, super::pages::Pages::len),
            _ => offset,
        };
        self.write_once(&Write { handle, data, offset, is_direct: false }, draw)
    }

    pub(super) fn system_write(&mut self, write: &SystemWrite, draw: &mut dyn Draw) -> io::Result<Done> {
        let SystemWrite { handle, ref data, offset, is_direct } = *write;
        let offset = match offset {
            Some(offset) => offset,
            None => self.tree.file(self.opened(handle)?.ino)?.len(),
        };
        let count = self.write_once(&Write { handle, data, offset, is_direct }, draw)?;
        Ok(if count == data.len() { Done::At(offset) } else { Done::Wrote(count) })
    }

    fn write_once(&mut self, write: &Write<'_>, draw: &mut dyn Draw) -> io::Result<usize> {
        let path = self.path_of(write.handle);
        let result = self.write_inner(write, &path, draw);
        if let (Some(log), Ok(count), Ok(open)) = (&self.write_log, &result, self.opened(write.handle)) {
            log.add(open.ino, write.offset, &write.data[..*count]);
        }
        self.show_bytes(write.handle, write.data);
        self.recorder
            .note("write", &path, (write.offset, write.data.len() as u64), result, |count| *count as u64)
    }

    /// Linux copies a write page by page, and returns an error only if the first page fails. So neither an error nor a
    /// full disk ends a write within a page, on which programs rely when they overwrite a small record in place.
    fn write_inner(&mut self, write: &Write<'_>, path: &Rc<str>, draw: &mut dyn Draw) -> io::Result<usize> {
        let Write { handle, data, offset, is_direct } = *write;
        let open = self.opened(handle)?;
        if !open.options.writes() {
            return Err(Errno::BadHandle.into());
        }
        let (ino, target) = (open.ino, Target::Open(handle));
        self.check_writable(ino)?;
        if self.swap_error(handle, false) {
            return Err(Errno::Io.into());
        }
        let (len, block) = (self.tree.file(ino)?.len(), u64::from(self.config.block_size));
        let mut end = offset.saturating_add(data.len() as u64);
        if data.is_empty() {
            return Ok(0);
        }
        if end > LENGTH_MAX {
            return Err(Errno::TooBig.into());
        }
        let fails = self.fault_occurs(Fault::WriteError, target, path, draw);
        if fails {
            end = self.failure_point(offset..end, draw);
        } else if !is_direct
            && self.whole_blocks(offset, end - offset - 1) > 0
            && self.fault_occurs(Fault::ShortWrite, target, path, draw)
        {
            let cut = end - draw.below(DiskDetail::BytesNotWritten.name(), end - offset);
            end = end.min(
                (offset + self.whole_blocks(offset, cut - offset)).max((offset + 1).next_multiple_of(block)),
            );
        }
        if !fails && end > len && self.fault_occurs(Fault::NoSpace, target, path, draw) {
            return Err(Errno::NoSpace.into());
        }
        let mut reached = self.reach(ino, &(offset..end));
        if reached < end && !is_direct && end.min((reached + 1).next_multiple_of(block)) > len {
            self.free_reserved_tail(ino, if reached > offset { reached } else { 0 });
            reached = self.reach(ino, &(offset..end));
        }
        let part = &data[..to_usize(reached - offset)];
        let error = if fails { Errno::Io } else { Errno::NoSpace };
        if is_direct && part.len() < data.len() {
            self.fail_direct_write(ino, part, offset, draw)?;
            if !fails && end > len {
                self.free_reserved_tail(ino, 0);
            }
            return Err(error.into());
        }
        if part.is_empty() {
            return Err(error.into());
        }
        self.write_pages(ino, part, offset, draw)?;
        if is_direct {
            self.after_direct_write(ino, offset..end);
        }
        if fails {
            self.swap_error(handle, true);
        }
        Ok(part.len())
    }

    /// Returns how many of `count` bytes from `offset` on lie before the last boundary between blocks among them.
    pub(super) fn whole_blocks(&self, offset: u64, count: u64) -> u64 {
        count.saturating_sub(offset.saturating_add(count) % u64::from(self.config.block_size))
    }

    /// Draws the block at which a write of `bytes` fails, and returns the end of the part before it.
    fn failure_point(&self, bytes: Range<u64>, draw: &mut dyn Draw) -> u64 {
        bytes.start
            + self.whole_blocks(
                bytes.start,
                draw.below(DiskDetail::FailedWriteBytes.name(), bytes.end - bytes.start),
            )
    }

    /// Leaves what ext4 leaves of a direct write that fails after `part`. It has no short count. Blocks that had data are
    /// overwritten, but holes only get their space, and the file does not grow.
    fn fail_direct_write(
        &mut self,
        ino: Ino,
        part: &[u8],
        offset: u64,
        draw: &mut dyn Draw,
    ) -> Result<(), Errno> {
        let (block, len) = (u64::from(self.config.block_size), self.tree.file(ino)?.len());
        let end = offset + self.whole_blocks(offset, part.len() as u64);
        self.tree.file_mut(ino)?.allocate(&(offset..end.min(len.next_multiple_of(block))));
        self.account(ino);
        let (mut at, end) = (offset, end.min(len));
        while at < end {
            let next = end.min((at + 1).next_multiple_of(block));
            if self.tree.file(ino)?.has_data(at / block) {
                self.write_pages(ino, &part[to_usize(at - offset)..to_usize(next - offset)], at, draw)?;
            }
            at = next;
        }
        Ok(())
    }

    /// Sets whether the next write to a file fails, and returns the old value.
    fn swap_error(&mut self, handle: Handle, has_error: bool) -> bool {
        self.handles.get_mut(&handle).is_some_and(|open| std::mem::replace(&mut open.has_error, has_error))
    }

    fn write_pages(&mut self, ino: Ino, data: &[u8], offset: u64, draw: &mut dyn Draw) -> Result<(), Errno> {
        if self.ext4.is_some() {
            self.before_write(ino, offset + data.len() as u64);
        }
        let write_back = self.config.write_back;
        let block = u64::from(self.config.block_size);
        let pages = self.tree.file_mut(ino)?;
        pages.write(offset, data);
        let after = pages.len();
        self.account(ino);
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

    /// Truncates the file, or extends it with a hole, which needs no space.
    ///
    /// # Errors
    /// EBADF, EINVAL (not open for writing), EFBIG; EIO or ENOSPC from a fault. The file is then unchanged.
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
        if self.fault_occurs(Fault::WriteError, Target::Open(handle), path, draw) {
            return Err(Errno::Io.into());
        }
        if len > self.tree.file(ino)?.len()
            && self.fault_occurs(Fault::NoSpace, Target::Open(handle), path, draw)
        {
            return Err(Errno::NoSpace.into());
        }
        Ok(self.resize(ino, len)?)
    }

    pub(super) fn resize(&mut self, ino: Ino, len: u64) -> Result<(), Errno> {
        let is_journaled = self.is_journaled(ino);
        let pages = self.tree.file_mut(ino)?;
        if len <= pages.len() {
            pages.free_beyond(len);
        }
        if is_journaled {
            self.resize_in_journal(ino, len);
        } else {
            pages.set_len(len);
        }
        self.account(ino);
        Ok(())
    }

    /// Returns the length and type of an open file.
    ///
    /// # Errors
    /// EBADF.
    pub fn handle_metadata(&self, handle: Handle) -> io::Result<Metadata> {
        Ok(self.metadata_of(self.opened(handle)?.ino))
    }
}
