//! Passing a copy of a real process to another tracer: a fork of the simulator.

use libc::pid_t;

use super::{Call, OPTIONS, Tracee, image};
use crate::linux::kernel::Result;

impl Tracee {
    /// Creates a copy that waits until `tracer` takes it over. It ends with the thread that has started the original.
    pub(in super::super) fn copy_for(&self, tracer: pid_t) -> Result<pid_t> {
        let copy = self.copy()?;
        copy.call(libc::SYS_prctl, [libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64, 0, 0, 0, 0])?;
        // Yama only lets ancestors trace a process unless it names another. Without Yama the call fails.
        _ = copy.call(libc::SYS_prctl, [libc::PR_SET_PTRACER as u64, tracer as u64, 0, 0, 0, 0]);
        // While it is not traced it waits in `ppoll`, before a breakpoint: no code of the program can reach Linux.
        copy.set_registers(&self.initial.calling(image::CALL, Call::new(libc::SYS_ppoll, [])))?;
        // SAFETY: only has numbers.
        unsafe { copy.request(libc::PTRACE_DETACH as u64, 0, 0) }?;
        copy.disown();
        Ok(copy.pid())
    }

    /// Continues with a copy from [`copy_for`](Self::copy_for), and restores what a fork does not inherit.
    pub(in super::super) fn take_over(&self, copy: pid_t) -> Result<()> {
        self.pid.set(copy);
        self.cpu.inherit(&self.cpu);
        let (had_breakpoints, breakpoints) = (self.has_breakpoints(), self.breakpoints.take());
        // SAFETY: these requests only have numbers.
        unsafe {
            self.request(libc::PTRACE_SEIZE as u64, 0, OPTIONS)?;
            self.request(libc::PTRACE_INTERRUPT as u64, 0, 0)?;
        }
        self.next_stop()?;
        if had_breakpoints {
            self.set_breakpoints(breakpoints)?;
        }
        self.launcher.start_ticks(self)
    }

    /// Leaves the pid alone from now on.
    pub(in super::super) fn disown(&self) {
        self.has_ended.set(true);
    }
}
