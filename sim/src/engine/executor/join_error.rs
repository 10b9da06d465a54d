//! Join errors, and the handling of a task's panic.

use std::any::Any;
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use super::Runnable;
use crate::NodeId;
use crate::engine::CONTEXT;
use crate::engine::property::found;
use crate::outcome::FindingKind;

/// The error for a task that did not finish: it was aborted, its node crashed, or it panicked.
///
/// In a world a panic ends the run with a finding, unless it is [supervised](crate::Sim::supervised_panics) and other code
/// waits for the task and then asks for the panic with [`is_panic`](JoinError::is_panic).
#[derive(Clone, thiserror::Error)]
#[error("the task was {}", if .0.is_panic() { "ended by a panic" } else { "cancelled" })]
pub struct JoinError(Cause);

#[derive(Clone)]
enum Cause {
    Cancelled,
    /// Outside of a world.
    RealPanic,
    Panic(Arc<TaskPanic>),
}

impl Cause {
    fn is_panic(&self) -> bool {
        !matches!(self, Cause::Cancelled)
    }
}

impl JoinError {
    pub(super) fn cancelled() -> JoinError {
        JoinError(Cause::Cancelled)
    }

    pub(super) fn of_tokio(error: &tokio::task::JoinError) -> JoinError {
        JoinError(if error.is_panic() { Cause::RealPanic } else { Cause::Cancelled })
    }

    /// Returns whether the task was aborted or its node crashed.
    pub fn is_cancelled(&self) -> bool {
        !self.0.is_panic()
    }

    /// Returns whether the task panicked. In a world the panic then counts as caught.
    pub fn is_panic(&self) -> bool {
        if let Cause::Panic(panic) = &self.0 {
            panic.is_settled.store(true, Ordering::Relaxed);
        }
        self.0.is_panic()
    }
}

impl PartialEq for JoinError {
    fn eq(&self, other: &JoinError) -> bool {
        self.0.is_panic() == other.0.is_panic()
    }
}

impl Eq for JoinError {}

impl fmt::Debug for JoinError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("JoinError");
        shown.field("panicked", &self.0.is_panic());
        if let Cause::Panic(panic) = &self.0 {
            shown.field("message", &panic.message);
        }
        shown.finish()
    }
}

/// The panic of a task in a world. It becomes a finding when the last reference to it is dropped, or at the end of the
/// run, unless it was handled.
pub(crate) struct TaskPanic {
    pub(crate) node: NodeId,
    pub(crate) message: String,
    pub(crate) backtrace: Option<String>,
    /// Whether it was handled or reported.
    is_settled: AtomicBool,
}

impl TaskPanic {
    pub(crate) fn new(node: NodeId, message: String, backtrace: Option<String>) -> Arc<TaskPanic> {
        Arc::new(TaskPanic { node, message, backtrace, is_settled: AtomicBool::new(false) })
    }

    /// Reports the panic, unless it was handled or reported.
    pub(crate) fn settle(&self) {
        if self.is_settled.swap(true, Ordering::Relaxed) {
            return;
        }
        let _ = CONTEXT.try_with(|context| {
            if !context.running.get() {
                return;
            }
            let node = context.node.replace(self.node);
            // This may run while another panic unwinds, so it must not panic itself.
            let limit = std::mem::replace(&mut context.world.borrow_mut().event_limit, u64::MAX);
            found(FindingKind::Panic, self.message.clone(), self.backtrace.clone());
            context.world.borrow_mut().event_limit = limit;
            context.node.set(node);
        });
    }
}

impl Drop for TaskPanic {
    fn drop(&mut self) {
        self.settle();
    }
}

/// A task that has panicked, in place of its future.
pub(crate) struct Panicked(pub(crate) Arc<TaskPanic>);

impl Future for Panicked {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }
}

impl Runnable for Panicked {
    fn take_output(self: Pin<&mut Self>, _: &mut dyn Any) -> Result<(), JoinError> {
        Err(JoinError(Cause::Panic(self.0.clone())))
    }
}

/// A task that was aborted. Its destructors run in its next step, or, if it blocks, after that step.
pub(super) struct Cancelled(pub(super) Option<Pin<Box<dyn Runnable>>>);

impl Future for Cancelled {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(task) = &mut self.0
            && !task.as_mut().cancel()
            && task.as_mut().poll(cx).is_pending()
        {
            return Poll::Pending;
        }
        drop(self.0.take());
        Poll::Ready(())
    }
}

impl Runnable for Cancelled {
    fn take_output(self: Pin<&mut Self>, _: &mut dyn Any) -> Result<(), JoinError> {
        Err(JoinError::cancelled())
    }

    /// The task may have been aborted before.
    fn cancel(mut self: Pin<&mut Self>) -> bool {
        self.0.as_mut().is_none_or(|task| task.as_mut().cancel())
    }
}
