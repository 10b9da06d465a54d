//! The preemption points of linked processes. The kernel decides at which of them a thread switches.
//!
//! A process shares the heap with the test, and may be preempted while it holds a lock that both use. So a preempted thread *runs
//! on* to its next call before its process ends or is paused, and when code that cannot wait needs a lock.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicPtr, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use super::thread::{self, Thread};
use super::waiting::{answer, wait};
use super::{LINKED, place};
use crate::engine::{CONTEXT, with_world};
use crate::guard;
use crate::linux::interpose::process::process;
use crate::linux::kernel::{self, Switch};

/// The most points that a thread passes when it runs on. It may be spinning.
const RUN_ON: u32 = 10_000;

/// What a thread needs for its points.
#[derive(Default)]
pub(super) struct Points {
    /// Whether preemption points are enabled for this thread. They are disabled for a native node's
    /// task, whose state is not thread-safe.
    pub(super) are_on: Cell<bool>,
    /// Whether it also passes the points of [parallel tasks](super::parallel).
    pub(super) are_hooked: Cell<bool>,
    /// Whether it has switched while it held a lock of std, since its last point in tokio.
    pub(super) has_held_lock: Cell<bool>,
    /// The waker of its task, while it is preempted.
    waker: RefCell<Option<Waker>>,
    /// The points that are left, while it runs on.
    run_on: Cell<Option<u32>>,
    /// For the trace: where it was preempted or has continued in this turn.
    sightings: RefCell<Vec<Sighting>>,
}

struct Sighting {
    /// `None` if the thread continues after the switch of another one.
    switch: Option<Switch>,
    backtrace: Backtrace,
}

/// Makes the points of this program call [`point`], if it has any.
pub(super) fn install() {
    // SAFETY: the runtime of `stormglass cargo` has a variable of this type under this name.
    let hook = unsafe {
        libc::dlsym(libc::RTLD_DEFAULT, c"stormglass_points_1".as_ptr()).cast::<AtomicPtr<()>>().as_ref()
    };
    if let Some(hook) = hook {
        hook.store(point as *mut (), Ordering::Relaxed);
        LINKED.has_points.set(true);
    }
}

/// Passes a preemption point. It does nothing outside of a process.
pub extern "C" fn point() {
    if let Some(thread) = preemptible() {
        pass(thread);
    }
}

/// Returns the running thread, if it runs code of a process that may be preempted.
#[inline]
pub(super) fn preemptible() -> Option<&'static Thread> {
    process().and_then(|_| thread::try_current()).filter(|thread| thread.points.are_on.get())
}

/// Passes a point on the running thread. Returns whether it has switched there.
#[inline]
pub(super) fn pass(thread: &'static Thread) -> bool {
    match thread.points.run_on.get() {
        Some(0) if is_world_free() => answer(|| ()),
        Some(left) => thread.points.run_on.set(Some(left.saturating_sub(1))),
        None if thread.in_kernel.pace.pass_point() => return renew(thread),
        None => {}
    }
    false
}

/// Lets the other threads run until they wait. This follows from an earlier switch, and so is no decision of its own.
pub(super) fn give_way(thread: &'static Thread) {
    if thread.points.run_on.get().is_none() {
        interrupt(thread, || Some(Switch::Busy(Duration::from_micros(1))));
    }
}

/// Returns whether no code is in the middle of using the world. Generic functions of this crate have points, too.
fn is_world_free() -> bool {
    let is_free = CONTEXT.try_with(|context| {
        context.running.get()
            && context.world.try_borrow_mut().is_ok()
            && context.executor.try_borrow_mut().is_ok()
            && context.woken.try_borrow_mut().is_ok()
    });
    is_free.unwrap_or(false)
}

#[cold]
fn renew(thread: &'static Thread) -> bool {
    interrupt(thread, || thread.in_kernel.pace.renew(thread.running.process.node, thread.in_kernel.tid))
}

/// Makes the switch that `choose` returns, and returns whether there was one.
fn interrupt(thread: &'static Thread, choose: impl FnOnce() -> Option<Switch>) -> bool {
    if !is_world_free() {
        return false;
    }
    // SAFETY: `errno` lives as long as the thread. The interrupted code may be about to read it.
    let errno = unsafe { *libc::__errno_location() };
    let has_switched = answer(|| choose().map(|switch| make(thread, switch)).is_some());
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
    has_switched
}

