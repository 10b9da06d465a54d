//! The main loop of a world: pick a ready task and poll it; when none is ready, advance time to the next event.

use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use super::Limits;
use super::broken_steps::{died, panicked};
use crate::engine::executor::{self, Executor, Picked, Runnable, Slot, TaskKey, Wait};
use crate::engine::trace::code;
use crate::engine::{ThreadContext, WorldState, candidates, report, statics};
use crate::model::timers::clock::NEVER;
use crate::model::timers::{Kind, Planned};
use crate::{NodeId, guard, world};

/// Runs the world until `main` completes or the run must stop. Panics unwind to here, so that no poll pays for
/// catching them. `main` has no type parameter, so that this module is compiled only once.
pub(super) fn drive(context: &ThreadContext, mut main: Pin<&mut dyn Future<Output = ()>>, limits: Limits) {
    let turn = if limits.visit.is_some() { turn::<true> } else { turn::<false> };
    loop {
        statics::wake_missed(context);
        let ended = catch_unwind(AssertUnwindSafe(|| turn(context, main.as_mut(), limits)));
        statics::restore(context);
        match ended {
            Ok(()) if candidates::begin_next_schedule(context) => {}
            Ok(()) => return,
            Err(payload) => panicked(context, payload),
        }
        if context.stop.get() {
            return;
        }
    }
}

/// Polls tasks and handles events until `main` completes or the run must stop. `VISITED` says whether
/// `inspect` will interrupt the run. It is a const parameter, so that the loop of other runs lacks that check.
fn turn<const VISITED: bool>(
    context: &ThreadContext,
    mut main: Pin<&mut dyn Future<Output = ()>>,
    limits: Limits,
) {
    let Some(mut steps) = scheduled_turns(context, main.as_mut(), limits) else { return };
    loop {
        let picked = {
            let exec = &mut *context.executor.borrow_mut();
            let world = &mut *context.world.borrow_mut();
            next::<VISITED>(context, exec, world, limits, &mut steps).map(|slot| begin(context, world, slot))
        };
        let continues = match picked {
            Ok(picked) => step(context, main.as_mut(), limits, &mut steps, picked),
            Err(other) => follow(context, other, limits),
        };
        if !continues {
            return;
        }
    }
}

/// Like [`turn`], while a scheduling strategy is in control. Returns the number of steps at the current
/// instant; `None` if the run is over.
#[inline(never)]
fn scheduled_turns(
    context: &ThreadContext,
    mut main: Pin<&mut dyn Future<Output = ()>>,
    limits: Limits,
) -> Option<u64> {
    let mut steps = 0;
    while context.has_strategy.get() {
        let continues = match next_scheduled(context, limits, &mut steps) {
            Ok(picked) => step(context, main.as_mut(), limits, &mut steps, picked),
            Err(other) => follow(context, other, limits),
        };
        if !continues {
            return None;
        }
    }
    Some(steps)
}

/// Polls a task. Returns whether the run continues.
#[inline(always)]
fn step(
    context: &ThreadContext,
    main: Pin<&mut dyn Future<Output = ()>>,
    limits: Limits,
    steps: &mut u64,
    Picked { key, node, serial, task }: Picked,
) -> bool {
    *steps += 1;
    if *steps > limits.steps_at_once {
        statics::restore(context);
        report::livelock(limits.steps_at_once);
        return false;
    }
    let waker = std::mem::ManuallyDrop::new(executor::waker(key));
    let cx = &mut Context::from_waker(&waker);
    let Some(mut task) = task else { return step_of_test(context, main, cx) };
    if context.foreign_statics.get().is_some() && !task.swaps_statics() {
        statics::restore(context);
    }
    guard::enter();
    let poll = task.as_mut().poll(cx);
    guard::leave();
    if poll.is_ready() || context.fenced.get() {
        end_task(context, key, node, serial, task, poll);
    } else {
        let killed = context.executor.borrow_mut().put_back(key, Some(task), &context.wait);
        if killed.is_some() {
            statics::restore(context);
            executor::dispose(node, (killed, None));
        }
    }
    end_step(context, false)
}

/// Polls the test. Returns whether the run continues.
#[inline(never)]
fn step_of_test(
    context: &ThreadContext,
    main: Pin<&mut dyn Future<Output = ()>>,
    cx: &mut Context<'_>,
) -> bool {
    statics::restore(context);
    guard::enter();
    let poll = main.poll(cx);
    guard::leave();
    if poll.is_pending() {
        context.executor.borrow_mut().put_back(TaskKey::MAIN, None, &context.wait);
    }
    end_step(context, poll.is_ready()) && poll.is_pending()
}

