//! `stat`, `statx` and `access`.

use super::disks::with_disk_of;
use super::place::{Entry, Place};
use super::status::{BLOCK, Status};
use super::{SECTOR, is_system};
use crate::engine::with_world;
use crate::linux::kernel::abi::{CStrPtr, DirFd, Flags, Ptr, c_struct, zeroed};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure};
use crate::model::disk::Timestamp;

const LOOKUP_FLAGS: i32 = libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW;

#[cfg(target_arch = "x86_64")]
c_struct! {
    pub(in crate::linux::kernel) struct Stat {
        dev: u64, ino: u64, nlink: u64, mode: u32, uid: u32, gid: u32, gap: u32, rdev: u64, size: u64,
        blksize: u64, blocks: u64, atime: Time, mtime: Time, ctime: Time, spare: [u64; 3],
    }
}

#[cfg(not(target_arch = "x86_64"))]
c_struct! {
    pub(in crate::linux::kernel) struct Stat {
        dev: u64, ino: u64, mode: u32, nlink: u32, uid: u32, gid: u32, rdev: u64, gap: u64, size: u64,
        blksize: u64, blocks: u64, atime: Time, mtime: Time, ctime: Time, spare: u64,
    }
}

c_struct! {
    pub(in crate::linux::kernel) struct Statx {
        mask: u32, blksize: u32, attributes: u64, nlink: u32, uid: u32, gid: u32, mode: u32, ino: u64, size: u64,
        blocks: u64, attributes_mask: u64, atime: Time, btime: Time, ctime: Time, mtime: Time, rdev: [u32; 2],
        dev: [u32; 2], mount: u64, direct_alignments: [u32; 2], spare: [u64; 12],
    }

    struct Time { seconds: i64, nanos: u64 }
}

/// Converts a time. Where none is stored, it is the start of the world.
fn time(stored: Option<Timestamp>) -> Time {
    let Timestamp { seconds, nanos } = stored.unwrap_or_else(|| with_world(|world| world.epoch).into());
    Time { seconds, nanos: nanos.into() }
}

impl Caller<'_> {
    /// Looks up a file for its status. On the disk that takes the time of a read.
    async fn look_up(&self, dirfd: DirFd, path: CStrPtr, flags: Flags) -> Result<Place> {
        if self.is_empty_path(path, flags)? {
            return self.resolve(dirfd, path, flags);
        }
        let path = self.path(path)?;
        let place = self.after_look_up(&path, self.find(dirfd, &path, flags.into())).await?;
        if matches!(place.entry, Entry::Disk(_)) && !is_system(&place.path) {
            _ = crate::fs::metadata(&place.path).await;
        }
        Ok(place)
    }

    fn describe(&self, place: &Place) -> Result<Stat> {
        let Status { mount, ino, file_type, links, size, rdev, attributes, .. } = place.status;
        let size = if place.is_directory() && place.is_in_overlay() { BLOCK } else { size };
        let stored = match place.entry {
            Entry::Disk(number) if place.status.is_regular() => {
                let allocated = with_disk_of(number, |disk| disk.allocated_bytes(number))?;
                if self.kernel.files.knows_holes(&place.status) { allocated } else { allocated.max(size) }
            }
            _ if place.is_symlink() => 0,
            _ => size,
        };
        Ok(Stat {
            dev: mount as u64,
            ino,
            nlink: links as _,
            mode: file_type | place.status.permissions(),
            uid: attributes.uid,
            gid: attributes.gid,
            rdev,
            size,
            blksize: BLOCK,
            blocks: stored.next_multiple_of(BLOCK) / SECTOR,
            atime: time(attributes.accessed),
            mtime: time(attributes.modified),
            ctime: time(attributes.changed),
            ..zeroed()
        })
    }

    /// Answers with the status of a place that was found through `fd`.
    pub(in crate::linux::kernel) fn stat(&self, fd: i32, mut place: Place, out: Ptr<Stat>) -> Result {
        // The lines of `./server | tee log` must not stay in a buffer either.
        if fd == libc::STDOUT_FILENO
            && place.status.file_type == libc::S_IFIFO
            && self.process.family.output.flushes_lines.get()
        {
            place.status = place.status.like_terminal();
        }
        self.memory.put(out, &self.describe(&place)?).map(|()| 0)
    }

    pub(in crate::linux::kernel) async fn fstatat(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        out: Ptr<Stat>,
        flags: Flags,
    ) -> Result {
        flags.allow(LOOKUP_FLAGS | libc::AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE)?;
        self.stat(dirfd.0, self.look_up(dirfd, path, flags).await?, out)
    }

    pub(in crate::linux::kernel) async fn statx(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        flags: Flags,
        wanted: u32,
        out: Ptr<Statx>,
    ) -> Result {
        flags.allow(LOOKUP_FLAGS | libc::AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE)?;
        ensure(wanted.cast_signed() >= 0 && !flags.has_all(libc::AT_STATX_SYNC_TYPE), libc::EINVAL)?;
        let place = self.look_up(dirfd, path, flags).await?;
        let Stat { dev, ino, mode, uid, gid, rdev, size, blocks, atime, mtime, ctime, .. } =
            self.describe(&place)?;
        let direct = if place.is_in_overlay() && place.status.is_regular() {
            wanted & libc::STATX_DIOALIGN
        } else {
            0
        };
        let found = Statx {
            mask: libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_MNT_ID | direct,
            blksize: BLOCK as u32,
            nlink: place.status.links,
            uid,
            gid,
            mode,
            ino,
            size,
            blocks,
            atime,
            btime: time(place.status.attributes.created),
            ctime,
            mtime,
            rdev: [libc::major(rdev), libc::minor(rdev)],
            dev: [libc::major(dev), libc::minor(dev)],
            mount: dev,
            direct_alignments: [if direct == 0 { 0 } else { SECTOR as u32 }; 2],
            ..zeroed()
        };
        self.memory.put(out, &found).map(|()| 0)
    }

    pub(in crate::linux::kernel) async fn faccessat2(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        access: Flags,
        flags: Flags,
    ) -> Result {
        access.allow(libc::R_OK | libc::W_OK | libc::X_OK)?;
        flags.allow(LOOKUP_FLAGS | libc::AT_EACCESS)?;
        let place = self.look_up(dirfd, path, flags).await?;
        if access.has(libc::W_OK) {
            self.kernel.files.check_writable(&place)?;
        }
        match flags.has(libc::AT_EACCESS) {
            true => self.check_access(&place.status, access.0)?,
            false => self.check_real_access(&place.status, access.0)?,
        }
        Ok(0)
    }
}
