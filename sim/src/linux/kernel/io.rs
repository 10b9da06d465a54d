//! Reading, writing and seeking, for open files of any kind.

use std::ffi::c_int;
use std::rc::Rc;

use super::abi::{Fd, Flags};
use super::caller::Caller;
use super::failure::{Result, ensure, errno};
use super::file::{File, Kind};
use super::fs::SECTOR;
use super::memory::{Buffer, total};

/// Where and how a call transfers bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Transfer {
    /// `None` for the position of the file.
    pub(super) offset: Option<u64>,
    /// Flags of `open` that hold for this call.
    flags: Flags,
}

/// What `/proc/PID/io` counts.
#[derive(Clone, Copy, Default)]
pub(super) struct IoCounts {
    pub(super) read: u64,
    pub(super) written: u64,
    pub(super) reads: u64,
    pub(super) writes: u64,
    /// The bytes that were written to files.
    pub(super) stored: u64,
}

impl Transfer {
    pub(super) fn at(offset: u64) -> Result<Transfer> {
        ensure(offset.cast_signed() >= 0, libc::EINVAL)
            .map(|()| Transfer { offset: Some(offset), flags: Flags::NONE })
    }

    /// Converts the arguments of `preadv2` and `pwritev2`.
    pub(super) fn with_flags(offset: u64, flags: Flags) -> Result<Transfer> {
        const MEANINGS: [(c_int, c_int); 5] = [
            (libc::RWF_HIPRI, 0),
            (libc::RWF_DSYNC, libc::O_DSYNC),
            (libc::RWF_SYNC, libc::O_SYNC),
            (libc::RWF_NOWAIT, libc::O_NONBLOCK),
            (libc::RWF_APPEND, libc::O_APPEND),
        ];
        ensure(!flags.has(!MEANINGS.iter().map(|(flag, _)| flag).sum::<c_int>()), libc::EOPNOTSUPP)?;
        let flags =
            Flags(MEANINGS.iter().filter(|(flag, _)| flags.has(*flag)).fold(0, |all, (_, flag)| all | flag));
        Ok(Transfer { flags, ..if offset == u64::MAX { Transfer::default() } else { Transfer::at(offset)? } })
    }

    /// Checks a transfer of `count` bytes with a file that has the right access mode or not. Returns all flags that hold.
    pub(super) fn check(self, file: &File, has_access: bool, count: usize) -> Result<Flags> {
        let has_offsets =
            file.position().is_some() || matches!(file.kind, Kind::Device(device) if device.name().is_some());
        ensure(self.offset.is_none() || has_offsets, libc::ESPIPE)?;
        ensure(has_access, libc::EBADF)?;
        ensure(self.offset.is_none_or(|offset| (offset + count as u64).cast_signed() >= 0), libc::EINVAL)?;
        ensure(!self.flags.has(libc::O_NONBLOCK) || is_direct(file), libc::EOPNOTSUPP)?;
        Ok(Flags(file.flags.get() | self.flags.0))
    }
}

fn is_direct(file: &File) -> bool {
    file.flags.get() & libc::O_DIRECT != 0 && file.inode().is_some()
}

/// Fails if a file with `O_DIRECT` cannot use these buffers.
pub(super) fn check_buffers(file: &File, buffers: &[Buffer]) -> Result<()> {
    let is_aligned = |it: &Buffer| it.length == 0 || (it.address | it.length as u64).is_multiple_of(SECTOR);
    ensure(!is_direct(file) || buffers.iter().all(is_aligned), libc::EINVAL)
}

