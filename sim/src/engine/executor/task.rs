//! Spawning and joining tasks, in a world and on tokio.

use std::any::Any;
use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::future::MaybeDone;

use super::{JoinError, Phase, Removed, TaskKey, Wait};
use crate::NodeId;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::trace::code;
use crate::engine::{CONTEXT, is_simulated};
use crate::guard::{self, Owner};

/// A future that keeps its result until it is taken.
pub(crate) trait Runnable: Future<Output = ()> {
    /// Moves the result into `slot`, which must be an `&mut Option<T>` of the result's type `T`. Returns the error of a
    /// task that has none.
    fn take_output(self: Pin<&mut Self>, slot: &mut dyn Any) -> Result<(), JoinError>;

    /// Asks an aborted task to end. Returns whether it can be dropped now. Otherwise it blocks in the middle of a step, and
    /// ends after that.
    fn cancel(self: Pin<&mut Self>) -> bool {
        true
    }

    /// Returns whether the task swaps in the static variables that it needs. Any other one is polled with those of the test.
    fn swaps_statics(&self) -> bool {
        false
    }
}

impl<F: Future<Output: 'static>> Runnable for MaybeDone<F> {
    fn take_output(self: Pin<&mut Self>, slot: &mut dyn Any) -> Result<(), JoinError> {
        *slot.downcast_mut::<Option<F::Output>>().expect("the handle knows its task's type") =
            MaybeDone::take_output(self);
        Ok(())
    }
}

/// Spawns a task on the running node.
///
/// The future need not be `Send`: a world has one thread. Outside of a world the task stays on the current thread, too:
/// in [`real::block_on`](crate::real::block_on), or under `#[tokio::main(flavor = "local")]`. Under the other flavors of
/// `tokio::main` this panics, because a task may move to another thread there.
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future<Output: 'static> + 'static,
{
    if !is_simulated() {
        return spawn_real(Box::pin(future));
    }
    spawn_on(running_node(), future, Location::caller())
}

/// Spawns a task on tokio. It is boxed, so that the code of tokio is compiled once per result, not per future.
fn spawn_real<T: 'static>(future: Pin<Box<dyn Future<Output = T>>>) -> JoinHandle<T> {
    JoinHandle { inner: Inner::Real(tokio::task::spawn_local(future)) }
}

#[inline]
fn running_node() -> NodeId {
    CONTEXT.with(|context| context.node.get())
}

pub(crate) fn spawn_on<F>(node: NodeId, future: F, site: &'static Location<'static>) -> JoinHandle<F::Output>
where
    F: Future<Output: 'static> + 'static,
{
    let key = spawn_boxed(node, hosted(node, Box::pin(futures::future::maybe_done(future))), site);
    JoinHandle { inner: Inner::Simulated(key, PhantomData) }
}

/// Gives a task a thread of its own, if the world does so: see [`ThreadContext::host`](crate::engine::ThreadContext).
#[inline]
pub(crate) fn hosted(node: NodeId, task: Pin<Box<dyn Runnable>>) -> Pin<Box<dyn Runnable>> {
    match CONTEXT.with(|context| context.host.get()) {
        Some(host) => host(node, task),
        None => crate::engine::moment::watched(node, task),
    }
}

/// Spawns a task on a node. Returns the key of its handle.
pub(crate) fn spawn_boxed(
    node: NodeId,
    task: Pin<Box<dyn Runnable>>,
    site: &'static Location<'static>,
) -> TaskKey {
    CONTEXT.with(|context| {
        let is_down = || context.world.borrow().nodes[node.index()].life != NodeStatus::Up;
        if context.fenced.get() || is_down() {
            // The node is down, so nothing can be spawned on it, not even by its own destructors.
            drop(task);
            return TaskKey::new(u32::MAX, u32::MAX);
        }
        let task = context.world.borrow().with_statics(node, task);
        let parent = context.task.get();
        let (key, serial) =
            context.executor.borrow_mut().insert(node, task, site, context.cause.get(), parent);
        context.world.borrow_mut().record(code::SPAWN, node, serial, 0, |line, _| {
            line.field("task", serial).text("site", &crate::engine::place::place(site));
        });
        key
    })
}

