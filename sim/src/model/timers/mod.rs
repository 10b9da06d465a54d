//! The timers of tasks, the event queue, and the clocks of nodes.

pub(crate) mod clock;
mod planned;
pub(crate) mod queue;

pub(crate) use planned::{Kind, Planned};

use std::task::Waker;

use crate::NodeId;
use clock::NEVER;
use queue::Queue;

/// Identifies a timer by its slot and generation. A sleeping future holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimerKey(Planned);

/// A timer, or a free slot.
struct Timer {
    waker: Option<Waker>,
    /// The event of this timer; in a free slot, that of the slot's next timer.
    planned: Planned,
    node: NodeId,
    /// The next free slot.
    next_free: u32,
    /// The deadline on the clock of the node.
    deadline: u64,
    /// The deadline in virtual time: the time of the valid entry in the event queue. [`NEVER`] if there is none,
    /// because the clock is stopped.
    at: u64,
    /// The event that set the timer.
    cause: u64,
}

impl Timer {
    /// Pushes the slot onto the free list.
    #[inline(always)]
    fn release(&mut self, free: &mut u32) {
        self.next_free = std::mem::replace(free, self.planned.index());
        self.planned = self.planned.next();
    }
}

pub(crate) struct Timers {
    slots: Vec<Timer>,
    /// The head of the free list; past the end if the list is empty.
    free: u32,
}

impl Timers {
    pub(crate) const fn new() -> Timers {
        Timers { slots: Vec::new(), free: u32::MAX }
    }

    /// Removes all timers. Generations are kept, so that keys of an earlier world match nothing. The caller
    /// drops the wakers.
    pub(crate) fn reset(&mut self, wakers: &mut Vec<Waker>) {
        self.free = u32::MAX;
        for timer in self.slots.iter_mut().rev() {
            wakers.extend(timer.waker.take());
            timer.release(&mut self.free);
        }
    }

    /// Sets a timer. `at` is the deadline in virtual time; [`NEVER`] if the clock is stopped and will not reach it.
    #[inline(always)]
    pub(crate) fn arm(
        &mut self,
        queue: &mut Queue,
        node: NodeId,
        (deadline, at): (u64, u64),
        cause: u64,
        waker: Waker,
    ) -> TimerKey {
        if self.free as usize >= self.slots.len() {
            self.add_slot();
        }
        let timer = &mut self.slots[self.free as usize];
        self.free = timer.next_free;
        // A free slot has no waker, so there is nothing to drop.
        std::mem::forget(timer.waker.replace(waker));
        (timer.node, timer.deadline, timer.at, timer.cause) = (node, deadline, at, cause);
        if at != NEVER {
            queue.push(at, timer.planned);
        }
        TimerKey(timer.planned)
    }

    #[cold]
    fn add_slot(&mut self) {
        let index = self.slots.len() as u32;
        let planned = Planned::new(Kind::Timer, 0, index);
        let (node, next_free) = (NodeId::WORLD, u32::MAX);
        self.slots.push(Timer { waker: None, planned, node, next_free, deadline: 0, at: 0, cause: 0 });
        self.free = index;
    }

    /// Returns whether a timer has fired or was cancelled.
    #[inline]
    pub(crate) fn is_over(&self, key: TimerKey) -> bool {
        self.slots.get(key.0.index() as usize).is_some_and(|timer| timer.planned != key.0)
    }

    /// Returns whether a node has a timer that has not fired.
    pub(crate) fn has_any_of(&self, node: NodeId) -> bool {
        self.slots.iter().any(|timer| timer.waker.is_some() && timer.node == node)
    }

    fn get(&mut self, key: TimerKey) -> Option<&mut Timer> {
        self.slots.get_mut(key.0.index() as usize).filter(|timer| timer.planned == key.0)
    }

    /// Replaces the waker of a timer. Returns `false` if it has fired.
    pub(crate) fn rewake(&mut self, key: TimerKey, waker: &Waker) -> bool {
        let Some(timer) = self.get(key) else { return false };
        if !timer.waker.as_ref().is_some_and(|old| old.will_wake(waker)) {
            timer.waker = Some(waker.clone());
        }
        true
    }

    /// Cancels a timer unless it has fired. Returns its waker, for the caller to drop while no borrow is
    /// held.
    #[inline(always)]
    pub(crate) fn cancel(&mut self, queue: &mut Queue, key: TimerKey) -> Option<Waker> {
        let timer = self.slots.get_mut(key.0.index() as usize).filter(|timer| timer.planned == key.0)?;
        let (waker, at) = (timer.waker.take(), timer.at);
        timer.release(&mut self.free);
        if at != NEVER {
            queue.cancel(at, key.0, |planned| self.is_stale(planned));
        }
        waker
    }

    /// Returns whether the timer of a queue entry is gone.
    pub(crate) fn is_stale(&self, planned: Planned) -> bool {
        planned.kind() == Kind::Timer && planned != self.slots[planned.index() as usize].planned
    }

    /// Returns the owner of a queue entry's timer and the event that set it; `None` if the timer is gone.
    pub(crate) fn whose(&self, planned: Planned) -> Option<(NodeId, u64)> {
        let timer = &self.slots[planned.index() as usize];
        (timer.planned == planned).then_some((timer.node, timer.cause))
    }

    /// Fires the timer of a queue entry. Returns its waker, its node and the event that set it. Returns
    /// `None` if it was cancelled, or rescheduled to a later entry by a clock fault.
    #[inline(always)]
    pub(crate) fn fire(&mut self, planned: Planned, now: u64) -> Option<(Waker, NodeId, u64)> {
        let timer = &mut self.slots[planned.index() as usize];
        if timer.planned != planned || now < timer.at {
            return None;
        }
        timer.release(&mut self.free);
        let (node, cause) = (timer.node, timer.cause);
        timer.waker.take().map(|waker| (waker, node, cause))
    }

    /// Reschedules all timers of a node after its clock rate has changed. The old entries stay in the queue.
    /// This is rare, so it visits every timer.
    pub(crate) fn replan(&mut self, queue: &mut Queue, node: NodeId, when: impl Fn(u64) -> Option<u64>) {
        for timer in &mut self.slots {
            if timer.waker.is_none() || timer.node != node {
                continue;
            }
            timer.at = when(timer.deadline).unwrap_or(NEVER);
            if timer.at != NEVER {
                queue.push(timer.at, timer.planned);
            }
        }
    }
}
