//! Measures and limits the host CPU time and memory that traced processes use. The samples are not
//! deterministic, so they may abort a run but never influence it otherwise.
#![expect(unsafe_code, reason = "reads clocks of the operating system")]

use std::cell::Cell;
use std::cmp::Reverse;
use std::time::Duration;

use super::raw::call;
use super::thread::Thread;
use super::tracee::Tracee;
use crate::engine::executables::{Resource, Usage};
use crate::engine::with_world;

/// A process's memory use is sampled each time the process has used this much CPU time.
const MEMORY_INTERVAL: Duration = Duration::from_millis(20);
/// Counting pages is slow. After this many counts, a program sees a new size only once in [`RECOUNT`] virtual nanoseconds.
const FREE_COUNTS: u32 = 64;
const RECOUNT: u64 = 250_000_000;
/// After this many counts, a size that has been steady is trusted for as long again, up to [`MAX_TRUST`] nanoseconds, unless the
/// mappings change. Redis asks ten times a second.
const POLLING_COUNTS: u32 = 6;
const MAX_TRUST: u64 = 2_000_000_000;
const MEBIBYTE: u64 = 1 << 20;

/// The last samples of a real process.
#[derive(Default)]
pub(super) struct Meter {
    time: Cell<Duration>,
    /// The process's private and shared memory at the last sample.
    memory: Cell<u64>,
    /// The process's CPU time at the last memory sample.
    memory_read_at: Cell<Duration>,
    /// The size that programs see, how often it was counted, and the virtual time of the last count.
    resident: Cell<u64>,
    counts: Cell<u32>,
    counted_at: Cell<u64>,
    /// The bytes of all mappings at that count, and the time of the last count with another result.
    reserved: Cell<u64>,
    changed_at: Cell<u64>,
}

/// Reads a real clock; zero if it is gone.
fn read_clock(clock: libc::clockid_t) -> Duration {
    let mut time = [0_u64; 2];
    // SAFETY: room for a `timespec`.
    _ = unsafe { call(libc::SYS_clock_gettime, [clock as u64, time.as_mut_ptr() as u64]) };
    Duration::new(time[0], time[1] as u32)
}

pub(super) fn processor_time(tracee: &Tracee) -> Duration {
    // The id of the clock of a process.
    read_clock(!tracee.pid() << 3 | 2)
}

/// Returns the sum of some sizes in a file of the real `/proc`, in bytes; `None` if one is missing.
fn sizes(tracee: &Tracee, file: &str, labels: &[&str]) -> Option<u64> {
    let text = std::fs::read_to_string(tracee.proc_file(file).ok()?).ok()?;
    let size = |label: &&str| {
        text.lines().find_map(|line| line.strip_prefix(label)?.strip_suffix("kB")?.trim().parse::<u64>().ok())
    };
    labels.iter().map(size).sum::<Option<u64>>().map(|kilobytes| kilobytes << 10)
}

impl Meter {
    /// Resets the CPU time samples after the process was replaced by a fork, whose CPU time starts
    /// at zero.
    pub(super) fn restart(&self) {
        self.time.take();
        self.memory_read_at.take();
    }

    pub(super) fn has_sample(&self) -> bool {
        !self.time.get().is_zero()
    }

    /// Makes the next sample read the memory.
    pub(super) fn expire(&self) {
        self.memory.set(0);
    }

    /// Returns the size of the private pages that were written, in whole mebibytes. It follows from the run alone.
    pub(super) fn resident(&self, tracee: &Tracee, reserved: u64) -> u64 {
        let now = with_world(|world| world.now);
        let interval = match self.counted_at.get() - self.changed_at.get() {
            steady @ RECOUNT.. if self.counts.get() >= POLLING_COUNTS && reserved == self.reserved.get() => {
                steady.min(MAX_TRUST)
            }
            _ if self.counts.get() < FREE_COUNTS => 0,
            _ => RECOUNT,
        };
        if now >= self.counted_at.get() + interval {
            self.reserved.set(reserved);
            self.counts.update(|counts| counts.saturating_add(1));
            self.counted_at.set(now);
            // Unlike the counters in `status`, these are exact.
            let size = sizes(tracee, "smaps_rollup", &["Anonymous:", "Swap:"]).unwrap_or(MEBIBYTE);
            let size = size.saturating_sub(tracee.trap_pages.borrow().copied_bytes());
            if self.resident.replace(size.next_multiple_of(MEBIBYTE)) != self.resident.get() {
                self.changed_at.set(now);
            }
        }
        self.resident.get()
    }
}

