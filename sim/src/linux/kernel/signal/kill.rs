//! `kill` and its relatives.

use std::ffi::c_int;

use libc::pid_t;

use super::{Signal, stops};
use crate::linux::kernel::abi::{Ptr, c_struct};
use crate::linux::kernel::credentials::Capability;
use crate::linux::kernel::failure::{Result, ensure, errno, refuse};
use crate::linux::kernel::programs::INIT;
use crate::linux::kernel::{Caller, Process};

c_struct! {
    /// The beginning of a `siginfo_t` that a sender gives.
    pub(in crate::linux::kernel) struct InfoHead { signal: c_int, errno: c_int, code: c_int, padding: u32, pid: pid_t, user: u32, value: u64 }
}

impl Caller<'_> {
    /// Returns the real user of the sender of a signal; the caller's if the sender is gone.
    pub(crate) fn user_of(&self, signal: Signal) -> u32 {
        match signal.code {
            libc::SI_KERNEL | libc::SI_TIMER => 0,
            _ => {
                self.kernel
                    .programs
                    .get(signal.sender)
                    .as_ref()
                    .unwrap_or(self.process)
                    .identity
                    .get()
                    .uids
                    .real
            }
        }
    }

    /// Succeeds if any of the processes that `pid` selects has got the signal.
    pub(in crate::linux::kernel) fn kill(
        &self,
        pid: pid_t,
        signal: c_int,
        info: Ptr<InfoHead>,
    ) -> Result<()> {
        ensure(
            pid != INIT || self.process.is_linked() || self.kernel.programs.get(INIT).is_some(),
            libc::EPERM,
        )?;
        let mut targets = self.processes();
        match pid {
            0 => targets.retain(|it| it.family.group == self.process.family.group),
            -1 => targets.retain(|it| it.pid != self.process.pid && it.pid != INIT),
            ..0 => targets.retain(|it| it.family.group.get() == pid.wrapping_neg()),
            _ => targets = vec![self.process_of(pid)?],
        }
        targets
            .iter()
            .map(|target| self.send_signal(target, None, signal, info))
            .fold(errno(libc::ESRCH), Result::or)
    }

    pub(in crate::linux::kernel) fn tgkill(
        &self,
        pid: Option<pid_t>,
        tid: pid_t,
        signal: c_int,
        info: Ptr<InfoHead>,
    ) -> Result<()> {
        ensure(tid > 0 && pid.is_none_or(|pid| pid > 0), libc::EINVAL)?;
        let task = self.task(tid)?;
        ensure(pid.is_none_or(|pid| pid == task.process.pid), libc::ESRCH)?;
        self.send_signal(&task.process, Some(task.thread.tid), signal, info)
    }

    fn send_signal(
        &self,
        target: &Process,
        tid: Option<pid_t>,
        number: c_int,
        info: Ptr<InfoHead>,
    ) -> Result<()> {
        ensure((0..=64).contains(&number), libc::EINVAL)?;
        if number != libc::SIGCONT || target.family.session != self.process.family.session {
            self.process.check_control(target, Capability::Kill)?;
        }
        if target.is_linked()
            && stops(number)
            && target.signals.action(number).handler == libc::SIG_DFL as u64
        {
            return refuse("a signal that stops the process: nothing would continue it; use World::pause");
        }
        let info = self.memory.get_optional(info)?;
        let code = info.map_or(if tid.is_some() { libc::SI_TKILL } else { libc::SI_USER }, |info| info.code);
        // Signal 0 only checks that the process exists.
        if number != 0 {
            let value = info.map_or(0, |info| info.value);
            self.kernel.signal(target, Signal { number, code, sender: self.process.pid, value }, tid);
        }
        Ok(())
    }
}