fn make(thread: &'static Thread, switch: Switch) {
    let points = &thread.points;
    if !matches!(switch, Switch::Busy(_)) && with_world(|world| world.trace.is_some()) {
        points.sight(Some(switch));
        thread.running.last_switch.set(Some(thread.in_kernel.tid));
    }
    LINKED.preempted.borrow_mut().push(thread);
    let end_preemptions = |node| run_on_before_stop(|thread| thread.running.process.node == node);
    CONTEXT.with(|context| context.end_preemptions.set(Some(end_preemptions)));
    let mut happens = pin!(switch.happen());
    wait(poll_fn(|cx| {
        if points.run_on.get().is_some() {
            return Poll::Ready(());
        }
        points.waker.replace(Some(cx.waker().clone()));
        happens.as_mut().poll(cx)
    }));
    LINKED.preempted.borrow_mut().retain(|other| !std::ptr::eq(*other, thread));
}

impl Points {
    pub(super) fn has_sightings(&self) -> bool {
        !self.sightings.borrow().is_empty()
    }

    fn sight(&self, switch: Option<Switch>) {
        let backtrace = guard::without_forks(Backtrace::force_capture);
        self.sightings.borrow_mut().push(Sighting { switch, backtrace });
    }
}

impl Thread {
    /// Gives this thread the points of [parallel tasks](super::parallel).
    pub(super) fn hook_points(&self) {
        self.points.are_hooked.set(true);
        self.in_kernel.pace.is_sparse.set(!LINKED.has_points.get());
    }

    /// Returns whether this thread may switch within this many points.
    pub(super) fn is_near_switch(&self, points: u64) -> bool {
        self.points.run_on.get().is_none() && self.in_kernel.pace.points_until_decision() <= points
    }

    /// Notes where this thread continues, if it is the first other one of its process after a switch in a traced run.
    pub(super) fn note_continuation(&self) {
        if self.running.last_switch.get().is_some_and(|tid| tid != self.in_kernel.tid) {
            self.running.last_switch.set(None);
            self.points.sight(None);
        }
    }

    /// Writes what was noted in a turn into the trace. The world does this, so that the symbols are read only once.
    pub(super) fn trace_sightings(&self) {
        for Sighting { switch, backtrace } in self.points.sightings.take() {
            let place = place::of(&backtrace);
            let what = match (switch, &place) {
                (Some(Switch::Stall(duration)), _) => format!("is preempted for {duration:.0?}"),
                (Some(_), _) => "is preempted".to_owned(),
                (None, Some(_)) => "continues".to_owned(),
                (None, None) => "runs".to_owned(),
            };
            let at = place.map(|place| format!(" at {place}")).unwrap_or_default();
            with_world(|world| {
                world.annotate("thread", self.running.process.node, |line| {
                    line.text("what", if switch.is_some() { "preempted" } else { "continues" });
                    line.text("message", &format!("{} {what}{at}", self.name()));
                });
            });
        }
    }

    /// Keeps a thread that has run on waiting until its next turn.
    #[inline]
    pub(super) fn await_turn(&self) {
        while self.points.run_on.get().is_some() {
            thread::pause();
        }
    }
}

/// Lets threads that are about to stop [`run_on`]. One may release a shared lock, but then stops before it has woken those
/// who wait for it. So all waiters are woken, which Linux may do at any time.
pub(super) fn run_on_before_stop(is_meant: impl Fn(&Thread) -> bool) {
    if run_on(is_meant) {
        guard::unguarded(|| LINKED.kernel.futexes.wake_all());
    }
}

/// Lets those of the preempted threads that `is_meant` selects run on to their next calls. Returns whether there was one.
pub(super) fn run_on(is_meant: impl Fn(&Thread) -> bool) -> bool {
    if LINKED.preempted.borrow().is_empty() || !is_world_free() {
        return false;
    }
    guard::unguarded(|| {
        let threads: Vec<_> = LINKED.preempted.borrow_mut().extract_if(.., |it| is_meant(it)).collect();
        for thread in &threads {
            thread.points.run_on.set(Some(RUN_ON));
            kernel::on_node(thread.running.process.node, || thread.run_out_of_turn());
            thread.points.run_on.set(None);
            thread.points.waker.take().into_iter().for_each(Waker::wake);
        }
        !threads.is_empty()
    })
}
