//! Lets preempted threads *run on*: continue out of turn, within the step of other code.
//!
//! A process shares the heap with the test, and may be preempted while it holds a lock that both use. So its threads run on
//! before it ends or is paused, and when code that cannot wait needs a lock. Watchers instead wait until no thread is
//! preempted, since running on before each of them would undo every switch.

use std::ffi::c_int;

use super::is_world_free;
use crate::NodeId;
use crate::engine::{CONTEXT, PreemptionHooks, executor, with_world};
use crate::guard;
use crate::linux::interpose::points::LEFT;
use crate::linux::kernel::{self, Call};
use crate::linux::linked::LINKED;
use crate::linux::linked::parked::{self, ThreadData};
use crate::linux::linked::thread::{self, Thread};

/// The most points that a thread passes each time it runs on. It may be spinning.
const POINTS: u32 = 10_000;
/// How often each thread runs on. One that waits for the lock of another needs a second round.
const ROUNDS: usize = 4;
/// The nanoseconds for which watchers wait at most, since some thread may always be preempted.
const LONGEST_DEFERRAL: u64 = 50_000_000;

static HOOKS: PreemptionHooks = PreemptionHooks { end, defers_watchers };

/// Why threads run on.
#[derive(Clone, Copy)]
pub(in crate::linux::linked) enum Goal {
    /// Their process is about to stop.
    Stop,
    /// They are to release all locks that they can.
    Rest,
    /// Code waits while a futex has this value.
    Futex { address: usize, value: u32 },
    /// Code waits in `parking_lot` while the word of its lock has this value.
    Parked { data: ThreadData, word: usize },
}

impl Goal {
    fn is_reached(self) -> bool {
        match self {
            Goal::Stop | Goal::Rest => false,
            // SAFETY: the code that waits has passed this address to `futex`, and is still in that call.
            Goal::Futex { address, value } => value != unsafe { (address as *const u32).read() },
            // SAFETY: the code that waits is still in the call from which the data comes.
            Goal::Parked { data, word } => unsafe { data.lock() }.is_none_or(|lock| lock.word != word),
        }
    }
}

/// Returns whether a thread may make a call out of turn. These are the calls that code makes while it holds a lock, and that
/// cannot crash the node or have an effect on its network or its disk.
fn is_harmless(call: &Call) -> bool {
    match call.number {
        libc::SYS_write | libc::SYS_writev => {
            matches!(call.arguments[0] as c_int, libc::STDOUT_FILENO | libc::STDERR_FILENO)
        }
        number => matches!(number, libc::SYS_futex | libc::SYS_getrandom | libc::SYS_clock_gettime),
    }
}

pub(super) fn note_preemption() {
    let since = &LINKED.preemption.since;
    if since.get().is_none() {
        since.set(Some(with_world(|world| world.now)));
        CONTEXT.with(|context| context.preemption.set(Some(&HOOKS)));
    }
}

/// Returns whether a thread may hold a lock because of a preemption: its own, or that of a thread for which it has waited.
fn is_unsettled() -> bool {
    let preemption = &LINKED.preemption;
    if preemption.since.get().is_none() {
        return false;
    }
    // The running step may have released a lock of `parking_lot`.
    guard::unguarded(parked::wake_missed);
    preemption.held.get() > 0 || LINKED.kernel.futexes.has_woken()
}

fn end(node: NodeId) {
    run_on_before_stop(|thread| thread.running.process.node == node);
}

fn defers_watchers(is_last_step: bool) -> bool {
    let Some(since) = LINKED.preemption.since.get() else { return false };
    if is_unsettled() && !is_last_step && with_world(|world| world.now) < since + LONGEST_DEFERRAL {
        return true;
    }
    run_on(Goal::Rest, |_| true);
    LINKED.preemption.since.set(is_unsettled().then(|| with_world(|world| world.now)));
    false
}

