//! The calls that change the mode, owner and times of a file.

use super::disks::with_disk_of;
use super::now;
use super::overlay::change_attributes;
use super::place::{Entry, Place};
use super::pseudo::Pseudo;
use crate::linux::kernel::abi::{CStrPtr, DirFd, Flags};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::model::disk::{Attributes, Timestamp};

/// The id that leaves an owner or a group as it is.
const KEEP: u32 = u32::MAX;

impl Caller<'_> {
    fn change(&self, place: &Place, event: u32, change: impl FnOnce(&mut Attributes)) -> Result {
        self.kernel.files.check_writable(place)?;
        match &place.entry {
            Entry::Pseudo(Pseudo::Reports(..)) => {}
            Entry::Anonymous(file) => change(&mut self.anonymous_status(file).borrow_mut().attributes),
            Entry::Pseudo(Pseudo::Terminal(terminal)) => {
                change(&mut self.terminal_status(terminal).borrow_mut().attributes)
            }
            _ => {
                let number = self.kernel.files.copy_up(place)?;
                with_disk_of(number, |disk| disk.before_attribute_change(number))??;
                change_attributes(number, change)?;
            }
        }
        self.kernel.files.notify(place, event);
        Ok(0)
    }

    pub(in crate::linux::kernel) fn chmod(&self, place: &Place, mode: u32) -> Result {
        ensure(!place.is_symlink(), libc::EOPNOTSUPP)?;
        self.check_owner(&place.status)?;
        let keeps_group = self.process.is_in_group(place.status.attributes.gid)
            || self.process.is_capable(Capability::Fsetid);
        let mode = mode & 0o7777 & !if keeps_group { 0 } else { libc::S_ISGID };
        self.change(place, libc::IN_ATTRIB, |it| it.mode = Some(mode))
    }

    pub(in crate::linux::kernel) fn chown(&self, place: &Place, uid: u32, gid: u32) -> Result {
        let (status, old) = (&place.status, place.status.attributes);
        let changes = uid != KEEP || gid != KEEP;
        let is_own_affair = status.belongs_to(self.process.fsuid())
            && [KEEP, self.process.fsuid()].contains(&uid)
            && ([KEEP, old.gid].contains(&gid) || self.process.is_in_group(gid));
        ensure(!changes || is_own_affair || self.process.is_capable(Capability::Chown), libc::EPERM)?;
        self.change(place, if changes { libc::IN_ATTRIB } else { 0 }, |it| {
            it.uid = if uid == KEEP { old.uid } else { uid };
            it.gid = if gid == KEEP { old.gid } else { gid };
            it.is_owned |= uid != KEEP;
            if !status.is_directory() {
                it.mode = Some(status.without_set_id());
            }
        })
    }

    pub(in crate::linux::kernel) fn fchownat(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        uid: u32,
        gid: u32,
        flags: Flags,
    ) -> Result {
        flags.allow(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW)?;
        self.chown(&self.resolve(dirfd, path, flags)?, uid, gid)
    }

    /// Sets the times of access and modification; without any, to now.
    pub(in crate::linux::kernel) fn set_times(
        &self,
        dirfd: DirFd,
        path: CStrPtr,
        times: Option<[libc::timespec; 2]>,
        flags: Flags,
    ) -> Result {
        let times = times.unwrap_or([libc::timespec { tv_sec: 0, tv_nsec: libc::UTIME_NOW }; 2]);
        let [accessed, modified] = times.map(|time| match time.tv_nsec {
            libc::UTIME_OMIT => Ok(None),
            libc::UTIME_NOW => Ok(Some(now())),
            0..1_000_000_000 => Ok(Some(Timestamp { seconds: time.tv_sec, nanos: time.tv_nsec as u32 })),
            _ => errno(libc::EINVAL),
        });
        let (accessed, modified) = (accessed?, modified?);
        let event = match (accessed, modified) {
            (None, None) => return Ok(0),
            (Some(_), None) => libc::IN_ACCESS,
            (None, Some(_)) => libc::IN_MODIFY,
            (Some(_), Some(_)) => libc::IN_ATTRIB,
        };
        flags.allow(libc::AT_EMPTY_PATH | libc::AT_SYMLINK_NOFOLLOW)?;
        let place = match dirfd.fd().filter(|_| path.is_null()) {
            Some(fd) => flags.allow(0).and_then(|()| self.opened_place(fd))?,
            None => self.resolve(dirfd, path, flags)?,
        };
        let is_touch = times.iter().all(|time| time.tv_nsec == libc::UTIME_NOW);
        match self.check_owner(&place.status) {
            Err(_) if is_touch => self.check_access(&place.status, libc::W_OK)?,
            checked => checked?,
        }
        // Scripts touch their log file, also if that is `/dev/null`.
        if is_touch && matches!(place.entry, Entry::Pseudo(Pseudo::Device(_))) {
            return Ok(0);
        }
        self.change(&place, event, |it| {
            it.accessed = accessed.or(it.accessed);
            it.modified = modified.or(it.modified);
        })
    }
}
