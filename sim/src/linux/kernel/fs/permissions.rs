//! Who may do what with a file.
//!
//! A story cannot prepare the owners of a node's first files as an installation does. So each user has the rights of the
//! owner to a file that no program of the node has created or given an owner.

use std::ffi::c_int;

use super::place::Place;
use super::status::Status;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure};

use crate::linux::kernel::credentials::Capability;

impl Status {
    pub(super) fn belongs_to(&self, uid: u32) -> bool {
        !self.attributes.is_owned || self.attributes.uid == uid
    }

    /// Returns the permissions that are left after a change of its owner or content.
    pub(super) fn without_set_id(&self) -> u32 {
        let mode = self.permissions();
        mode & !(libc::S_ISUID | if mode & libc::S_IXGRP == 0 { 0 } else { libc::S_ISGID })
    }
}

impl Caller<'_> {
    /// Fails unless the caller has all of `R_OK`, `W_OK` and `X_OK` that are in `access`.
    pub(super) fn check_access(&self, file: &Status, access: c_int) -> Result<()> {
        self.check_as(
            self.process.fsuid(),
            self.process.fsgid(),
            |capability| self.process.is_capable(capability),
            file,
            access,
        )
    }

    /// Checks an access for the real user and group.
    pub(super) fn check_real_access(&self, file: &Status, access: c_int) -> Result<()> {
        let identity = self.process.identity.get();
        let (uid, gid) = (identity.users()[0], identity.groups()[0]);
        self.check_as(uid, gid, |_| uid == 0, file, access)
    }

    fn check_as(
        &self,
        uid: u32,
        gid: u32,
        is_capable: impl Fn(Capability) -> bool,
        file: &Status,
        access: c_int,
    ) -> Result<()> {
        let (mode, group) = (file.permissions(), file.attributes.gid);
        let granted = if file.belongs_to(uid) {
            mode >> 6
        } else if group == gid || self.process.groups().contains(&group) {
            mode >> 3
        } else {
            mode
        };
        let only_reads = access == libc::R_OK || (file.is_directory() && access & libc::W_OK == 0);
        let can_be_overridden = file.is_directory() || access & libc::X_OK == 0 || mode & 0o111 != 0;
        let is_allowed = access.cast_unsigned() & !granted == 0
            || (only_reads && is_capable(Capability::DacReadSearch))
            || (can_be_overridden && is_capable(Capability::DacOverride));
        ensure(is_allowed, libc::EACCES)
    }

    pub(super) fn check_owner(&self, file: &Status) -> Result<()> {
        ensure(
            file.belongs_to(self.process.fsuid()) || self.process.is_capable(Capability::Fowner),
            libc::EPERM,
        )
    }

    /// Returns the directory of a place, on the disk, if the caller may create, replace or remove that name.
    pub(super) fn writable_parent(&self, place: &Place) -> Result<Place> {
        let directory = self.parent_of(place)?.existing()?;
        ensure(directory.is_in_overlay(), libc::EACCES)?;
        self.kernel.files.check_writable(&directory)?;
        self.check_access(&directory.status, libc::W_OK | libc::X_OK)?;
        if place.exists() {
            let is_mounted =
                place.path == "/" || self.kernel.files.mounts().any(|it| it.target == place.path);
            ensure(place.is_in_overlay() && !is_mounted, libc::EBUSY)?;
            if directory.status.permissions() & libc::S_ISVTX != 0 {
                self.check_owner(&place.status).or_else(|_| self.check_owner(&directory.status))?;
            }
        }
        Place::of_inode(self.kernel.files.copy_up(&directory)?)
    }
}
