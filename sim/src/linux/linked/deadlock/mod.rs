//! Tells a process that may be deadlocked from one that is idle. [`wakers`] finds out where its futures wait.

pub(crate) mod wakers;

use super::{LINKED, thread};
use crate::NodeId;
use crate::engine::executor::{TaskInfo, Wait};
use crate::engine::lifecycle::NodeStatus;
use crate::engine::waits::Rest;
use crate::engine::{CONTEXT, ThreadContext};
use crate::linux::interpose::process::any_process;

/// Returns whether the world has had linked processes, or tasks on threads.
pub(crate) fn has_threads() -> bool {
    any_process().is_some()
}

/// Returns how a linked process rests between runs, or `None` if it is certainly not deadlocked. This reads no symbols.
pub(crate) fn rest_of(node: NodeId) -> Option<Rest> {
    CONTEXT.with(|context| {
        let tasks = context.executor.borrow().unfinished();
        let own: Vec<_> = tasks.iter().filter(|task| task.node == node).collect();
        if !is_blocked(context, node, &own) || LINKED.processes.borrow().get(&node)?.process.expects_events()
        {
            return None;
        }
        let (is_isolated, is_parked) = {
            let state = &context.world.borrow().nodes[node.index()];
            let is_shared = LINKED.initial_statics.get()?.shares_memory(&state.observed.captured);
            (!is_shared, state.observed.start_without_waker == Some(state.starts))
        };
        // Another node may hold a shared lock on purpose, as a leader does while its standby waits.
        if !is_isolated && tasks.iter().any(|task| task.node != node && task.node != NodeId::WORLD) {
            return None;
        }
        // A main function that awaits `pending` is meant to stay, so only its tasks can be deadlocked.
        let has_tasks = || {
            thread::stacks(false)
                .iter()
                .any(|stack| stack.tasks > 0 && own.iter().any(|task| task.key == stack.task))
        };
        (!is_parked || has_tasks()).then_some(Rest { is_isolated })
    })
}

/// Returns whether a node is a running linked process whose threads all wait without a timeout.
fn is_blocked(context: &ThreadContext, node: NodeId, threads: &[&TaskInfo]) -> bool {
    let (world, exec) = (context.world.borrow(), context.executor.borrow());
    let state = &world.nodes[node.index()];
    let waits = |thread: &&TaskInfo| {
        // The simulator names no reason for the wait in `pthread_join`.
        matches!(thread.wait, Wait::Futex | Wait::Events | Wait::Nothing)
            && !exec.is_queued(thread.key)
            && context.woken.borrow().iter().all(|(key, _)| *key != thread.key)
    };
    state.observed.is_linked
        && state.life == NodeStatus::Up
        && !state.paused
        && world.wakers.is_empty()
        && !world.timers.has_any_of(node)
        && threads.iter().all(waits)
}
