//! The process credentials (pid, uid and gid) that a Unix socket passes to its peer.

use crate::linux::kernel::Caller;
use crate::linux::kernel::abi::{c_struct, from_bytes};
use crate::linux::kernel::credentials::{Capability, Id};
use crate::linux::kernel::failure::{Result, ensure, errno};

c_struct! {
    /// A `ucred`.
    #[derive(PartialEq, Eq)]
    pub(in crate::linux::kernel) struct Credentials { pid: libc::pid_t, user: u32, group: u32 }
}

impl Credentials {
    pub(super) const NONE: Credentials = Credentials { pid: 0, user: u32::MAX, group: u32::MAX };

    /// Returns those for `SO_PEERCRED`.
    pub(super) fn effective(caller: &Caller<'_>) -> Credentials {
        Credentials {
            pid: caller.process.pid,
            user: caller.ids(Id::User).effective,
            group: caller.ids(Id::Group).effective,
        }
    }

    /// Returns those of a message that names none.
    pub(super) fn real(caller: &Caller<'_>) -> Credentials {
        Credentials {
            pid: caller.process.pid,
            user: caller.ids(Id::User).real,
            group: caller.ids(Id::Group).real,
        }
    }

    /// Checks the content of `SCM_CREDENTIALS`.
    pub(in crate::linux::kernel) fn claimed(caller: &Caller<'_>, bytes: &[u8]) -> Result<Credentials> {
        let claimed = from_bytes::<Credentials>(bytes).filter(|_| bytes.len() == size_of::<Credentials>());
        let Some(claimed @ Credentials { pid, user, group }) = claimed else { return errno(libc::EINVAL) };
        ensure(pid == caller.process.pid || caller.process.is_capable(Capability::SysAdmin), libc::EPERM)?;
        ensure(caller.may_take(Id::User, user) && caller.may_take(Id::Group, group), libc::EPERM)?;
        caller.process_of(pid).map(|_| claimed)
    }
}