impl Thread {
    /// Charges the time since the last sample to this thread's program. Describes a limit that is exceeded.
    pub(super) fn measure(&self) -> Option<String> {
        #[cfg(target_arch = "x86_64")]
        if with_world(|world| world.rules.owns_thread) {
            super::arch::match_counter_mode();
        }
        let (meter, tracee) = (&self.space.meter, &self.space.tracee);
        let (own, time) = (read_clock(libc::CLOCK_THREAD_CPUTIME_ID), processor_time(tracee));
        let reads_memory = meter.memory.get() == 0 || time >= meter.memory_read_at.get() + MEMORY_INTERVAL;
        if reads_memory {
            meter.memory_read_at.set(time);
            meter.memory.set(sizes(tracee, "status", &["RssAnon:", "RssShmem:", "VmSwap:"]).unwrap_or(0));
        }
        let lacks_memory = reads_memory && self.lacks_memory();
        let role = self.machine.role_of(&self.process);
        with_world(|world| {
            let (node, program) = (world.node_name(self.process.node).to_owned(), self.process.command());
            let (accounts, now) = (&mut world.executables, Duration::from_nanos(world.now));
            let all = &mut accounts.report.usage;
            let known = all
                .iter()
                .position(|it| it.node == node && it.program == program && it.role == role)
                .map(|index| all.remove(index));
            let mut usage =
                known.unwrap_or_else(|| Usage { node: node.clone(), program, role, ..Usage::default() });
            usage.processor_time += time.saturating_sub(meter.time.replace(time));
            usage.processor_time += own.saturating_sub(accounts.own_time.replace(own).unwrap_or(own));
            usage.memory = usage.memory.max(meter.memory.get());
            all.push(usage);
            all.sort_by_key(|it| Reverse(it.processor_time));
            if lacks_memory {
                let Usage { program, memory, .. } =
                    all.iter().filter(|it| it.node == node).max_by_key(|it| it.memory)?;
                let (limit, memory) = (self.machine.kernel.memory_total() / MEBIBYTE, memory / MEBIBYTE);
                accounts.report.exceeded = Some(Resource::Memory);
                return Some(format!(
                    "{node} used more than its {limit} MiB of memory after {now:.2?} of virtual time; its largest process, {program}, had {memory} MiB"
                ));
            }
            let earlier: Duration = accounts.loops.iter().map(|it| it.cost).sum();
            let total = earlier + accounts.processor_time();
            let limit = accounts.time_limit.filter(|limit| total > *limit)?;
            let Usage { node, program, processor_time, .. } = &accounts.report.usage[0];
            let attempts = match earlier.is_zero() {
                true => String::new(),
                false => format!(", and earlier attempts {earlier:.1?} to find loops without system calls"),
            };
            accounts.report.exceeded = Some(Resource::Time);
            Some(format!(
                "{limit:?} of CPU time took the run to {now:.2?} of virtual time; {program} on {node} used {processor_time:.1?} of them{attempts}"
            ))
        })
    }

    /// Returns whether the node uses more memory than it has.
    fn lacks_memory(&self) -> bool {
        let (spaces, limit) = (self.machine.spaces(), self.machine.kernel.memory_total());
        // The quick samples count a shared page in each process, and the slow ones divide it among them.
        let shares = spaces.iter().map(|it| {
            sizes(&it.tracee, "smaps_rollup", &["Pss_Anon:", "Pss_Shmem:", "SwapPss:"])
                .unwrap_or(it.meter.memory.get())
        });
        // A branch also shares pages with its snapshot, so only a run from the start can tell.
        let is_branch = with_world(|world| world.executables.is_branch);
        spaces.iter().map(|it| it.meter.memory.get()).sum::<u64>() > limit
            && (is_branch || shares.sum::<u64>() > limit)
    }
}
