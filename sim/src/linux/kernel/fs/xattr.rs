//! Extended attributes, as on a file system without access control lists. Files of the lower layer have none.

use std::collections::BTreeMap;
use std::ffi::c_int;

use super::disks::with_disk_of;
use super::overlay::change_attributes;
use super::place::{Entry, Place};
use crate::linux::kernel::abi::{CStrPtr, Flags, Ptr};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Failure, Result, ensure, errno};

const MAX_NAME: usize = 255;
const MAX_VALUE: usize = 1 << 16;

fn xattrs(place: &Place) -> Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let Entry::Disk(number) = place.entry else { return Ok(BTreeMap::new()) };
    with_disk_of(number, |disk| disk.xattrs_mut(number).cloned().unwrap_or_default())
}

impl Caller<'_> {
    /// Reads the name of an attribute, and checks that the caller has `R_OK` or `W_OK` for it.
    fn xattr_name(&self, place: &Place, name: CStrPtr, access: c_int) -> Result<Vec<u8>> {
        let name = match self.memory.text(name.address(), MAX_NAME + 1) {
            Err(Failure::Errno(libc::ENAMETOOLONG)) => return errno(libc::ERANGE),
            name => name?,
        };
        ensure(!name.is_empty(), libc::ERANGE)?;
        let denied = if access == libc::W_OK { libc::EPERM } else { libc::ENODATA };
        let namespace = name.split_inclusive(|byte| *byte == b'.').next().unwrap_or_default();
        match namespace {
            b"user." => {
                ensure(place.status.is_regular() || place.is_directory(), denied)?;
                self.check_access(&place.status, access)?;
            }
            b"security." if access == libc::R_OK => {}
            b"security." | b"trusted." => ensure(self.process.is_capable(Capability::SysAdmin), denied)?,
            _ => return errno(libc::EOPNOTSUPP),
        }
        ensure(place.is_in_overlay(), libc::EOPNOTSUPP)?;
        ensure(name != namespace, libc::EINVAL).map(|()| name)
    }

    /// Returns the length of some bytes, and copies them unless `size` is 0.
    fn put_sized(&self, bytes: &[u8], out: Ptr<u8>, size: usize) -> Result {
        if size > 0 {
            ensure(bytes.len() <= size, libc::ERANGE)?;
            self.memory.put_array(out, bytes)?;
        }
        Ok(bytes.len() as i64)
    }

    pub(in crate::linux::kernel) fn getxattr(
        &self,
        place: &Place,
        name: CStrPtr,
        out: Ptr<u8>,
        size: usize,
    ) -> Result {
        let name = self.xattr_name(place, name, libc::R_OK)?;
        xattrs(place)?.get(&name).map_or(errno(libc::ENODATA), |value| self.put_sized(value, out, size))
    }

    pub(in crate::linux::kernel) fn listxattr(&self, place: &Place, out: Ptr<u8>, size: usize) -> Result {
        let is_listed =
            |name: &Vec<u8>| !name.starts_with(b"trusted.") || self.process.is_capable(Capability::SysAdmin);
        let names = xattrs(place)?.into_keys().filter(is_listed);
        self.put_sized(&names.flat_map(|name| name.into_iter().chain([0])).collect::<Vec<_>>(), out, size)
    }

    pub(in crate::linux::kernel) fn setxattr(
        &self,
        place: &Place,
        name: CStrPtr,
        value: Ptr<u8>,
        size: usize,
        flags: Flags,
    ) -> Result {
        flags.allow(libc::XATTR_CREATE | libc::XATTR_REPLACE)?;
        ensure(size <= MAX_VALUE, libc::E2BIG)?;
        self.replace_xattr(place, name, Some(self.memory.bytes(value, size)?), flags)
    }

    pub(in crate::linux::kernel) fn removexattr(&self, place: &Place, name: CStrPtr) -> Result {
        self.replace_xattr(place, name, None, Flags(libc::XATTR_REPLACE))
    }

    fn replace_xattr(&self, place: &Place, name: CStrPtr, value: Option<Vec<u8>>, flags: Flags) -> Result {
        let name = self.xattr_name(place, name, libc::W_OK)?;
        let mut all = xattrs(place)?;
        match all.remove(&name) {
            Some(_) => ensure(!flags.has(libc::XATTR_CREATE), libc::EEXIST)?,
            None => ensure(!flags.has(libc::XATTR_REPLACE), libc::ENODATA)?,
        }
        all.extend(value.map(|value| (name, value)));
        self.kernel.files.check_writable(place)?;
        let number = self.kernel.files.copy_up(place)?;
        with_disk_of(number, |disk| disk.xattrs_mut(number).map(|stored| *stored = all))?;
        self.kernel.files.notify(place, libc::IN_ATTRIB);
        change_attributes(number, |_| {}).map(|()| 0)
    }
}
