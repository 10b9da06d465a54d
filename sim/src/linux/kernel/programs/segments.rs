//! The shared memory of System V. It is lost when its node goes down.

use std::ffi::c_int;
use std::fs::File;
use std::os::fd::AsRawFd;

use super::ipc::{Object, Objects, Permissions, READ, WRITE, now};
use crate::linux::kernel::Caller;
use crate::linux::kernel::abi::{Flags, Ptr, c_struct, zeroed};
use crate::linux::kernel::failure::{Result, absent, ensure, errno, known_flags};
use crate::linux::kernel::fs::memory_file;
use crate::linux::syscall::page_size;

pub(super) type Segments = Objects<Segment>;

c_struct! {
    /// A `shmid64_ds`.
    pub(in crate::linux::kernel) struct Status {
        permissions: Permissions,
        size: u64,
        attached_at: u64,
        detached_at: u64,
        changed_at: u64,
        creator: c_int,
        last_user: c_int,
        attachments: usize,
        unused: [u64; 2],
    }
}

pub(super) struct Segment {
    status: Status,
    memory: File,
    attachments: Vec<Attachment>,
    /// Whether it ends with its last attachment.
    is_removed: bool,
}

#[derive(Clone, Copy, PartialEq)]
struct Attachment {
    space: u64,
    address: u64,
}

impl Segments {
    pub(super) fn copy_space(&self, from: u64, space: u64) {
        for segment in self.by_id.borrow_mut().values_mut() {
            let copies = segment
                .attachments
                .iter()
                .filter(|it| it.space == from)
                .map(|it| Attachment { space, ..*it });
            segment.attachments.extend(copies.collect::<Vec<_>>());
        }
    }

    pub(super) fn end_space(&self, space: u64) {
        self.detach(|attachment| attachment.space == space);
    }

    fn detach(&self, matches: impl Fn(&Attachment) -> bool) {
        self.by_id.borrow_mut().retain(|_, segment| {
            segment.attachments.retain(|attachment| !matches(attachment));
            !(segment.is_removed && segment.attachments.is_empty())
        });
    }
}

impl crate::linux::kernel::Kernel {
    /// Returns the real descriptors of all memory that programs can map and change.
    pub(crate) fn memory_files(&self) -> Vec<c_int> {
        let segments = self.programs.segments.by_id.borrow();
        segments.values().map(|segment| segment.memory.as_raw_fd()).chain(self.files.memory_files()).collect()
    }
}

impl Object for Segment {
    fn permissions(&self) -> &Permissions {
        &self.status.permissions
    }

    fn size(&self) -> u64 {
        self.status.size
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn shmget(&self, key: c_int, size: u64, flags: Flags) -> Result {
        ensure(!flags.has(libc::SHM_HUGETLB), libc::ENOMEM)?;
        self.kernel.programs.segments.get(self.process, key, size, flags, |permissions| {
            let memory = memory_file()?;
            memory.set_len(size)?;
            let status =
                Status { permissions, size, changed_at: now(), creator: self.process.pid, ..zeroed() };
            Ok(Segment { status, memory, attachments: Vec::new(), is_removed: false })
        })
    }

    pub(in crate::linux::kernel) fn shmat(&self, id: c_int, address: u64, flags: Flags) -> Result {
        known_flags("shmat", flags.0, libc::SHM_RDONLY | libc::SHM_RND)?;
        let address = if flags.has(libc::SHM_RND) { address - address % page_size() } else { address };
        let (mut segment, writes) = (self.kernel.programs.segments.at(id)?, !flags.has(libc::SHM_RDONLY));
        segment.permissions().check(self.process, if writes { READ | WRITE } else { READ })?;
        let access = libc::PROT_READ | if writes { libc::PROT_WRITE } else { 0 };
        let kind = libc::MAP_SHARED | if address == 0 { 0 } else { libc::MAP_FIXED_NOREPLACE };
        let fd = segment.memory.as_raw_fd() as u64;
        let start = self
            .memory
            .change(libc::SYS_mmap, [address, segment.size(), access as u64, kind as u64, fd, 0])?;
        segment
            .attachments
            .push(Attachment { space: self.process.family.space.get(), address: start as u64 });
        segment.status = Status { attached_at: now(), last_user: self.process.pid, ..segment.status };
        Ok(start)
    }

    pub(in crate::linux::kernel) fn shmdt(&self, address: u64) -> Result {
        let segments = &self.kernel.programs.segments;
        let own = Attachment { space: self.process.family.space.get(), address };
        let found = segments.by_id.borrow_mut().values_mut().find(|it| it.attachments.contains(&own)).map(
            |segment| {
                segment.status = Status { detached_at: now(), last_user: self.process.pid, ..segment.status };
                segment.size()
            },
        );
        let Some(length) = found else { return errno(libc::EINVAL) };
        segments.detach(|attachment| *attachment == own);
        self.memory.change(libc::SYS_munmap, [address, length, 0, 0, 0, 0])
    }

    pub(in crate::linux::kernel) fn shmctl(
        &self,
        id: c_int,
        command: c_int,
        status: Ptr<Status>,
    ) -> Result<()> {
        let segments = &self.kernel.programs.segments;
        match command {
            libc::IPC_STAT => {
                let segment = segments.at(id)?;
                segment.permissions().check(self.process, READ)?;
                self.memory.put(status, &Status { attachments: segment.attachments.len(), ..segment.status })
            }
            libc::IPC_SET => {
                segments.at(id)?.status.permissions.set(self.process, self.memory.get(status)?.permissions)
            }
            libc::IPC_RMID => {
                let mut segment = segments.at(id)?;
                segment.permissions().check_owner(self.process)?;
                segment.status.permissions.key = libc::IPC_PRIVATE;
                segment.is_removed = true;
                drop(segment);
                segments.detach(|_| false);
                Ok(())
            }
            // No page is ever swapped out.
            libc::SHM_LOCK | libc::SHM_UNLOCK => segments.at(id)?.permissions().check_owner(self.process),
            _ => absent(format!("shmctl with the command {command}"), libc::EINVAL),
        }
    }
}
