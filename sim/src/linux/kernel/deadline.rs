//! Implements timeouts with an absolute wall-clock deadline. As POSIX requires, they expire earlier
//! or later if the clock is set during the wait.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::caller::Caller;
use super::clock::Clock;
use super::failure::Result;
use super::running_node;
use crate::engine::with_world;

/// The timeout of a blocking call.
#[derive(Clone, Copy)]
pub(super) enum Timeout {
    Never,
    After(Duration),
    /// Expires when the node's wall clock reaches this time.
    AtWallTime(Duration),
}

impl Timeout {
    /// Returns a timeout that expires when `clock` reaches `time`, delayed by the timer slack.
    pub(super) fn at(clock: Clock, time: Duration, slack: Duration) -> Timeout {
        if follows_steps(clock) {
            Timeout::AtWallTime(time.max(clock.now()) + slack)
        } else {
            Timeout::After(time.saturating_sub(clock.now()) + slack)
        }
    }
}

/// Returns whether setting this clock moves the deadlines that are based on it.
pub(super) fn follows_steps(clock: Clock) -> bool {
    clock == Clock::Wall
}

/// A subscription that reports when the running node's wall clock is set.
pub(super) struct StepWatch {
    offset_ns: i128,
    waker: Rc<RefCell<Waker>>,
}

fn wall_offset_ns() -> i128 {
    Clock::Wall.now().as_nanos().cast_signed() - Clock::Monotonic.now().as_nanos().cast_signed()
}

impl StepWatch {
    pub(super) fn new(waker: &Waker) -> StepWatch {
        let waker = Rc::new(RefCell::new(waker.clone()));
        let node = running_node();
        with_world(|world| {
            let watchers = world.executables.clock_watchers.entry(node.index()).or_default();
            watchers.retain(|other| other.strong_count() > 0);
            watchers.push(Rc::downgrade(&waker));
        });
        StepWatch { offset_ns: wall_offset_ns(), waker }
    }

    /// Returns the nanoseconds by which the clock was set forward since the last call.
    pub(super) fn take_step(&mut self) -> i128 {
        let before = std::mem::replace(&mut self.offset_ns, wall_offset_ns());
        self.offset_ns - before
    }
}

impl Caller<'_> {
    /// Like [`wait`](Self::wait), but also accepts a wall-clock deadline.
    pub(super) async fn wait_until<T>(
        &self,
        timeout: Timeout,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<Result<T>>,
    ) -> Result<Option<T>> {
        let mut watch = matches!(timeout, Timeout::AtWallTime(_)).then(|| StepWatch::new(Waker::noop()));
        loop {
            let left = match timeout {
                Timeout::Never => None,
                Timeout::After(duration) => Some(duration),
                Timeout::AtWallTime(time) => Some(time.saturating_sub(Clock::Wall.now())),
            };
            let waited = self.wait(left, |cx| match (poll(cx), &mut watch) {
                (Poll::Pending, Some(watch)) => {
                    watch.waker.borrow_mut().clone_from(cx.waker());
                    if watch.take_step() == 0 { Poll::Pending } else { Poll::Ready(Ok(None)) }
                }
                (polled, _) => polled.map_ok(Some),
            });
            match waited.await? {
                // The wall clock was set, so loop to recompute the remaining time.
                Some(None) => {}
                ended => return Ok(ended.flatten()),
            }
        }
    }
}