/// Lets threads that are about to stop [`run_on`]. One may release a shared lock, but then stop before it has woken those
/// who wait for it. So all waiters are woken, which Linux may do at any time.
pub(in crate::linux::linked) fn run_on_before_stop(is_meant: impl Fn(&Thread) -> bool) {
    let has_run = run_on(Goal::Stop, &is_meant).is_some();
    guard::unguarded(|| {
        LINKED.threads.borrow().values().filter(|it| is_meant(it)).for_each(|it| it.release_hold());
        if has_run {
            LINKED.kernel.futexes.wake_all();
        }
    });
}

/// Lets the threads that `is_meant` selects run on. Returns whether that has reached the goal; `None` if none has run.
pub(in crate::linux::linked) fn run_on(goal: Goal, is_meant: impl Fn(&Thread) -> bool) -> Option<bool> {
    if !is_world_free() || !is_unsettled() {
        return None;
    }
    guard::unguarded(|| {
        let mut threads = Vec::from_iter(LINKED.threads.borrow().values().copied().filter(|it| is_meant(it)));
        // The order of the map is that of addresses.
        threads.sort_by_key(|it| (!it.points.is_held.get(), it.running.process.node, it.in_kernel.tid));
        let outer = LINKED.preemption.goal.replace(Some(goal));
        let mut has_run = false;
        for thread in std::iter::repeat_n(&threads, ROUNDS).flatten() {
            if !goal.is_reached() && thread.may_run_on(goal) {
                thread.run_on();
                has_run = true;
            }
        }
        LINKED.preemption.goal.set(outer);
        has_run.then(|| goal.is_reached())
    })
}

impl Thread {
    /// Returns whether this thread is preempted, or may be waiting for a lock. Any other wait needs an event.
    fn may_run_on(&self, goal: Goal) -> bool {
        let points = &self.points;
        let is_stopped = || {
            let is_paused = with_world(|world| world.nodes[self.running.process.node.index()].paused);
            is_paused
                || self.running.is_released.get()
                || !matches!(goal, Goal::Stop) && !self.running.is_up()
        };
        points.are_on.get()
            && (points.is_held.get() || points.call.get() == Some(libc::SYS_futex))
            && self.paused_task().is_some()
            && !is_stopped()
    }

    fn run_on(&'static self) {
        let task = self.paused_task().expect("only a thread that waits runs on");
        let was_held = self.points.is_held.get();
        self.points.run_on.set(Some(POINTS));
        CONTEXT.with(|context| {
            // What the thread begins to wait for must wake its own task.
            let (outer, wait) = (context.task.replace(task), context.wait.get());
            kernel::on_node(self.running.process.node, || self.run_out_of_turn());
            context.task.set(outer);
            context.wait.set(wait);
        });
        self.points.run_on.set(None);
        if was_held || self.points.is_held.get() || self.has_ended() {
            executor::waker(task).wake();
        }
    }

    /// Returns the number of points until the next call.
    pub(super) fn pass_point_out_of_turn(&self) -> u64 {
        let left = self.points.run_on.get().unwrap_or_default().saturating_sub(1);
        self.points.run_on.set(Some(left));
        if left == 0 || LINKED.preemption.goal.get().is_some_and(Goal::is_reached) {
            self.while_held(thread::pause);
        }
        1
    }

    /// Runs on this thread when it continues after a pause.
    pub(in crate::linux::linked) fn resume_points(&self) {
        if self.points.run_on.get().is_some() {
            LEFT.set(1);
        }
    }

    /// Keeps a thread that runs on waiting until it may make a call. `None` stands for one that needs its turn.
    #[inline]
    pub(in crate::linux::linked) fn await_turn(&self, call: Option<&Call>) {
        let is_allowed =
            || call.is_some_and(is_harmless) && !LINKED.preemption.goal.get().is_some_and(Goal::is_reached);
        while self.points.run_on.get().is_some() && !is_allowed() {
            self.while_held(thread::pause);
        }
    }
}