impl Caller<'_> {
    /// Returns the file of an fd, unless it only names one.
    pub(super) fn opened_file(&self, fd: Fd) -> Result<Rc<File>> {
        self.file(fd).and_then(|file| ensure(!file.is_path(), libc::EBADF).map(|()| file))
    }

    pub(super) async fn read_from(&self, file: &Rc<File>, limit: usize, how: Transfer) -> Result<Vec<u8>> {
        let flags = how.check(file, file.can_read(), limit)?;
        match &file.kind {
            Kind::Counter(counter) => self.block_on(file, false, None, || counter.read(file, limit)).await,
            Kind::Device(device) => device.read(limit),
            Kind::Inode(inode) => inode.read(flags, how.offset, limit).await,
            Kind::Inotify(inotify) => self.block_on(file, false, None, || inotify.read(limit)).await,
            Kind::Pipe(pipe) => self.block_on(file, false, None, || pipe.read(limit)).await,
            Kind::Pseudo(pseudo) => pseudo.read(self, how.offset, limit),
            Kind::Signals(signals) => self.block_on(file, false, None, || signals.read(self, limit)).await,
            Kind::Socket(socket) => socket.read(self, file, limit).await,
            Kind::Terminal(end) => end.read(self, file, limit).await,
            Kind::Timer(timer) => self.block_on(file, false, None, || timer.read(limit)).await,
            _ => errno(libc::EINVAL),
        }
    }

    pub(super) async fn write_to(&self, file: &Rc<File>, bytes: &[u8], how: Transfer) -> Result<usize> {
        let flags = how.check(file, file.can_write(), bytes.len())?;
        match &file.kind {
            Kind::Counter(counter) => self.block_on(file, false, None, || counter.write(file, bytes)).await,
            Kind::Device(device) => device.write(bytes),
            Kind::Inode(inode) => {
                let count = self.admit_write(inode, flags, how.offset, bytes.len())?;
                inode.write(flags, how.offset, &bytes[..count]).await
            }
            Kind::Pipe(pipe) => pipe.write(self, file, bytes).await,
            Kind::Pseudo(pseudo) => pseudo.write(bytes),
            Kind::Socket(socket) => socket.write(self, file, bytes).await,
            Kind::Terminal(end) => end.write(self, file, bytes).await,
            _ => errno(libc::EINVAL),
        }
    }

    pub(super) async fn read(&self, fd: Fd, buffers: &[Buffer], how: Transfer) -> Result {
        let file = self.file(fd)?;
        let bytes = self.read_from(&file, total(buffers), how).await?;
        let count = bytes.len() as u64;
        if count > 0
            && let Err(failure) =
                check_buffers(&file, buffers).and_then(|()| self.memory.scatter(buffers, &bytes))
        {
            match (&file.kind, file.position()) {
                (Kind::Pipe(pipe), _) => pipe.put_back(&bytes),
                (_, Some(position)) if how.offset.is_none() => position.update(|at| at - count),
                _ => {}
            }
            return Err(failure);
        }
        self.process.io.update(|it| IoCounts { read: it.read + count, reads: it.reads + 1, ..it });
        Ok(count.cast_signed())
    }

    pub(super) async fn write(&self, fd: Fd, buffers: &[Buffer], how: Transfer) -> Result {
        let file = self.file(fd)?;
        check_buffers(&file, buffers)?;
        let bytes = self.memory.gather(buffers)?;
        let count = self.write_to(&file, &bytes, how).await?;
        if !self.process.is_linked() {
            self.process.family.output.note_write(fd, &file, &bytes[..count]);
        }
        let count = count as u64;
        let stored = file.inode().map_or(0, |_| count);
        self.process.io.update(|it| IoCounts {
            written: it.written + count,
            writes: it.writes + 1,
            stored: it.stored + stored,
            ..it
        });
        Ok(count.cast_signed())
    }

    pub(super) fn lseek(&self, fd: Fd, offset: i64, whence: c_int) -> Result {
        let file = self.opened_file(fd)?;
        ensure((0..=libc::SEEK_HOLE).contains(&whence), libc::EINVAL)?;
        let Some(position) = file.position() else {
            return match file.kind {
                Kind::Pipe(_) | Kind::Socket(_) | Kind::Terminal(_) => errno(libc::ESPIPE),
                Kind::Device(device) if device.name().is_none() => errno(libc::ESPIPE),
                _ => Ok(0),
            };
        };
        let target = match (whence, file.inode()) {
            (libc::SEEK_SET, _) => offset.try_into().ok(),
            (libc::SEEK_CUR, _) => position.get().checked_add_signed(offset),
            (libc::SEEK_END, Some(inode)) => inode.size()?.checked_add_signed(offset),
            (libc::SEEK_END, None) if file.is_reports() => offset.try_into().ok(),
            (_, Some(inode)) => Some(inode.seek_extent(offset.cast_unsigned(), whence)?),
            (_, None) => None,
        };
        let Some(target) = target.filter(|target| target.cast_signed() >= 0) else {
            return errno(libc::EINVAL);
        };
        position.set(target);
        Ok(target.cast_signed())
    }
}
