//! Tracks and reports the CPU time and memory that simulated processes use.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::rc::Rc;
use std::time::Duration;

use super::abi::{Flags, Ptr, c_struct, zeroed};
use super::clock::Clock;
use super::credentials::Capability;
use super::failure::{Failure, Result, absent, errno};
use super::identity::MEMORY;
use super::memory::{Buffer, Memory, timeval_of, total};
use super::{Caller, Kernel, Process, Signal, Thread};
use crate::model::collect::CollectByInsert;

/// The sizes of an address space, in bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct MemoryUse {
    pub(crate) reserved: u64,
    /// The private pages that were written. Which pages of files are in memory depends on the host, so they do not count.
    pub(crate) resident: u64,
}

/// What a linked process reports: its heap is that of the test, and cannot be told apart.
const LINKED: MemoryUse = MemoryUse { reserved: 256 << 20, resident: 16 << 20 };

/// What `getrusage` reports besides the CPU time.
#[derive(Clone, Default)]
pub(super) struct Counters {
    pub(super) waits: Cell<u64>,
    most_resident: Cell<u64>,
}

impl Counters {
    pub(super) fn add(&self, other: &Counters) {
        self.waits.update(|waits| waits + other.waits.get());
        self.most_resident.update(|most| most.max(other.most_resident.get()));
    }

    pub(super) fn rusage(&self, time: Duration) -> Rusage {
        Rusage {
            user: timeval_of(time),
            kilobytes: self.most_resident.get() >> 10,
            waits: self.waits.get(),
            ..zeroed()
        }
    }
}

c_struct! {
    pub(super) struct Rusage {
        user: libc::timeval,
        system: libc::timeval,
        kilobytes: u64,
        uncounted: [u64; 11],
        waits: u64,
        preemptions: u64,
    }
}

impl Process {
    /// Returns the address space of an executable that has not ended.
    pub(crate) fn memory(&self) -> Option<Rc<dyn Memory>> {
        self.family.memory.borrow().as_ref().filter(|_| !self.has_ended.get())?.upgrade()
    }

    pub(crate) fn memory_use(&self) -> MemoryUse {
        let sizes =
            if self.is_linked() { LINKED } else { self.memory().map(|it| it.sizes()).unwrap_or_default() };
        self.family.counters.most_resident.update(|most| most.max(sizes.resident));
        sizes
    }

    /// Adds virtual CPU time to a thread and its process. Enforces `RLIMIT_CPU` whenever the
    /// process's total passes a full second.
    pub(crate) fn add_processor_time(&self, thread: &Thread, time: Duration) {
        thread.used.update(|used| used + time);
        let before = self.family.used.replace(self.family.used.get() + time);
        let (seconds, [soft, hard]) = ((before + time).as_secs(), self.limits.get(libc::RLIMIT_CPU as usize));
        if seconds > before.as_secs() && seconds >= soft {
            self.send(Signal::of_kernel(if seconds >= hard { libc::SIGKILL } else { libc::SIGXCPU }), None);
        }
    }
}

impl Kernel {
    /// Returns the bytes of memory that the node may use.
    pub(crate) fn memory_total(&self) -> u64 {
        self.programs.memory.get().unwrap_or(MEMORY)
    }

    /// Returns the sum of the resident sizes, at most the total.
    pub(crate) fn memory_used(&self) -> u64 {
        let spaces: BTreeMap<_, _> =
            self.programs.all().into_iter().map(|it| (it.family.space.get(), it)).collect_by_insert();
        spaces
            .values()
            .map(|it| it.memory_use().resident)
            .sum::<u64>()
            .max(LINKED.resident)
            .min(self.memory_total())
    }
}

impl Caller<'_> {
    /// Returns the CPU time stored in `used`. Linked processes do not track CPU time, so they get
    /// the monotonic clock instead.
    pub(super) async fn processor_time(&self, used: &Cell<Duration>) -> Duration {
        if self.process.is_linked() { self.read_clock(Clock::Monotonic).await } else { used.get() }
    }

    pub(super) async fn getrusage(&self, who: c_int, out: Ptr<Rusage>) -> Result<()> {
        let family = &self.process.family;
        self.process.memory_use();
        let usage = match who {
            libc::RUSAGE_SELF => family.counters.rusage(self.processor_time(&family.used).await),
            libc::RUSAGE_THREAD => Rusage {
                waits: self.thread.waits.get(),
                ..family.counters.rusage(self.processor_time(&self.thread.used).await)
            },
            libc::RUSAGE_CHILDREN => family.counters_of_children.rusage(family.used_by_children.get()),
            _ => return errno(libc::EINVAL),
        };
        self.memory.put(out, &usage)
    }

    pub(super) async fn times(&self, out: Ptr<[i64; 4]>) -> Result {
        let ticks = |time: Duration| time.as_millis() as i64 / 10;
        let own = ticks(self.processor_time(&self.process.family.used).await);
        let children = ticks(self.process.family.used_by_children.get());
        self.memory.put_optional(out, &[own, 0, children, 0]).map(|()| ticks(Clock::Monotonic.now()))
    }

    pub(super) fn madvise(&self, advice: c_int) -> Result {
        const MADV_SOFT_OFFLINE: c_int = 101;
        match advice {
            // These two take real pages of the machine out of use.
            libc::MADV_HWPOISON | MADV_SOFT_OFFLINE => {
                absent("madvise with MADV_HWPOISON or MADV_SOFT_OFFLINE", libc::EINVAL)
            }
            _ => Err(Failure::Native),
        }
    }

    /// Answers `process_vm_readv` and `process_vm_writev`.
    pub(super) fn process_vm(
        &self,
        pid: libc::pid_t,
        own: &[Buffer],
        other: &[Buffer],
        flags: Flags,
        writes: bool,
    ) -> Result {
        flags.allow(0)?;
        let process = self.process_of(pid)?;
        self.process.check_control(&process, Capability::SysPtrace)?;
        let Some(memory) = process.memory() else { return errno(libc::ESRCH) };
        match writes {
            true => memory.scatter(other, &self.memory.gather(own)?)?,
            false => self.memory.scatter(own, &memory.gather(other)?)?,
        }
        Ok(total(own).min(total(other)) as i64)
    }
}
