//! Crash points: crashes of a node right after an fsync or right before a reply, which a crash at a random
//! time rarely hits.

use std::path::PathBuf;
use std::rc::Rc;

use super::context::{CONTEXT, mark_shared_access, with_world};
use super::lifecycle::abort_node;
use crate::NodeId;

/// A point in the execution of a node at which a crash is likely to reveal a bug: the node has done something
/// that no other node knows of yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum CrashPoint {
    /// An fsync has succeeded, and the code that waits for it has not continued yet.
    Synced,
    /// A reply to a call is about to be sent.
    Replying,
}

/// Decides whether a node crashes at a crash point.
pub(crate) type CrashDecision = Rc<dyn Fn(NodeId, CrashPoint) -> bool>;

/// Sets the function that decides about crashes, or removes it.
pub(crate) fn set(decision: Option<CrashDecision>) {
    CONTEXT.with(|context| context.has_crash_points.set(decision.is_some()));
    let before = with_world(|world| std::mem::replace(&mut world.crash_decision, decision));
    // The closure is user code: it is dropped while no borrow is held.
    drop(before);
}

/// Returns whether a crash point callback is installed, and the running node has not crashed already.
#[inline]
pub(crate) fn is_set() -> bool {
    CONTEXT.with(|context| context.has_crash_points.get() && !context.fenced.get())
}

/// Like [`reach`] with [`CrashPoint::Synced`], but first records the synced path for the callback.
pub(crate) fn reach_after_sync(path: Option<PathBuf>) {
    if is_set() {
        CONTEXT
            .with(|context| context.world.borrow_mut().nodes[context.node.get().index()].synced_path = path);
        decide(CrashPoint::Synced);
    }
}

/// Crashes the running node if it is to crash at this point; does not return then.
#[inline]
pub(crate) fn reach(point: CrashPoint) {
    if is_set() {
        decide(point);
    }
}

#[cold]
fn decide(point: CrashPoint) {
    mark_shared_access(); // One closure serves all nodes: its state may depend on the order of their steps.
    let (running, decision) =
        CONTEXT.with(|context| (context.node.get(), context.world.borrow().crash_decision.clone()));
    // A destructor that replies while its task unwinds must not unwind a second time.
    if running == NodeId::WORLD || std::thread::panicking() {
        return;
    }
    if decision.is_some_and(|crashes| crashes(running, point)) {
        abort_node();
    }
}
