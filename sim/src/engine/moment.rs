//! Stops gdb when the Rust code of a node first runs at or after some time, and names threads after their nodes.
#![expect(unsafe_code, reason = "a symbol for gdb, and a system call")]

use std::any::Any;
use std::pin::Pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;

use super::CONTEXT;
use super::executor::{JoinError, Runnable};
use crate::{NodeId, guard};

struct Moment {
    node: Option<String>,
    time: Duration,
    /// It is on the heap, because each linked process has its own copy of a static variable.
    has_stopped: Box<AtomicBool>,
}

static MOMENT: OnceLock<Moment> = OnceLock::new();

/// Chooses the moment for the one run of this process. Without a name, any node will do.
pub fn stop_at(node: Option<String>, time: Duration) {
    MOMENT.get_or_init(|| Moment { node, time, has_stopped: Box::default() });
}

/// Returns whether the run has reached its moment.
pub fn has_stopped() -> bool {
    MOMENT.get().is_some_and(|moment| moment.has_stopped.load(Relaxed))
}

/// The function on which `stormglass debug` sets its breakpoint.
#[inline(never)]
// SAFETY: nothing else has this name.
#[unsafe(no_mangle)]
extern "C" fn stormglass_moment() {
    if let Some(moment) = MOMENT.get() {
        moment.has_stopped.store(true, Relaxed);
    }
}

/// Stops if this is the moment. The calling thread is about to run code of `node`.
#[cold]
pub(crate) fn stop_if_due(node: NodeId) {
    let Some(moment) = MOMENT.get().filter(|_| !has_stopped() && node != NodeId::WORLD) else { return };
    let is_due = CONTEXT.with(|context| {
        let world = context.world.borrow();
        Duration::from_nanos(world.now) >= moment.time
            && moment.node.as_deref().is_none_or(|name| name == world.node_name(node))
    });
    if is_due {
        stormglass_moment();
    }
}

/// Gives the calling thread of the host the name of a node. Programs still see the names that they have chosen.
#[cold]
pub(crate) fn name_thread(node: NodeId) {
    let mut name = [0_u8; 16];
    CONTEXT.with(|context| {
        let world = context.world.borrow();
        let text = if node == NodeId::WORLD { "test" } else { world.node_name(node) };
        // Linux keeps 15 bytes, and the names of servers differ at their ends.
        let end = &text.as_bytes()[text.len().saturating_sub(15)..];
        name[..end.len()].copy_from_slice(end);
    });
    guard::unguarded(|| {
        #[cfg(has_kernel)]
        // SAFETY: the call reads the name, which ends with a zero.
        unsafe {
            libc::syscall(libc::SYS_prctl, libc::PR_SET_NAME, name.as_ptr());
        }
    });
}

/// Lets gdb stop before a task that runs on the thread of its world, if a moment was chosen.
#[inline]
pub(super) fn watched(node: NodeId, task: Pin<Box<dyn Runnable>>) -> Pin<Box<dyn Runnable>> {
    if MOMENT.get().is_some() { Box::pin(Watched { node, task }) } else { task }
}

struct Watched {
    node: NodeId,
    task: Pin<Box<dyn Runnable>>,
}

impl Future for Watched {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        name_thread(self.node);
        stop_if_due(self.node);
        let poll = self.task.as_mut().poll(cx);
        name_thread(NodeId::WORLD);
        poll
    }
}

impl Runnable for Watched {
    fn take_output(mut self: Pin<&mut Self>, slot: &mut dyn Any) -> Result<(), JoinError> {
        self.task.as_mut().take_output(slot)
    }

    fn cancel(mut self: Pin<&mut Self>) -> bool {
        self.task.as_mut().cancel()
    }
}
