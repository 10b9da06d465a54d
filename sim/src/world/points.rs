//! Holds a program at a named point, for directed tests.

use super::World;
use crate::NodeId;
use crate::engine::events::{Occurrence, next_event};

/// A thread that waits at a named point until this is dropped: see [`World::hold_at`].
#[must_use = "the thread continues when this is dropped"]
pub struct Held {
    _point: Occurrence,
}

impl World {
    /// Waits until a process or an executable on `node` reaches a named point, and holds the thread there. Drop the result to
    /// let it continue, or crash the node first. Only a visit after this call counts.
    ///
    /// A program marks the point `commit` with `tracing::debug!(target: "stormglass::point", "commit")`, or by printing the
    /// line `stormglass::point: commit`.
    pub fn hold_at(self, node: NodeId, point: &str) -> impl Future<Output = Held> + use<> {
        let point = point.to_owned();
        let visit =
            next_event(Box::new(move |event| event.node == node && event.action.point() == Some(&point)));
        async { Held { _point: visit.await } }
    }
}
