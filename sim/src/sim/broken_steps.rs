//! Steps that do not end normally: the node crashes during them, or they panic.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use crate::engine::executor::{self, Panicked, Runnable, TaskKey, TaskPanic};
use crate::engine::lifecycle::{self, NodeAborts, StopKind};
use crate::engine::property::found;
use crate::engine::{NeverYields, ThreadContext, panics, report};
use crate::guard::Owner;
use crate::outcome::FindingKind;
use crate::{NodeId, guard};

/// Cleans up after a step that returned although its node had crashed during it. Either the step itself
/// crashed the node, or it caught the unwinding of `node::abort`.
#[cold]
pub(super) fn died(context: &ThreadContext, key: TaskKey, node: NodeId, task: Pin<Box<dyn Runnable>>) {
    // If the task still exists, the step caught the unwinding, and its node has not been stopped yet.
    let gave_up = context.executor.borrow().info(key).is_some();
    let (_, joiner) = context.executor.borrow_mut().remove(key);
    executor::dispose(node, (Some(task), joiner));
    context.fenced.set(false);
    if gave_up {
        lifecycle::stop(node, StopKind::Crash);
    }
}

/// Handles a panic in user code: a crash of the node by `node::abort` or after a disk error, or else a finding.
#[cold]
pub(super) fn panicked(context: &ThreadContext, payload: Box<dyn Any + Send>) {
    guard::leave();
    let note = panics::take();
    if payload.is::<NeverYields>() {
        report::never_yields();
    }
    let (node, key) = (context.node.get(), context.task.get());
    let aborts = payload.is::<NodeAborts>()
        || !payload.is::<NeverYields>()
            && context.world.borrow().excuses_panic(node, &panics::message(&*payload));
    if aborts || payload.is::<NeverYields>() {
        let removed = context.executor.borrow_mut().remove(key);
        executor::dispose(node, removed);
        context.fenced.set(false);
        if aborts {
            lifecycle::stop(node, StopKind::Crash);
        }
        return;
    }
    context.fenced.set(false);
    let message = panics::message(&*payload);
    guard::as_owner(Owner::of(node), || drop(payload));
    let (place, backtrace) =
        note.map_or((String::new(), None), |note| (format!(" ({})", note.location), Some(note.backtrace)));
    let message = format!("{message}{place}");
    if !context.executor.borrow().is_joined(key) {
        found(FindingKind::Panic, message, backtrace);
        let removed = context.executor.borrow_mut().remove(key);
        return executor::dispose(node, removed);
    }
    // The code that waits for the task may handle the panic.
    let panic = TaskPanic::new(node, message, backtrace);
    context.world.borrow_mut().panics.push(Arc::downgrade(&panic));
    let removed = context.executor.borrow_mut().finish(key, Box::pin(Panicked(panic)));
    executor::dispose(node, removed);
}
