//! Parallel tasks: lets the tasks of a tokio runtime with several workers overlap, in a build without preemption points.
//!
//! A second worker alone changes nothing, because a thread runs until it waits. So the threads of such a process pass
//! [points](super::points) in a few functions of tokio and std, which [`hooks`] redirects here. A point only stalls the thread.
//! It never makes a ready future pending, since correct code may rely on its readiness.

mod hooks;

use std::cell::Cell;
use std::hint::black_box;
use std::sync::Arc;

use tokio::runtime::{Handle, RuntimeFlavor};

use self::hooks::Site;
pub(super) use self::hooks::{Hook, Hooks, Patch, prepare};
use super::points;
use super::thread::{self, Thread};
use crate::engine::with_world;
use crate::engine::workers;

/// How many points before a possible switch the idle worker is woken. The switch itself may come at a lock of std.
const WAKE_AHEAD: u64 = 4;

const LOCKING_ALLOCATOR: &str = "the global allocator uses a lock of std, so std's locks have none";

/// The state of a process whose tasks are parallel.
#[derive(Default)]
pub(super) struct ParallelTasks {
    /// Each task of [`wake_idle_worker`](Self::wake_idle_worker) has a clone until tokio has dropped its output.
    wake_ups: Arc<()>,
    /// Whether std's locks have points. They have none if the allocator uses one, since a switch allocates.
    has_points_in_std: bool,
}

impl ParallelTasks {
    /// Makes an idle worker wait for sockets and timers. In tokio, the worker that has received an event runs its task, and
    /// the others stay asleep. Nothing could then overlap with that task, however long it stalls.
    fn wake_idle_worker(&self, thread: &Thread) {
        // The polls of these tasks have points too, and must not cause further tasks.
        if Arc::strong_count(&self.wake_ups) > 1 {
            return;
        }
        thread.points.are_on.set(false);
        if let Ok(runtime) = Handle::try_current()
            && runtime.metrics().num_workers() > 1
        {
            // The second task pushes the first out of the worker's private slot, and tokio wakes another worker for it.
            for _ in 0..2 {
                let token = self.wake_ups.clone();
                drop(runtime.spawn(async { WakeUpOutput::new(token) }));
            }
        }
        thread.points.are_on.set(true);
    }
}

/// The output of a task that only wakes a worker. Until tokio drops it, the thread passes no points of polls, so that its
/// switches are left for the program's tasks.
struct WakeUpOutput {
    _token: Arc<()>,
}

thread_local! {
    static ENDS_WAKE_UP: Cell<bool> = const { Cell::new(false) };
    /// Whether this thread has used a lock of std while it had no points.
    static HAS_LOCKED: Cell<bool> = const { Cell::new(false) };
}

impl WakeUpOutput {
    fn new(token: Arc<()>) -> WakeUpOutput {
        ENDS_WAKE_UP.set(true);
        WakeUpOutput { _token: token }
    }
}

impl Drop for WakeUpOutput {
    fn drop(&mut self) {
        ENDS_WAKE_UP.set(false);
    }
}

/// Gives points to a new thread and to its creator if their process has parallel tasks, or gets them now. tokio starts
/// its workers within the context of their runtime.
pub(super) fn on_new_thread(creator: &Thread, new: &Thread) {
    let running = &creator.running;
    if running.parallel.get().is_none() && begins_parallel_runtime(creator) {
        let installed = hooks::install();
        let has_points_in_std = !does_allocator_lock();
        running.parallel.get_or_init(|| ParallelTasks { has_points_in_std, ..ParallelTasks::default() });
        if let Some(why) = installed.err().or((!has_points_in_std).then_some(LOCKING_ALLOCATOR)) {
            with_world(|world| world.workers.missing_points = Some(why));
        }
    }
    if running.parallel.get().is_some() {
        creator.hook_points();
        running.logs.stop_sampling();
        new.hook_points();
    }
}

/// Returns whether the global allocator takes a lock of std. It may do so only for large blocks, or when a cache is empty.
fn does_allocator_lock() -> bool {
    HAS_LOCKED.set(false);
    for (size, count) in [(16, 300), (1 << 10, 20), (1 << 17, 1)] {
        drop(black_box(Vec::from_iter((0..count).map(|_| Vec::<u8>::with_capacity(size)))));
    }
    HAS_LOCKED.get()
}

/// Returns whether a thread of a linked process is in a runtime that gets parallel tasks, and records that in the world.
fn begins_parallel_runtime(thread: &Thread) -> bool {
    let Ok(runtime) = Handle::try_current() else { return false };
    let node = thread.running.process.node;
    let is_linked = with_world(|world| world.nodes[node.index()].observed.is_linked);
    if !is_linked || runtime.runtime_flavor() == RuntimeFlavor::CurrentThread {
        return false;
    }
    let is_wanted = workers::workers_in_environment().is_none_or(|count| count > 1);
    let is_parallel = is_wanted && runtime.metrics().num_workers() > 1;
    with_world(|world| {
        let used = &mut world.workers.used;
        (if is_parallel { &mut used.parallel } else { &mut used.serial }).insert(node);
    });
    is_parallel
}

/// Returns the running thread if it passes points at the hooked functions.
fn hooked_thread() -> Option<&'static Thread> {
    points::preemptible().filter(|thread| thread.points.are_hooked.get())
}

/// Runs at the start of a hooked function, which has this number as a [`Site`] and returns to `caller`.
extern "C" fn on_entry(site: usize, caller: usize, second_argument: &mut usize) {
    match (Site::ALL[site], hooked_thread()) {
        // `parking_lot` decides by the address of a lock when to hand it directly to a waiter, which would show once threads
        // compete. The argument `force_fair` makes it do so every time. Version 0.13 has neither that choice nor the argument.
        (Site::MutexHandOver | Site::RwLockHandOver, _) => {
            if thread::try_current().is_some_and(|thread| thread.points.are_hooked.get()) {
                *second_argument = 1;
            }
        }
        (Site::StdLock, None) => HAS_LOCKED.set(true),
        (_, None) => {}
        (Site::Poll, _) if ENDS_WAKE_UP.get() => {}
        // No task is spawned here, since the lock may be one of tokio's scheduler.
        (Site::StdLock, Some(thread)) => {
            let has_points = thread.running.parallel.get().is_some_and(|tasks| tasks.has_points_in_std);
            if has_points && !hooks::is_in_backtrace(caller) && points::pass(thread) {
                thread.points.has_held_lock.set(true);
            }
        }
        (Site::Poll | Site::Acquire | Site::Release, Some(thread)) => pass_point_in_tokio(thread),
    }
}

fn pass_point_in_tokio(thread: &'static Thread) {
    thread.points.has_held_lock.set(false);
    // Switches grow rare in a long run, and so does the cost of waking the worker.
    if thread.is_near_switch(WAKE_AHEAD)
        && let Some(tasks) = thread.running.parallel.get()
    {
        tasks.wake_idle_worker(thread);
    }
    points::pass(thread);
}

/// Passes a point after the running thread has woken another.
///
/// The points of std's locks lie within the critical section. So a thread that has switched there yields when it wakes
/// a waiter, which then gets in between this acquisition and the next.
pub(super) fn after_wake_up() {
    let Some(thread) = hooked_thread() else { return };
    if thread.points.has_held_lock.take() {
        points::give_way(thread);
    } else {
        points::pass(thread);
    }
}
