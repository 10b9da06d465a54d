//! Sleeping.

use std::future::Future;
use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::Instant;
use super::instant::real_origin;
use crate::NodeId;
use crate::engine::executor::{self, Wait};
use crate::engine::{CONTEXT, ThreadContext, WorldState};
use crate::model::timers::TimerKey;

/// Waits for `duration` on the clock of the running node.
#[inline(always)]
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(Instant::now() + duration)
}

/// Waits until the clock of the running node shows `deadline`.
#[inline]
pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { deadline, state: ManuallyDrop::new(State::Unarmed) }
}

/// The future of [`sleep`]. Dropping it cancels its timer.
#[derive(Debug)]
#[must_use = "futures do nothing unless awaited"]
pub struct Sleep {
    deadline: Instant,
    /// Dropped by [`Sleep::cancel`], which `drop` calls if needed. `ManuallyDrop` stops the compiler from inlining the
    /// destructor of `State` into every future that holds a `Sleep`.
    state: ManuallyDrop<State>,
}

#[derive(Debug)]
enum State {
    Unarmed,
    Armed(TimerKey),
    Real(Pin<Box<tokio::time::Sleep>>),
}

impl Sleep {
    /// Returns the time at which it completes.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Changes the deadline. A waiting task is woken at the new one.
    pub fn reset(&mut self, deadline: Instant) {
        self.deadline = deadline;
        if let State::Real(sleep) = &mut *self.state {
            sleep.as_mut().reset((real_origin() + Duration::from_nanos(deadline.0)).into());
        } else if let Some(waker) = self.cancel() {
            CONTEXT.with(|context| self.arm(context, &mut context.world.borrow_mut(), &waker));
        }
    }

    /// Returns whether the deadline has passed.
    pub fn is_elapsed(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Cancels the timer. Returns its waker, in a world.
    #[inline(never)]
    fn cancel(&mut self) -> Option<Waker> {
        let State::Armed(key) = std::mem::replace(&mut *self.state, State::Unarmed) else { return None };
        let waker = CONTEXT.try_with(|context| {
            let world = &mut *context.world.borrow_mut();
            world.timers.cancel(&mut world.queue, key)
        });
        waker.ok().flatten()
    }

    /// Cancels the timer and drops its waker.
    #[inline(never)]
    fn end(&mut self) {
        drop(self.cancel());
    }

    /// Sets a timer, in a world. The sleep must have no pending one.
    #[inline(always)]
    fn arm(&mut self, context: &ThreadContext, world: &mut WorldState, waker: &Waker) {
        let key = world.arm(context.node.get(), self.deadline.0, context.cause.get(), waker);
        self.state = ManuallyDrop::new(State::Armed(key));
    }

    /// Returns whether the timer has fired at the deadline, in a world whose clocks have no faults.
    #[inline(always)]
    fn has_fired(&self, key: TimerKey) -> bool {
        let has_fired = |context: &ThreadContext| {
            let Ok(world) = context.world.try_borrow() else { return false };
            world.clocks_are_exact && world.now >= self.deadline.0 && world.timers.is_over(key)
        };
        CONTEXT.if_used(has_fired).unwrap_or(false)
    }

    /// The slow path of `poll`. Not inlined, so that the fast path saves no registers.
    #[inline(never)]
    fn wait(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let simulated = CONTEXT.if_used(|context| {
            if !context.running.get() || matches!(*self.state, State::Real(_)) {
                return None;
            }
            let world = &mut *context.world.borrow_mut();
            if world.local_time(context.node.get()) >= self.deadline.0 {
                return Some(Poll::Ready(()));
            }
            context.wait.set(Wait::Sleep);
            match *self.state {
                State::Armed(key) if world.timers.rewake(key, cx.waker()) => {}
                _ => self.arm(context, world, cx.waker()),
            }
            Some(Poll::Pending)
        });
        simulated.flatten().unwrap_or_else(|| self.poll_real(cx))
    }

    /// Sleeps with tokio, outside of a world.
    #[cold]
    fn poll_real(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !matches!(*self.state, State::Real(_)) {
            let deadline = real_origin() + Duration::from_nanos(self.deadline.0);
            *self.state = State::Real(Box::pin(tokio::time::sleep_until(deadline.into())));
        }
        match &mut *self.state {
            State::Real(sleep) => sleep.as_mut().poll(cx),
            _ => Poll::Pending,
        }
    }
}

impl Future for Sleep {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        match *self.state {
            State::Armed(key) if self.has_fired(key) => {
                // Nothing to cancel when this is dropped.
                self.state = ManuallyDrop::new(State::Unarmed);
                Poll::Ready(())
            }
            _ => self.wait(cx),
        }
    }
}

impl WorldState {
    /// Sets a timer for the time at which the clock of a node shows `deadline`.
    #[inline(always)]
    pub(crate) fn arm(&mut self, node: NodeId, deadline: u64, cause: u64, waker: &Waker) -> TimerKey {
        // The waker of a task is copied without an indirect call.
        let waker = executor::task_of(waker).map_or_else(|| clone_foreign(waker), executor::waker);
        let at = self.time_of(node, deadline);
        self.timers.arm(&mut self.queue, node, (deadline, at), cause, waker)
    }
}

#[cold]
fn clone_foreign(waker: &Waker) -> Waker {
    waker.clone()
}

impl Drop for Sleep {
    #[inline]
    fn drop(&mut self) {
        if !matches!(*self.state, State::Unarmed) {
            self.end();
        }
    }
}

/// Waits for `duration` of virtual time, whatever the clock of the node shows, because disks do not depend on
/// it. Only in a world.
pub(crate) fn true_sleep(duration: Duration) -> TrueSleep {
    let deadline = CONTEXT
        .with(|context| context.world.borrow().now)
        .saturating_add(crate::model::link::nanos(duration));
    TrueSleep { deadline, key: None }
}

/// The future of [`true_sleep`]. Its timer belongs to the world, whose clock has no faults.
#[derive(Debug)]
pub(crate) struct TrueSleep {
    deadline: u64,
    key: Option<TimerKey>,
}

impl Future for TrueSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        CONTEXT.with(|context| {
            let world = &mut *context.world.borrow_mut();
            if world.now >= self.deadline {
                return Poll::Ready(());
            }
            context.wait.set(Wait::Disk);
            match self.key {
                Some(key) if world.timers.rewake(key, cx.waker()) => {}
                _ => {
                    let (queue, at) = (&mut world.queue, (self.deadline, self.deadline));
                    let cause = context.cause.get();
                    self.key = Some(world.timers.arm(queue, NodeId::WORLD, at, cause, cx.waker().clone()));
                }
            }
            Poll::Pending
        })
    }
}

impl Drop for TrueSleep {
    fn drop(&mut self) {
        if let Some(key) = self.key.take() {
            let waker = CONTEXT.try_with(|context| {
                let world = &mut *context.world.borrow_mut();
                world.timers.cancel(&mut world.queue, key)
            });
            drop(waker);
        }
    }
}
