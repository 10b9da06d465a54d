//! The executor: a slab of tasks and a queue of those that are ready.
//!
//! A task is a boxed future. Its result stays in the box until its [`JoinHandle`] takes it. So a handle is
//! only an index, and is `Send` if the result is.

mod join_error;
mod join_set;
mod slot;
mod task;
mod waker;
mod yielding;

pub use join_error::JoinError;
pub use join_set::JoinSet;
pub use task::{JoinHandle, spawn};
pub use yielding::{YieldNow, yield_now};

pub(crate) use join_error::{Panicked, TaskPanic};
pub(crate) use slot::{Picked, Removed, Slot, TaskInfo, TaskKey, Wait};
pub(crate) use task::{Runnable, detach, dispose, hosted, spawn_boxed, spawn_on};
pub(crate) use waker::{task_of, waker};

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::Location;
use std::pin::Pin;

use crate::NodeId;
use slot::{NIL, Phase};
use task::Leftover;

/// The tasks of a node, as a linked list of slots, and those that became ready while the node was paused.
struct Tasks {
    head: u32,
    paused: bool,
    parked: Vec<u32>,
}

/// The tasks of a world.
pub(crate) struct Executor {
    slots: Vec<Slot>,
    free: Vec<u32>,
    ready: VecDeque<u32>,
    nodes: Vec<Tasks>,
    /// The number of paused nodes.
    paused: usize,
    spawned: u64,
}

impl Executor {
    pub(crate) const fn new() -> Executor {
        Executor {
            slots: Vec::new(),
            free: Vec::new(),
            ready: VecDeque::new(),
            nodes: Vec::new(),
            paused: 0,
            spawned: 0,
        }
    }

    /// Prepares for a new world. Memory and generations are kept, so that wakers of an earlier world match no
    /// task. The caller has dropped all tasks.
    pub(crate) fn reset(&mut self) {
        self.ready.clear();
        self.nodes.clear();
        self.paused = 0;
        self.spawned = 0;
        self.free.clear();
        for (index, slot) in self.slots.iter_mut().enumerate().skip(1).rev() {
            debug_assert!(slot.task.is_none());
            slot.phase = Phase::Free;
            slot.key = slot.key.next();
            self.free.push(index as u32);
        }
        if self.slots.is_empty() {
            self.slots.push(Slot::new(0));
        }
        self.slots[0].phase = Phase::Idle;
        self.slots[0].cause = 0;
    }

    /// Makes the test ready.
    pub(crate) fn start_main(&mut self) {
        if self.slots[0].phase != Phase::Queued {
            self.slots[0].phase = Phase::Queued;
            self.ready.push_back(0);
        }
    }

    pub(crate) fn add_node(&mut self) {
        self.nodes.push(Tasks { head: NIL, paused: false, parked: Vec::new() });
    }