/// Calls the watchers that are due. Returns whether the run continues.
#[inline(always)]
fn end_step(context: &ThreadContext, is_last: bool) -> bool {
    if context.watchers_due.get() && !context.preemption.get().is_some_and(|it| (it.defers_watchers)(is_last))
    {
        statics::restore(context);
        world::run_watchers(context);
    }
    statics::wake_missed(context);
    !context.stop.get()
}

/// Removes a task that has finished, or whose node crashed during its step.
#[inline(never)]
fn end_task(
    context: &ThreadContext,
    key: TaskKey,
    node: NodeId,
    serial: u64,
    task: Pin<Box<dyn Runnable>>,
    poll: Poll<()>,
) {
    statics::restore(context);
    if context.fenced.get() {
        return died(context, key, node, task);
    }
    debug_assert!(poll.is_ready());
    context.world.borrow_mut().record(code::EXIT, node, serial, 0, |line, _| {
        line.field("task", serial);
    });
    let removed = context.executor.borrow_mut().finish(key, task);
    if removed.0.is_some() || removed.1.is_some() {
        executor::dispose(node, removed);
    }
}

/// The next action if no task is to be polled.
#[derive(Clone, Copy)]
enum Other {
    /// The chosen task cannot run, since it was killed or its node is paused.
    Nothing,
    /// Call the wakers collected in the world's state.
    Wake,
    /// The run ends: nothing can happen any more.
    Deadlock,
    /// A limit is reached.
    Limit,
    /// The next event comes after the time of the visit.
    Visit,
}

/// Determines the next action. Returns the task to poll: a ready one, or else the one that the next event
/// wakes. An event resets `steps`, the number of steps at one instant.
#[inline(always)]
fn next<'a, const VISITED: bool>(
    context: &ThreadContext,
    exec: &'a mut Executor,
    world: &mut WorldState,
    limits: Limits,
    steps: &mut u64,
) -> Result<&'a mut Slot, Other> {
    if context.has_woken.get() {
        context.has_woken.set(false);
        exec.admit(&mut context.woken.borrow_mut());
    }
    let ready = exec.ready();
    if ready > 0 {
        return exec.pick(world.schedule(ready)).ok_or(Other::Nothing);
    }
    *steps = 0;
    // If there are wakers, code of a node closed something that other tasks wait for.
    while world.wakers.is_empty() {
        let visit = limits.visit.filter(|time| VISITED && *time != NEVER);
        let Some(woken) = next_event(context, world, visit) else {
            return Err(visit.map_or(Other::Deadlock, |_| Other::Visit));
        };
        if exceeds(world, limits) {
            world.wakers.extend(woken);
            return Err(Other::Limit);
        }
        let Some(waker) = woken else { continue };
        if let Some(key) = executor::task_of(&waker) {
            // Fast path: the event wakes one task, which runs without being queued. Its waker owns nothing.
            std::mem::forget(waker);
            return exec.woken(key, context.cause.get()).ok_or(Other::Nothing);
        }
        world.wakers.push(waker);
    }
    Err(Other::Wake)
}

/// Like [`next`], while a scheduling strategy is in control.
fn next_scheduled(context: &ThreadContext, limits: Limits, steps: &mut u64) -> Result<Picked, Other> {
    if context.has_custom_strategy.get() {
        statics::restore(context);
    }
    context.executor.borrow_mut().admit(&mut context.woken.borrow_mut());
    if let Some(task) = candidates::pick(context) {
        let exec = &mut *context.executor.borrow_mut();
        let slot = task.and_then(|key| exec.slot(key)).ok_or(Other::Nothing)?;
        return Ok(begin(context, &mut context.world.borrow_mut(), slot));
    }
    *steps = 0;
    let chosen = candidates::take(context);
    let world = &mut *context.world.borrow_mut();
    if let Some((at, planned)) = chosen {
        if limits.visit.is_some_and(|visit| at > visit) {
            world.queue.push(at, planned);
            return Err(Other::Visit);
        }
        // The event may turn out to be stale; then the strategy chooses again.
        let woken = happens(context, world, at, planned).flatten();
        world.wakers.extend(woken);
    }
    Err(match chosen {
        None if world.wakers.is_empty() => Other::Deadlock,
        Some(_) if exceeds(world, limits) => Other::Limit,
        _ => Other::Wake,
    })
}

