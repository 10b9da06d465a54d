//! The preemption points of linked processes. The kernel decides at which of them a thread switches.
//!
//! A point only stalls a thread, and never makes a ready future pending.
//!
//! [`run_on`] deals with locks that a preempted thread shares with the test, [`idle_worker`] lets tokio's other tasks run
//! during a stall, and [`sightings`] writes the places of switches into a trace.

mod idle_worker;
mod run_on;
mod sightings;

use std::cell::{Cell, RefCell};
use std::ffi::c_long;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;

use tokio::runtime::{Handle, RuntimeFlavor};

pub(super) use self::run_on::{Goal, run_on, run_on_before_stop};
use self::sightings::Sighting;
use super::LINKED;
use super::thread::{self, Thread};
use super::waiting::{answer_at_once, wait};
use crate::engine::{CONTEXT, with_world, workers};
use crate::guard;
use crate::linux::interpose::points::{self, LEFT, MAY_SPIN};
use crate::linux::interpose::process::process;
use crate::linux::kernel::Switch;

/// The points that code which is never preempted may pass between two events before it is assumed to spin.
const SPINNING: u64 = 50_000;

thread_local! {
    /// The number of events when this thread, which is never preempted, last used up its points.
    static EVENTS: Cell<Option<u64>> = const { Cell::new(None) };
}

/// What a thread needs for its points.
#[derive(Default)]
pub(super) struct Points {
    /// Whether preemption points are enabled for this thread. They are disabled for a native node's
    /// task, whose state is not thread-safe.
    pub(super) are_on: Cell<bool>,
    /// The number of the system call that it is making.
    pub(super) call: Cell<Option<c_long>>,
    /// Whether it could continue, but waits at a point or for its turn.
    is_held: Cell<bool>,
    /// Whether it has been held since it last waited in `parking_lot`.
    pub(super) was_held: Cell<bool>,
    /// The points that are left, while it runs on.
    run_on: Cell<Option<u32>>,
    /// The runtime within which it was created, if that has several workers. It ends with the thread's turns.
    runtime: RefCell<Option<Handle>>,
    /// Whether it has begun a stall in this turn that lets time pass.
    has_stalled: Cell<bool>,
    sightings: RefCell<Vec<Sighting>>,
}

/// The state of a world's preemption.
#[derive(Default)]
pub(super) struct Preemption {
    /// The number of threads that are [held](Points::is_held).
    held: Cell<usize>,
    /// The time of the first preemption since the watchers have run.
    since: Cell<Option<u64>>,
    /// Why threads run on, while they do.
    goal: Cell<Option<Goal>>,
    /// The number of switches whose places a trace has.
    sighted: Cell<usize>,
}

/// Turns the points of this fork on, before its first process.
pub(super) fn install() {
    LINKED.missing_points.set(points::install().err());
}

/// Makes the switch that is due, and returns the number of points until the next call.
pub(super) fn renew() -> u64 {
    match process().and_then(|_| thread::try_current()).filter(|thread| thread.points.are_on.get()) {
        // Generic code that the simulator calls has points too. The next one may be outside of it.
        Some(_) if !is_world_free() => 1,
        Some(thread) => answer_at_once(|| thread.renew_points()),
        None => guard::unguarded(help_spinning_code),
    }
}

/// Handles the points of the test and of native nodes, which are never preempted. If such code has passed [`SPINNING`]
/// points without an event, it may be spinning on a lock that a preempted thread holds, so those threads continue out
/// of turn. Returns the number of points until the next call.
fn help_spinning_code() -> u64 {
    if is_world_free() {
        let events = Some(with_world(|world| world.events));
        if EVENTS.replace(events) == events {
            run_on(Goal::Rest, |_| true);
        }
    }
    SPINNING
}

/// Returns whether a world runs, and no code is in the middle of using it.
fn is_world_free() -> bool {
    let is_free = CONTEXT.if_used(|context| {
        context.running.get()
            && context.world.try_borrow_mut().is_ok()
            && context.executor.try_borrow_mut().is_ok()
            && context.woken.try_borrow_mut().is_ok()
    });
    is_free.unwrap_or(false)
}

/// Decides whether the threads of a process are preempted, when it starts one. A single thread has no races.
pub(super) fn on_new_thread(creator: &Thread, new: &Thread) {
    new.points.are_on.set(true);
    let (running, node) = (&creator.running, creator.running.process.node);
    let is_linked = with_world(|world| world.nodes[node.index()].observed.is_linked);
    let count = workers::workers_in_environment().or(with_world(|world| world.workers.count));
    let is_wanted = is_linked && count.is_none_or(|count| count > 1);
    if (is_wanted || points::are_compiled_in()) && !running.is_parallel.replace(true) {
        running.logs.stop_sampling();
        // The creator was granted points for a thread that is alone.
        LEFT.set(1);
    }
    // tokio starts its workers within the context of their runtime.
    let runtime = Handle::try_current()
        .ok()
        .filter(|it| is_linked && it.runtime_flavor() != RuntimeFlavor::CurrentThread);
    let has_workers = runtime.as_ref().map(|runtime| is_wanted && runtime.metrics().num_workers() > 1);
    with_world(|world| {
        world.workers.note_runtime(node, has_workers);
        if is_wanted {
            world.workers.missing_points = LINKED.missing_points.get();
        }
    });
    new.points.runtime.replace(runtime.filter(|_| has_workers == Some(true)));
}

impl Thread {
    fn renew_points(&'static self) -> u64 {
        if self.points.run_on.get().is_some() {
            return self.pass_point_out_of_turn();
        }
        let pace = &self.in_kernel.pace;
        if MAY_SPIN.take() {
            pace.note_spinning();
        }
        if let Some(switch) =
            pace.renew(self.running.process.node, self.in_kernel.tid, self.running.is_parallel.get())
        {
            self.switch(switch);
        }
        if self.points.run_on.get().is_some() { 1 } else { pace.granted() }
    }

    fn switch(&'static self, switch: Switch) {
        let points = &self.points;
        self.note_switch(switch);
        points.has_stalled.set(switch.is_long_stall());
        run_on::note_preemption();
        let mut happens = pin!(switch.happen());
        self.while_held(|| {
            wait(poll_fn(|cx| {
                if points.run_on.get().is_some() { Poll::Ready(()) } else { happens.as_mut().poll(cx) }
            }));
        });
    }

    /// Calls a function in which this thread waits although its code could continue.
    fn while_held(&self, wait: impl FnOnce()) {
        let held = &LINKED.preemption.held;
        self.points.is_held.set(true);
        self.points.was_held.set(true);
        held.update(|count| count + 1);
        wait();
        self.release_hold();
    }

    fn release_hold(&self) {
        if self.points.is_held.replace(false) {
            LINKED.preemption.held.update(|count| count - 1);
        }
    }

    /// Runs on a thread that ends, while the descriptors of its runtime can still be closed.
    pub(super) fn end_points(&self) {
        drop(self.points.runtime.take());
    }
}
