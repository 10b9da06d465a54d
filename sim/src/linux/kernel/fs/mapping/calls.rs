//! `mmap` and its relatives, as far as they concern files. The rest is left to the caller's address space.

use std::ffi::c_int;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use super::{Region, memory_file};
use crate::linux::kernel::abi::{Fd, Flags};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Failure, Result, ensure, errno};
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::fs::Device;
use crate::linux::kernel::fs::Synced;
use crate::linux::kernel::fs::inode_file::Backing;
use crate::linux::kernel::fs::lower::Content;
use crate::linux::syscall::page_size;

/// The arguments of `mmap` besides the file.
#[derive(Clone, Copy)]
pub(crate) struct Mapping {
    pub(crate) address: u64,
    pub(crate) length: u64,
    pub(crate) access: Flags,
    pub(crate) flags: Flags,
    pub(crate) offset: u64,
}

fn pages(address: u64, length: u64) -> Range<u64> {
    address..address.saturating_add(length.saturating_add(page_size() - 1) / page_size() * page_size())
}

impl Caller<'_> {
    /// Returns the mapped files in a range of the caller's memory. It allocates only if there are any.
    fn regions(&self, range: &Range<u64>) -> Vec<Region> {
        self.kernel
            .files
            .mappings
            .regions
            .borrow()
            .iter()
            .filter(|it| it.overlaps(self.process, range))
            .cloned()
            .collect()
    }

    pub(in crate::linux::kernel) fn mmap(&self, mapping: Mapping, fd: Fd) -> Result {
        if mapping.flags.has(libc::MAP_FIXED) {
            self.kernel.files.mappings.remove(self.process, &pages(mapping.address, mapping.length));
        }
        if mapping.flags.has(libc::MAP_ANONYMOUS) {
            return Err(Failure::Native);
        }
        self.map_file(&self.opened_file(fd)?, mapping)
    }

    pub(in crate::linux::kernel::fs) fn map_file(&self, file: &Rc<File>, mapping: Mapping) -> Result {
        let Mapping { address, length, access, flags, offset } = mapping;
        let is_shared = flags.has(libc::MAP_SHARED);
        let writes = is_shared && access.has(libc::PROT_WRITE);
        ensure(file.can_read() && (file.can_write() || !writes), libc::EACCES)?;
        let map = |more: c_int, real: c_int| {
            let [access, flags, real] = [access.0, flags.0 | more, real].map(|it| it as u64);
            self.memory.change(libc::SYS_mmap, [address, length, access, flags, real, offset])
        };
        let inode = match &file.kind {
            Kind::Device(Device::Zero) => return map(libc::MAP_ANONYMOUS, -1),
            Kind::Inode(inode) if !inode.is_directory => inode,
            _ => return errno(libc::ENODEV),
        };
        if let Backing::Lower(lower) = &*inode.backing.borrow() {
            return match &lower.content {
                Content::Host(real) => map(0, real.fd()).inspect(|start| {
                    if !self.process.is_linked() {
                        let addresses = pages(start.cast_unsigned(), length);
                        self.kernel.files.origins.add(
                            self.process.family.space.get(),
                            addresses,
                            lower.origin.clone(),
                        );
                    }
                }),
                Content::Bytes(bytes) => {
                    let copy = memory_file()?;
                    copy.write_all_at(bytes, 0)?;
                    map(0, copy.as_raw_fd())
                }
            };
        }
        let is_sealed = inode.status()?.check_seals(libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE).is_err();
        ensure(!(writes && is_sealed), libc::EPERM)?;
        let mappings = &self.kernel.files.mappings;
        let mirror =
            mappings.mirror(inode.id).map_or_else(|| mappings.new_mirror(inode.id, inode.on_disk()?), Ok)?;
        let start = map(0, mirror.memory.as_raw_fd())?;
        // The kernel does not see the calls of `mprotect` by a linked process.
        let (may_write, is_linked) = (is_shared && file.can_write() && !is_sealed, self.process.is_linked());
        mirror.is_writable.update(|was| was || writes || (may_write && is_linked));
        mappings.regions.borrow_mut().push(Region {
            pid: is_linked.then_some(self.process.pid),
            space: self.process.family.space.get(),
            is_shared,
            may_write,
            addresses: pages(start.cast_unsigned(), length),
            offset,
            file: file.clone(),
            mirror,
        });
        Ok(start)
    }

    pub(in crate::linux::kernel) fn mprotect(&self, address: u64, length: u64, access: Flags) -> Result {
        if access.has(libc::PROT_WRITE) && !self.process.is_linked() {
            for region in self.regions(&pages(address, length)).iter().filter(|region| region.is_shared) {
                ensure(region.may_write, libc::EACCES)?;
                region.mirror.is_writable.set(true);
            }
        }
        Err(Failure::Native)
    }

    pub(in crate::linux::kernel) fn munmap(&self, address: u64, length: u64) -> Result {
        if address.is_multiple_of(page_size()) {
            self.kernel.files.mappings.remove(self.process, &pages(address, length));
        }
        Err(Failure::Native)
    }

    pub(in crate::linux::kernel) fn mremap(
        &self,
        address: u64,
        length: u64,
        new_length: u64,
        flags: u64,
        target: u64,
    ) -> Result {
        let region = self.regions(&pages(address, 1)).pop().ok_or(Failure::Native)?;
        let start = self.memory.change(libc::SYS_mremap, [address, length, new_length, flags, target, 0])?;
        let (mappings, addresses) = (&self.kernel.files.mappings, pages(start.cast_unsigned(), new_length));
        mappings.remove(self.process, &pages(address, length));
        mappings.remove(self.process, &addresses);
        mappings.regions.borrow_mut().push(Region { addresses, offset: region.offset_of(address), ..region });
        Ok(start)
    }

    /// Syncs the pages of the range, as far as they are shared and their file was opened for writing.
    pub(in crate::linux::kernel) async fn msync(&self, address: u64, length: u64, flags: Flags) -> Result {
        flags.allow(libc::MS_ASYNC | libc::MS_SYNC | libc::MS_INVALIDATE)?;
        ensure(
            address.is_multiple_of(page_size()) && !flags.has_all(libc::MS_ASYNC | libc::MS_SYNC),
            libc::EINVAL,
        )?;
        let range = pages(address, length);
        let regions = self.regions(&range);
        if regions.is_empty() || range.is_empty() {
            return Err(Failure::Native);
        }
        for region in regions.iter().filter(|region| region.may_write) {
            let bytes = region.offset_of(range.start)..region.offset_of(range.end);
            match region.file.inode().filter(|_| flags.has(libc::MS_SYNC)) {
                Some(file) => _ = file.sync(Synced::Range(bytes)).await?,
                None => region.mirror.collect(bytes),
            }
        }
        Ok(0)
    }
}
