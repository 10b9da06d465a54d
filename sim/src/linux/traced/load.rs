//! Tracks how busy a node is, and classifies its system calls for throttling. The [timing
//! model](crate::linux::timing) defines the parameters. Times are in nanoseconds.

use std::cell::Cell;

use crate::linux::kernel::{Call, Result, errno};
use crate::linux::syscall::{SYS_EPOLL_WAIT, SYS_POLL, SYS_RENAMEAT, SYS_SELECT, SYS_SENDFILE};
use crate::linux::timing::{self, nanos};

const CALL_INTERVAL_NS: u64 = nanos(timing::SUSTAINED_CALL_INTERVAL);

/// Tracks the rate of a node's system calls since it last started, so that a node that polls can be
/// slowed down.
#[derive(Default)]
pub(super) struct Load {
    /// The time at which the node's calls so far would finish if they ran at the sustained rate
    /// limit.
    paid_until: Cell<u64>,
    /// At least one of the node's threads is busy until this time.
    busy_until: Cell<u64>,
    handoffs: Cell<u64>,
    /// The number of calls already taken from the allowance.
    spent_calls: Cell<u64>,
    /// The time at which the current reporting window ends.
    window_end: Cell<u64>,
    /// The total throttling delay in the current reporting window.
    window_delay: Cell<u64>,
    /// Counts how often the node's threads have run, excluding iterations of a detected spin loop.
    pub(super) changes: Cell<u64>,
}

impl Load {
    /// Credits the node for the idle time since any of its threads last ran.
    pub(super) fn note_rest(&self, now: u64) {
        let rest = now.saturating_sub(self.busy_until.get()).saturating_sub(nanos(timing::MIN_REST));
        self.stay_busy_until(now);
        self.handoffs.update(|count| count.saturating_sub(rest / nanos(timing::REST_PER_HANDOFF)));
        self.spent_calls.update(|calls| calls.saturating_sub(rest / nanos(timing::REST_PER_WORK_CALL)));
    }

    pub(super) fn stay_busy_until(&self, time: u64) {
        self.busy_until.update(|until| until.max(time));
    }

    /// Deducts `calls` from the node's work allowance. Returns whether enough of it was left.
    pub(super) fn spend_allowance(&self, calls: u64) -> bool {
        let spent = self.spent_calls.get() + calls;
        self.spent_calls.set(spent.min(timing::WORK_ALLOWANCE_CALLS));
        spent <= timing::WORK_ALLOWANCE_CALLS
    }

    /// Counts a call against the rate limit, and returns how long the node has to wait.
    pub(super) fn charge_call(&self, now: u64) -> u64 {
        self.paid_until.update(|until| until.max(now) + CALL_INTERVAL_NS);
        (self.paid_until.get() - now).saturating_sub(timing::BURST_CALLS * CALL_INTERVAL_NS)
    }

    /// Exempts this many calls from the rate limit, by undoing what `charge_call` charges for them.
    pub(super) fn refund(&self, calls: u64) {
        self.paid_until.update(|until| until.saturating_sub(calls * CALL_INTERVAL_NS));
    }

    /// Counts a handoff between threads, and returns how many times to double the handoff's
    /// duration.
    pub(super) fn count_handoff(&self) -> u64 {
        let doublings = || self.handoffs.get() / timing::HANDOFFS_PER_DOUBLING;
        let is_exempt =
            doublings() >= timing::FREE_HANDOFF_DOUBLINGS && self.spend_allowance(timing::HANDOFF_COST_CALLS);
        if !is_exempt && doublings() < timing::MAX_DOUBLINGS {
            self.handoffs.update(|count| count + 1);
        }
        doublings()
    }

    pub(super) fn forget_handoffs(&self) {
        self.handoffs.set(0);
    }

    /// Returns how many times to double the duration of calls and clock reads because of frequent
    /// handoffs.
    pub(super) fn doublings(&self) -> u64 {
        (self.handoffs.get() / timing::HANDOFFS_PER_DOUBLING).saturating_sub(timing::FREE_HANDOFF_DOUBLINGS)
    }

    /// Counts a delay that throttling has caused. Returns whether the recent delays are now large enough to
    /// report.
    pub(super) fn note_delay(&self, delay: u64, now: u64) -> bool {
        if now >= self.window_end.get() {
            self.window_end.set(now + nanos(timing::REPORT_WINDOW));
            self.window_delay.set(0);
        }
        let before = self.window_delay.replace(self.window_delay.get() + delay);
        (before..before + delay).contains(&nanos(timing::REPORTED_DELAY))
    }
}

pub(super) fn is_write(call: Call) -> bool {
    use libc::*;
    [SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_pwritev2].contains(&call.number)
}

/// Returns whether a call moved data, used a file, changed memory or passed work between threads.
/// Failures, empty polls, sleeps and queries do not count, because they are typical of
/// busy-waiting.
pub(super) fn is_work(call: Call, result: &Result) -> bool {
    use libc::*;
    let Ok(value) = *result else { return false };
    #[expect(non_upper_case_globals, reason = "the names of libc")]
    match call.modern().number {
        SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_preadv2 | SYS_recvfrom | SYS_recvmsg
        | SYS_recvmmsg | SYS_sendto | SYS_sendmsg | SYS_sendmmsg | SYS_splice | SYS_copy_file_range
        | SYS_getrandom | SYS_getdents64 | SYS_POLL | SYS_ppoll | SYS_SELECT | SYS_pselect6
        | SYS_EPOLL_WAIT | SYS_epoll_pwait | SYS_epoll_pwait2 => value > 0,
        SYS_futex | SYS_semop | SYS_semtimedop | SYS_mmap | SYS_munmap | SYS_mremap | SYS_mprotect
        | SYS_madvise | SYS_brk | SYS_lseek | SYS_fstat | SYS_fcntl | SYS_flock | SYS_ftruncate
        | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat | SYS_mkdirat | SYS_RENAMEAT | SYS_renameat2
        | SYS_epoll_ctl => true,
        _ => is_write(call) || is_io(call, result),
    }
}

pub(super) fn is_io(call: Call, result: &Result) -> bool {
    use libc::*;
    #[expect(non_upper_case_globals, reason = "the names of libc")]
    match call.modern().number {
        // The standard input may come from the test.
        SYS_read if call.arguments[0] == 0 => result.is_ok(),
        SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_write | SYS_writev | SYS_sendto
        | SYS_sendmsg => {
            matches!(result, Ok(timing::MIN_IO_BYTES..))
        }
        SYS_openat | SYS_newfstatat | SYS_statx | SYS_unlinkat | SYS_pread64 | SYS_pwrite64 | SYS_fsync
        | SYS_fdatasync | SYS_SENDFILE | SYS_close | SYS_clone => result.is_ok(),
        _ => false,
    }
}

pub(super) fn is_fruitless(call: Call, result: &Result) -> bool {
    match call.number {
        SYS_EPOLL_WAIT | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 | libc::SYS_wait4 => *result == Ok(0),
        _ => *result == errno(libc::EAGAIN),
    }
}

pub(super) fn has_timed_out(call: Call, result: &Result) -> bool {
    use libc::*;
    let sleeps = [SYS_nanosleep, SYS_clock_nanosleep, SYS_POLL, SYS_ppoll, SYS_SELECT, SYS_pselect6];
    *result == errno(ETIMEDOUT)
        || is_fruitless(call, result)
        || sleeps.contains(&call.number) && *result == Ok(0)
}
