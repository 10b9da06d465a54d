//! The limits of a process on its resources.

use std::cell::Cell;

use super::Caller;
use super::abi::Ptr;
use super::credentials::Capability;
use super::failure::{Result, ensure, errno, refuse};

/// The default of `fs.nr_open`.
const MAX_FILES: u64 = 1 << 20;

/// The soft and the hard limit of each resource.
#[derive(Clone)]
pub(crate) struct Limits([Cell<[u64; 2]>; 16]);

impl Default for Limits {
    fn default() -> Limits {
        let limits = Limits([const { Cell::new([u64::MAX; 2]) }; 16]);
        limits.0[libc::RLIMIT_STACK as usize].set([8 << 20, u64::MAX]);
        limits.0[libc::RLIMIT_CORE as usize].set([0, u64::MAX]);
        limits.0[libc::RLIMIT_NOFILE as usize].set([1 << 16, MAX_FILES]);
        limits.0[libc::RLIMIT_RTPRIO as usize].set([0, 0]);
        limits
    }
}

impl Limits {
    /// Returns the soft and the hard limit.
    pub(crate) fn get(&self, resource: usize) -> [u64; 2] {
        self.0[resource].get()
    }

    pub(super) fn set(&self, limit: &crate::model::container::Limit) {
        let most = if limit.resource == libc::RLIMIT_NOFILE as usize { MAX_FILES } else { u64::MAX };
        self.0[limit.resource].set([limit.soft.min(most), limit.hard.min(most)]);
    }

    pub(super) fn open_files(&self) -> u64 {
        self.0[libc::RLIMIT_NOFILE as usize].get()[0]
    }

    pub(super) fn stack(&self) -> u64 {
        self.0[libc::RLIMIT_STACK as usize].get()[0]
    }

    pub(super) fn threads(&self) -> u64 {
        self.0[libc::RLIMIT_NPROC as usize].get()[0]
    }

    pub(super) fn file_size(&self) -> u64 {
        self.0[libc::RLIMIT_FSIZE as usize].get()[0]
    }
}

impl Caller<'_> {
    pub(super) fn prlimit64(
        &self,
        pid: libc::pid_t,
        resource: u32,
        new: Ptr<[u64; 2]>,
        old: Ptr<[u64; 2]>,
    ) -> Result<()> {
        let process = self.process_of(pid)?;
        self.process.check_control(&process, Capability::SysResource)?;
        let Some(limit) = process.limits.0.get(resource as usize) else { return errno(libc::EINVAL) };
        let [old_soft, old_hard] = limit.get();
        if let Some([soft, hard]) = self.memory.get_optional(new)? {
            ensure(soft <= hard, libc::EINVAL)?;
            ensure(hard <= old_hard || self.process.is_capable(Capability::SysResource), libc::EPERM)?;
            match resource as _ {
                libc::RLIMIT_NOFILE => ensure(hard <= MAX_FILES, libc::EPERM)?,
                libc::RLIMIT_CPU | libc::RLIMIT_DATA | libc::RLIMIT_AS | libc::RLIMIT_NPROC
                    if soft < old_soft && process.is_linked() =>
                {
                    return refuse(
                        "setrlimit with a lower limit for memory, CPU time or threads: these are not counted",
                    );
                }
                _ => {}
            }
            limit.set([soft, hard]);
        }
        self.memory.put_optional(old, &[old_soft, old_hard])
    }
}
