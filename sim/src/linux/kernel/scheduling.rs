//! Thread CPU affinities, priorities and scheduling policies. One thread runs at a time, in an
//! order that is valid under any of these settings.

use std::ffi::c_int;
use std::ops::RangeInclusive;
use std::time::Duration;

use libc::pid_t;

use super::abi::Ptr;
use super::credentials::Capability;
use super::failure::{Result, absent, ensure, errno};
use super::memory::timespec_of;
use super::process::Task;
use super::{Caller, Thread};

pub(super) fn priority_range(policy: c_int) -> Result<RangeInclusive<i64>> {
    match policy {
        libc::SCHED_FIFO | libc::SCHED_RR => Ok(1..=99),
        libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE => Ok(0..=0),
        _ => errno(libc::EINVAL),
    }
}

impl Thread {
    /// Returns the CPU that the thread runs on, which is the first CPU in its affinity mask.
    pub(crate) fn processor(&self) -> u32 {
        self.avoided_processors.get().trailing_ones()
    }
}

impl super::Kernel {
    pub(crate) fn processors(&self) -> u32 {
        self.programs.processors.get().max(1)
    }

    /// Sets the number of CPUs that linked processes have.
    pub(crate) fn set_processors(&self, count: usize) {
        self.programs.processors.set(count.min(64) as u32);
    }
}

impl Caller<'_> {
    /// Returns the number of CPUs that the node reports, at most 64.
    pub(crate) fn processors(&self) -> u32 {
        self.kernel.processors()
    }

    fn all_processors(&self) -> u64 {
        u64::MAX >> (64 - self.processors())
    }

    pub(crate) fn affinity(&self, thread: &Thread) -> u64 {
        self.all_processors() & !thread.avoided_processors.get()
    }

    /// Returns a thread whose scheduling the caller may change.
    fn controlled(&self, tid: pid_t) -> Result<Task> {
        let task = self.task(tid)?;
        self.process.check_control(&task.process, Capability::SysNice).map(|()| task)
    }

    pub(super) fn sched_getaffinity(&self, tid: pid_t, size: u32, out: Ptr<u64>) -> Result {
        ensure(size >= 8 && size.is_multiple_of(8), libc::EINVAL)?;
        self.memory.put(out, &self.affinity(&self.task(tid)?.thread)).map(|()| 8)
    }

    pub(super) fn sched_setaffinity(&self, tid: pid_t, size: u32, set: Ptr<u8>) -> Result<()> {
        let bytes = self.memory.bytes(set, size.min(8) as usize)?;
        let set = bytes.iter().rev().fold(0, |set, byte| set << 8 | u64::from(*byte));
        let thread = self.controlled(tid)?.thread;
        ensure(set & self.all_processors() != 0, libc::EINVAL).map(|()| thread.avoided_processors.set(!set))
    }

    pub(super) fn getcpu(&self, processor: Ptr<u32>, node: Ptr<u32>) -> Result<()> {
        self.memory.put_optional(processor, &self.thread.processor())?;
        self.memory.put_optional(node, &0)
    }

    /// Returns one thread, or those of a process group or of a user, as `getpriority` names them.
    fn selected(&self, which: u32, who: pid_t) -> Result<Vec<Task>> {
        let mut tasks = self.tasks();
        match which as _ {
            libc::PRIO_PROCESS => tasks = vec![self.task(who)?],
            libc::PRIO_PGRP => {
                let group = if who == 0 { self.process.family.group.get() } else { who };
                tasks.retain(|it| it.process.family.group.get() == group);
            }
            libc::PRIO_USER => {
                let user = if who == 0 { self.process.identity.get().uids.real } else { who as u32 };
                tasks.retain(|it| it.process.identity.get().uids.real == user);
            }
            _ => return errno(libc::EINVAL),
        }
        ensure(!tasks.is_empty(), libc::ESRCH).map(|()| tasks)
    }

    pub(super) fn getpriority(&self, which: u32, who: pid_t) -> Result {
        Ok(self
            .selected(which, who)?
            .iter()
            .map(|it| 20 - it.thread.niceness.get())
            .fold(0, c_int::max)
            .into())
    }

    pub(super) fn setpriority(&self, which: u32, who: pid_t, niceness: c_int) -> Result<()> {
        let niceness = niceness.clamp(-20, 19);
        for Task { process, thread } in self.selected(which, who)? {
            self.process.check_control(&process, Capability::SysNice)?;
            let is_allowed = (20 - niceness) as u64 <= process.limits.get(libc::RLIMIT_NICE as usize)[0];
            ensure(
                niceness >= thread.niceness.get()
                    || is_allowed
                    || self.process.is_capable(Capability::SysNice),
                libc::EACCES,
            )?;
            thread.niceness.set(niceness);
        }
        Ok(())
    }

    /// Unlike in `getpriority`, `which` counts from 1.
    pub(super) fn ioprio_get(&self, which: u32, who: pid_t) -> Result {
        let tasks = self.selected(which.wrapping_sub(1), who)?;
        Ok(tasks.iter().map(|it| it.thread.io_priority.get()).fold(u32::MAX, u32::min).into())
    }

    /// A disk has no queue to order, like one of Linux without an I/O scheduler.
    pub(super) fn ioprio_set(&self, which: u32, who: pid_t, priority: u32) -> Result<()> {
        const REAL_TIME: u32 = 1;
        const IDLE: u32 = 3;
        let class = priority >> 13;
        ensure(class <= IDLE && (class > 0 || priority == 0), libc::EINVAL)?;
        ensure(class != REAL_TIME || self.process.is_capable(Capability::SysNice), libc::EPERM)?;
        self.selected(which.wrapping_sub(1), who)?.iter().try_for_each(|Task { process, thread }| {
            self.process
                .check_control(process, Capability::SysNice)
                .map(|()| thread.io_priority.set(priority))
        })
    }

    pub(super) fn sched_getscheduler(&self, tid: pid_t) -> Result {
        ensure(tid >= 0, libc::EINVAL)?;
        Ok(self.task(tid)?.thread.policy.get().into())
    }

    pub(super) fn sched_setscheduler(&self, tid: pid_t, policy: c_int, priority: Ptr<c_int>) -> Result<()> {
        ensure(tid >= 0 && !priority.is_null(), libc::EINVAL)?;
        let (priority, thread) = (self.memory.get(priority)?, self.controlled(tid)?.thread);
        ensure(
            priority_range(policy & !libc::SCHED_RESET_ON_FORK)?.contains(&priority.into()),
            libc::EINVAL,
        )?;
        if priority > 0 {
            return if self.process.is_linked() {
                errno(libc::EPERM)
            } else {
                absent("real-time scheduling", libc::EPERM)
            };
        }
        thread.policy.set(policy);
        Ok(())
    }

    pub(super) fn sched_rr_get_interval(&self, tid: pid_t, out: Ptr<libc::timespec>) -> Result<()> {
        self.sched_getscheduler(tid)?;
        self.memory.put(out, &timespec_of(Duration::from_millis(4)))
    }
}