/// Performs an action other than a poll. Returns whether the run continues.
#[cold]
fn follow(context: &ThreadContext, next: Other, limits: Limits) -> bool {
    match next {
        Other::Nothing => true,
        Other::Wake => {
            wake_all(context);
            true
        }
        Other::Deadlock => {
            statics::restore(context);
            report::deadlock();
            false
        }
        Other::Limit => reach_limit(context, limits),
        Other::Visit => {
            let world = &mut *context.world.borrow_mut();
            world.now = world.now.max(limits.visit.unwrap_or(0));
            false
        }
    }
}

/// Makes the task in a slot the running one.
#[inline(always)]
fn begin(context: &ThreadContext, world: &mut WorldState, slot: &mut Slot) -> Picked {
    let picked = slot.begin();
    context.node.set(picked.node);
    context.task.set(picked.key);
    context.wait.set(Wait::Nothing);
    context.untimed_calls.set(0);
    let run = world.begin_step(picked.node, picked.serial);
    if world.trace.is_some() {
        context.cause.set(slot.cause);
        let serial = picked.serial;
        world.write_event(code::RUN, picked.node, |line, _| {
            line.field("task", serial);
        });
    }
    context.cause.set(run);
    picked
}

/// Handles the next planned event. Returns the waker of the task that it wakes, as [`happens`] does; `None` if there
/// is no event, or none until `latest`.
#[inline(always)]
fn next_event(context: &ThreadContext, world: &mut WorldState, latest: Option<u64>) -> Option<Option<Waker>> {
    loop {
        let is_stale = |planned| world.timers.is_stale(planned);
        let (at, planned) = match latest {
            Some(latest) => world.queue.pop_until(latest, is_stale)?,
            None => world.queue.pop(is_stale)?,
        };
        if at == NEVER {
            return None;
        }
        if let Some(woken) = happens(context, world, at, planned) {
            return Some(woken);
        }
    }
}

/// Returns whether the run has exceeded a limit.
#[inline(always)]
fn exceeds(world: &WorldState, limits: Limits) -> bool {
    world.now > world.latest
        || world.events > world.timeout.next_check.get() && world.check_limits(limits.events)
}

/// Ends the run at a limit. Under a scheduling strategy, only hands over to the default schedule and returns
/// `true`, since delays by the strategy do not count.
#[cold]
fn reach_limit(context: &ThreadContext, limits: Limits) -> bool {
    statics::restore(context);
    let (now, events, timeout) = {
        let world = context.world.borrow();
        (world.now, world.events, world.expired_timeout())
    };
    if let Some(timeout) = timeout {
        report::out_of_time(timeout);
        return false;
    }
    let over = now > limits.end || events > limits.events;
    if !over && candidates::end_strategy(context) {
        wake_all(context);
        return true;
    }
    if now <= limits.end {
        report::limit();
    }
    false
}

/// Handles a planned event. Returns the waker of the task that it wakes; if there are several, they are in
/// `world.wakers` instead. Returns `None` if the event was cancelled or is not due yet.
#[inline(always)]
fn happens(
    context: &ThreadContext,
    world: &mut WorldState,
    at: u64,
    planned: Planned,
) -> Option<Option<Waker>> {
    // A strategy may have delayed a timer past its time; when the node's clock changes, the timer is planned
    // again for that earlier time.
    let at = at.max(world.now);
    match planned.kind() {
        Kind::Timer => {
            let Some((waker, node, armed)) = world.timers.fire(planned, at) else {
                world.queue.skipped();
                return None;
            };
            world.now = at;
            let event = world.digest_event(code::TIMER, node, armed, 0);
            if world.trace.is_some() {
                context.cause.set(armed);
                world.write_event(code::TIMER, node, |_, _| ());
            }
            context.cause.set(event);
            Some(Some(waker))
        }
        Kind::Message => {
            world.now = at;
            context.cause.set(0);
            Some(world.arrive(context, planned.index()))
        }
        Kind::Stream => world.stream_timer(at, planned).then_some(None),
    }
}

/// Calls the collected wakers, now that no borrow is held.
#[inline]
fn wake_all(context: &ThreadContext) {
    let only = {
        let wakers = &mut context.world.borrow_mut().wakers;
        if wakers.len() == 1 { wakers.pop() } else { None }
    };
    if let Some(waker) = only {
        return statics::wake(context, waker);
    }
    let mut wakers = std::mem::take(&mut context.world.borrow_mut().wakers);
    for waker in wakers.drain(..) {
        statics::wake(context, waker);
    }
    let world = &mut *context.world.borrow_mut();
    if world.wakers.is_empty() {
        world.wakers = wakers;
    }
}
