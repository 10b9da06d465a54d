//! `prctl` and `personality`.

use std::cell::Cell;
use std::ffi::c_int;
use std::time::Duration;

use super::Caller;
use super::credentials::{ALL_CAPABILITIES, Capability};
use super::failure::{Result, absent, ensure, errno};
use super::preemption::POINTS_PASSED;
use crate::linux::timing::TIMER_SLACK;

const PR_SET_VMA: c_int = 0x5356_4d41;
const PR_GET_AUXV: c_int = 0x4155_5856;
const SECBIT_KEEP_CAPS: u64 = 1 << 4;

/// Settings that a child inherits. What they ask for holds anyway: a node has no core files, no setuid programs, no huge
/// pages and no random addresses.
#[derive(Clone, Default)]
pub(super) struct Switches {
    pub(super) is_undumpable: Cell<bool>,
    pub(super) has_no_new_privileges: Cell<bool>,
    has_no_huge_pages: Cell<bool>,
    persona: Cell<c_int>,
}

fn boolean(value: u64) -> Result<bool> {
    ensure(value <= 1, libc::EINVAL).map(|()| value == 1)
}

/// Returns the set that has one capability.
fn capability(number: u64) -> Result<u64> {
    ensure(number < ALL_CAPABILITIES.count_ones().into(), libc::EINVAL).map(|()| 1 << number)
}

impl Caller<'_> {
    pub(super) async fn prctl(&self, option: c_int, second: u64, third: u64) -> Result {
        let (family, switches) = (&self.process.family, &self.process.family.switches);
        match option {
            POINTS_PASSED => return self.points_passed().await,
            libc::PR_SET_NAME => self
                .thread
                .set_name(&self.memory.text(second, 16).or_else(|_| self.memory.bytes(second, 15))?),
            libc::PR_GET_NAME => self.memory.put(second, &self.thread.name.get())?,
            libc::PR_SET_PDEATHSIG if second > 64 => return errno(libc::EINVAL),
            libc::PR_SET_PDEATHSIG => family.death_signal.set(second as c_int),
            libc::PR_GET_PDEATHSIG => self.memory.put(second, &family.death_signal.get())?,
            libc::PR_SET_CHILD_SUBREAPER => family.is_subreaper.set(second != 0),
            libc::PR_GET_CHILD_SUBREAPER => {
                self.memory.put(second, &c_int::from(family.is_subreaper.get()))?
            }
            libc::PR_SET_DUMPABLE => switches.is_undumpable.set(!boolean(second)?),
            libc::PR_GET_DUMPABLE => return Ok((!switches.is_undumpable.get()).into()),
            libc::PR_SET_NO_NEW_PRIVS if second != 1 => return errno(libc::EINVAL),
            libc::PR_SET_NO_NEW_PRIVS => switches.has_no_new_privileges.set(true),
            libc::PR_GET_NO_NEW_PRIVS => return Ok(switches.has_no_new_privileges.get().into()),
            libc::PR_SET_THP_DISABLE => switches.has_no_huge_pages.set(second != 0),
            libc::PR_GET_THP_DISABLE => return Ok(switches.has_no_huge_pages.get().into()),
            libc::PR_SET_TIMERSLACK => {
                self.thread.slack.set((second > 0).then(|| Duration::from_nanos(second)))
            }
            libc::PR_GET_TIMERSLACK => {
                return Ok(self.thread.slack.get().unwrap_or(TIMER_SLACK).as_nanos() as i64);
            }
            // No filter can be installed, and Linux has only one kind of timing.
            libc::PR_GET_SECCOMP | libc::PR_GET_TIMING => {}
            libc::PR_SET_SECCOMP => return absent("prctl with PR_SET_SECCOMP", libc::EINVAL),
            // Runtimes try these routinely, and many kernels lack them.
            PR_SET_VMA | PR_GET_AUXV | libc::PR_SET_PTRACER => return errno(libc::EINVAL),
            _ => return self.prctl_for_capabilities(option, second, third),
        }
        Ok(0)
    }

    fn prctl_for_capabilities(&self, option: c_int, second: u64, third: u64) -> Result {
        let mut sets = self.process.identity.get().capabilities;
        match option {
            libc::PR_CAPBSET_DROP | libc::PR_SET_SECUREBITS
                if !self.process.is_capable(Capability::Setpcap) =>
            {
                return errno(libc::EPERM);
            }
            libc::PR_CAPBSET_READ => return Ok((sets.bounding & capability(second)? != 0).into()),
            libc::PR_CAPBSET_DROP => sets.bounding &= !capability(second)?,
            libc::PR_GET_KEEPCAPS => return Ok(sets.are_kept.into()),
            libc::PR_SET_KEEPCAPS => sets.are_kept = boolean(second)?,
            libc::PR_GET_SECUREBITS => return Ok(if sets.are_kept { SECBIT_KEEP_CAPS as i64 } else { 0 }),
            libc::PR_SET_SECUREBITS if second & !SECBIT_KEEP_CAPS == 0 => sets.are_kept = second != 0,
            libc::PR_CAP_AMBIENT => match second as c_int {
                libc::PR_CAP_AMBIENT_IS_SET => return Ok((sets.ambient & capability(third)? != 0).into()),
                libc::PR_CAP_AMBIENT_RAISE => {
                    ensure(sets.permitted & sets.inheritable & capability(third)? != 0, libc::EPERM)?;
                    sets.ambient |= capability(third)?;
                }
                libc::PR_CAP_AMBIENT_LOWER => sets.ambient &= !capability(third)?,
                libc::PR_CAP_AMBIENT_CLEAR_ALL => sets.ambient = 0,
                _ => return errno(libc::EINVAL),
            },
            _ => return absent(format!("prctl with the option {option}"), libc::EINVAL),
        }
        self.process.set_capabilities(sets);
        Ok(0)
    }

    pub(super) fn personality(&self, persona: c_int) -> Result {
        let own = &self.process.family.switches.persona;
        match persona {
            -1 => Ok(own.get().into()),
            0 | libc::ADDR_NO_RANDOMIZE => Ok(own.replace(persona).into()),
            _ => absent(format!("the personality {persona:#x}"), libc::EINVAL),
        }
    }
}