/// A handle that waits for the result of a task. Dropping it does not end the task; [`JoinHandle::abort`]
/// does.
#[must_use = "dropping the handle leaves the task running"]
pub struct JoinHandle<T> {
    inner: Inner<T>,
}

enum Inner<T> {
    Simulated(TaskKey, PhantomData<fn() -> T>),
    Real(tokio::task::JoinHandle<T>),
}

impl<T: 'static> JoinHandle<T> {
    /// Aborts the task. As in tokio, its destructors run soon, but not yet when this returns: await the handle before
    /// using a port or a file of the task again.
    pub fn abort(&self) {
        match &self.inner {
            Inner::Simulated(key, _) => CONTEXT.with(|context| {
                let state = context.executor.borrow().state(*key);
                match state {
                    None | Some(Phase::Done) => {}
                    Some(Phase::Idle | Phase::Queued | Phase::Free) => {
                        context.executor.borrow_mut().cancel(*key);
                    }
                    // The task aborts itself, and is dropped after this step.
                    Some(Phase::Polling) => {
                        let removed = context.executor.borrow_mut().remove(*key);
                        dispose(context.node.get(), removed);
                    }
                }
            }),
            Inner::Real(handle) => handle.abort(),
        }
    }

    /// Returns whether the task has finished, panicked or been aborted.
    pub fn is_finished(&self) -> bool {
        match &self.inner {
            Inner::Simulated(key, _) => CONTEXT
                .with(|context| matches!(context.executor.borrow().state(*key), None | Some(Phase::Done))),
            Inner::Real(handle) => handle.is_finished(),
        }
    }
}

/// Drops a removed task, as code of its node, and wakes the task that joins it.
pub(crate) fn dispose(node: NodeId, (task, joiner): Removed) {
    CONTEXT.with(|context| {
        let caller = context.node.replace(node);
        guard::inside(|| drop(task));
        context.node.set(caller);
    });
    if let Some(joiner) = joiner {
        joiner.wake();
    }
}

/// A task or task result that has outlived its node. The value's destructors cannot change host
/// files, no matter which code drops it.
pub(crate) struct Leftover {
    owner: Owner,
    task: Removed,
}

impl Leftover {
    pub(super) fn new(node: NodeId, task: Removed) -> Leftover {
        Leftover { owner: Owner::of(node), task }
    }
}

impl Drop for Leftover {
    fn drop(&mut self) {
        if let Some(task) = self.task.0.take() {
            guard::as_owner(self.owner, || drop(task));
        }
    }
}

impl<T: 'static> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.inner {
            Inner::Simulated(key, _) => {
                let key = *key;
                let finished = CONTEXT.with(|context| {
                    let mut exec = context.executor.borrow_mut();
                    match exec.state(key) {
                        None => Poll::Ready(None),
                        Some(Phase::Done) => Poll::Ready(exec.remove(key).0),
                        Some(_) => {
                            exec.slots[key.slot()].joiner = Some(cx.waker().clone());
                            context.wait.set(Wait::Join(key));
                            Poll::Pending
                        }
                    }
                });
                let mut output: Option<T> = None;
                if let Some(mut task) = ready!(finished) {
                    task.as_mut().take_output(&mut output)?;
                }
                Poll::Ready(output.ok_or(JoinError::cancelled()))
            }
            Inner::Real(handle) => {
                let result = ready!(Pin::new(handle).poll(cx));
                Poll::Ready(result.map_err(|error| JoinError::of_tokio(&error)))
            }
        }
    }
}

impl<T> Drop for JoinHandle<T> {
    fn drop(&mut self) {
        if let Inner::Simulated(key, _) = self.inner {
            detach(key);
        }
    }
}

/// Records that nothing will take the result of a task.
pub(crate) fn detach(key: TaskKey) {
    let result = CONTEXT.try_with(|context| {
        let mut exec = context.executor.borrow_mut();
        match exec.state(key) {
            None => None,
            Some(Phase::Done) => Some((exec.slots[key.slot()].node, exec.remove(key), context.node.get())),
            Some(_) => {
                let slot = &mut exec.slots[key.slot()];
                slot.detached = true;
                slot.joiner.take();
                None
            }
        }
    });
    // The node itself drops the result as any other value.
    if let Ok(Some((node, task, caller))) = result
        && node != caller
    {
        drop(Leftover::new(node, task));
    }
}