    pub(crate) fn insert(
        &mut self,
        node: NodeId,
        task: Pin<Box<dyn Runnable>>,
        site: &'static Location<'static>,
        cause: u64,
        parent: TaskKey,
    ) -> (TaskKey, u64) {
        let of_main = self.slots[parent.slot()].of_main && self.slots[parent.slot()].node == node;
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::new(self.slots.len() as u32));
            self.slots.len() as u32 - 1
        });
        self.spawned += 1;
        let head = std::mem::replace(&mut self.nodes[node.index()].head, index);
        if head != NIL {
            self.slots[head as usize].previous = index;
        }
        let slot = &mut self.slots[index as usize];
        slot.task = Some(task);
        slot.phase = Phase::Queued;
        slot.node = node;
        slot.serial = self.spawned;
        slot.site = Some(site);
        slot.wait = Wait::Nothing;
        slot.cause = cause;
        slot.detached = false;
        slot.of_main = of_main;
        slot.next = head;
        slot.previous = NIL;
        self.ready.push_back(index);
        (slot.key, slot.serial)
    }

    /// Queues the woken tasks. This happens between steps, so a task that woke itself is idle by then.
    #[inline]
    pub(crate) fn admit(&mut self, woken: &mut Vec<(TaskKey, u64)>) {
        for &(key, cause) in woken.iter() {
            if let Some(slot) = self.slot(key).filter(|slot| slot.phase == Phase::Idle) {
                (slot.phase, slot.cause) = (Phase::Queued, cause);
                self.ready.push_back(key.slot() as u32);
            }
        }
        woken.clear();
    }

    #[inline]
    pub(crate) fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Takes the task at `position` out of the ready queue. Returns its slot if it can run.
    #[inline(always)]
    pub(crate) fn pick(&mut self, position: usize) -> Option<&mut Slot> {
        let index =
            if position == 0 { self.ready.pop_front() } else { self.ready.swap_remove_back(position) }?;
        self.runnable(index)
    }

    /// Returns the slot of a ready task that is in no queue, if the task can run. If its node is paused, parks it.
    #[inline(always)]
    pub(crate) fn runnable(&mut self, index: u32) -> Option<&mut Slot> {
        let slot = &self.slots[index as usize];
        if slot.phase != Phase::Queued {
            return None; // The task was killed while it was queued.
        }
        let is_paused = self.paused > 0 && index != 0 && self.nodes[slot.node.index()].paused;
        if is_paused {
            self.nodes[slot.node.index()].parked.push(index);
        }
        if is_paused { None } else { self.slots.get_mut(index as usize) }
    }

    /// Returns the slot of a task that an event has woken while no other task was ready, if the task can run.
    #[inline(always)]
    pub(crate) fn woken(&mut self, key: TaskKey, cause: u64) -> Option<&mut Slot> {
        if self.paused > 0 {
            return self.woken_or_parked(key, cause);
        }
        let slot = self.slots.get_mut(key.slot())?;
        if slot.key != key || slot.phase != Phase::Idle {
            return None;
        }
        slot.cause = cause;
        Some(slot)
    }

    #[cold]
    fn woken_or_parked(&mut self, key: TaskKey, cause: u64) -> Option<&mut Slot> {
        let slot = self.slot(key).filter(|slot| slot.phase == Phase::Idle)?;
        (slot.phase, slot.cause) = (Phase::Queued, cause);
        self.runnable(key.slot() as u32)
    }

    /// Takes the first task out of the ready queue, for the candidates of a scheduling strategy. Returns the task,
    /// its node, and the event that woke it. Skips tasks that were killed while they were queued.
    pub(crate) fn next_ready(&mut self) -> Option<(TaskKey, NodeId, u64)> {
        loop {
            let index = self.ready.pop_front()?;
            let slot = &self.slots[index as usize];
            if slot.phase == Phase::Queued {
                return Some((slot.key, slot.node, slot.cause));
            }
        }
    }

    /// Returns whether a task is ready, in this queue or in that of a scheduling strategy.
    #[inline]
    pub(crate) fn is_queued(&self, key: TaskKey) -> bool {
        self.state(key) == Some(Phase::Queued)
    }

    /// Appends a ready task to the queue.
    pub(crate) fn put_in_line(&mut self, key: TaskKey) {
        self.ready.push_back(key.slot() as u32);
    }

    /// Puts an unfinished task back after its step. Returns it if it was killed during the step, for the
    /// caller to drop.
    #[inline(always)]
    pub(crate) fn put_back(
        &mut self,
        key: TaskKey,
        task: Option<Pin<Box<dyn Runnable>>>,
        wait: &Cell<Wait>,
    ) -> Option<Pin<Box<dyn Runnable>>> {
        let slot = &mut self.slots[key.slot()];
        if slot.key != key {
            return task;
        }
        // The slot has been empty during the step, so there is nothing to drop.
        std::mem::forget(std::mem::replace(&mut slot.task, task));
        (slot.wait, slot.phase) = (wait.get(), Phase::Idle);
        None
    }

    /// Records that a task has finished. Returns what the caller must drop, and the waker of the task that
    /// joins it.
    #[inline]
    pub(crate) fn finish(&mut self, key: TaskKey, task: Pin<Box<dyn Runnable>>) -> Removed {
        let slot = &mut self.slots[key.slot()];
        if slot.key != key {
            return (Some(task), None);
        }
        if slot.detached {
            let joiner = slot.joiner.take();
            self.release(key.slot() as u32);
            return (Some(task), joiner);
        }
        slot.task = Some(task);
        slot.phase = Phase::Done;
        (None, slot.joiner.take())
    }

    /// Frees a slot: removes it from its node's list and advances its generation.
    fn release(&mut self, index: u32) {
        let slot = &mut self.slots[index as usize];
        slot.key = slot.key.next();
        slot.phase = Phase::Free;
        let (node, next, previous) = (slot.node, slot.next, slot.previous);
        if next != NIL {
            self.slots[next as usize].previous = previous;
        }
        match previous {
            NIL => self.nodes[node.index()].head = next,
            _ => self.slots[previous as usize].next = next,
        }
        self.free.push(index);
    }

    /// Returns the slot of a task; `None` if the task is gone.
    #[inline]
    pub(crate) fn slot(&mut self, key: TaskKey) -> Option<&mut Slot> {
        self.slots.get_mut(key.slot()).filter(|slot| slot.key == key)
    }

    /// Returns the phase of a task; `None` if it is gone.
    #[inline]
    fn state(&self, key: TaskKey) -> Option<Phase> {
        let slot = self.slots.get(key.slot())?;
        (slot.key == key).then_some(slot.phase)
    }

    /// Removes a task. The caller drops it and wakes the task that joins it.
    pub(crate) fn remove(&mut self, key: TaskKey) -> Removed {
        if self.state(key).is_none() || key == TaskKey::MAIN {
            return (None, None);
        }
        let slot = &mut self.slots[key.slot()];
        let removed = (slot.task.take(), slot.joiner.take());
        self.release(key.slot() as u32);
        removed
    }

    /// Removes the tasks of a node, newest first. A finished task stays until its result is taken or its
    /// handle is dropped, since the handle may belong to another node.
    pub(crate) fn remove_node(&mut self, node: NodeId) -> Vec<Removed> {
        self.nodes[node.index()].parked.clear();
        let mut removed = Vec::new();
        let mut index = self.nodes[node.index()].head;
        while index != NIL {
            let Slot { key, next, phase, .. } = self.slots[index as usize];
            if phase != Phase::Done {
                removed.push(self.remove(key));
            }
            index = next;
        }
        removed
    }

    /// Returns whether another task waits for the end of this one.
    pub(crate) fn is_joined(&self, key: TaskKey) -> bool {
        self.state(key).is_some() && self.slots[key.slot()].joiner.is_some()
    }

    /// Records that a task is the main function of its node.
    pub(crate) fn begin_main(&mut self, key: TaskKey) {
        if self.state(key).is_some() {
            self.slots[key.slot()].of_main = true;
        }
    }

    /// Removes the tasks that the main function of a node has spawned and that have not finished. `main` stays.
    pub(crate) fn end_main(&mut self, node: NodeId, main: TaskKey) -> Vec<Removed> {
        let mut removed = Vec::new();
        let mut index = self.nodes[node.index()].head;
        while index != NIL {
            let Slot { key, next, phase, of_main, .. } = self.slots[index as usize];
            if of_main && phase != Phase::Done && key != main {
                removed.push(self.remove(key));
            }
            index = next;
        }
        removed
    }

    /// Ends a waiting task in its next step, in which its destructors run.
    fn cancel(&mut self, key: TaskKey) {
        let slot = &mut self.slots[key.slot()];
        // At the end of the world, tasks are dropped together.
        let Some(task) = slot.task.take() else { return };
        slot.task = Some(Box::pin(join_error::Cancelled(Some(task))));
        if slot.phase == Phase::Idle {
            slot.phase = Phase::Queued;
            self.ready.push_back(key.slot() as u32);
        }
    }

    /// Returns whether a task is in the middle of a step and belongs to this node.
    pub(crate) fn is_running(&self, key: TaskKey, node: NodeId) -> bool {
        let running = self.state(key) == Some(Phase::Polling);
        running && key != TaskKey::MAIN && self.slots[key.slot()].node == node
    }

    pub(crate) fn pause(&mut self, node: NodeId, paused: bool) {
        let before = std::mem::replace(&mut self.nodes[node.index()].paused, paused);
        self.paused = self.paused + usize::from(paused) - usize::from(before);
        if !paused {
            let parked = std::mem::take(&mut self.nodes[node.index()].parked);
            self.ready.extend(parked);
        }
    }

    pub(crate) fn info(&self, key: TaskKey) -> Option<TaskInfo> {
        self.state(key)?;
        Some(self.slots[key.slot()].info())
    }

    /// Returns what the test waits for.
    pub(crate) fn main_wait(&self) -> Wait {
        self.slots[0].wait
    }

    /// Returns all unfinished tasks, in the order of spawning.
    pub(crate) fn unfinished(&self) -> Vec<TaskInfo> {
        let waiting =
            self.slots.iter().skip(1).filter(|slot| !matches!(slot.phase, Phase::Free | Phase::Done));
        let mut infos: Vec<TaskInfo> = waiting.map(Slot::info).collect();
        infos.sort_by_key(|info| info.serial);
        infos
    }

    /// Takes all tasks out, at the end of the world, for the caller to drop.
    pub(crate) fn take_all(&mut self) -> Vec<Leftover> {
        let leftover = |slot: &mut Slot| Leftover::new(slot.node, (slot.task.take(), slot.joiner.take()));
        self.slots.iter_mut().map(leftover).collect()
    }
}
