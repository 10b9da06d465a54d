//! Waiting for the end of a linked process or an executable.

use std::future::poll_fn;
use std::task::Poll;

use super::Exit;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::with_shared_world;
use crate::{NodeId, World};

impl World {
    /// Waits until the process or executable of a node has ended, and all its output was
    /// delivered. Returns at once if it is down. An error from a main function is exit code 1.
    ///
    /// # Panics
    /// If the node is a native one.
    #[track_caller]
    pub fn wait(self, node: NodeId) -> impl Future<Output = Exit> {
        let end = if self.is_linked(node) { None } else { Some(self.executable(node).end()) };
        let start = self.starts(node);
        poll_fn(move |cx| {
            if let Some(end) = &end {
                return end.poll(cx);
            }
            // Register this task to be woken when the node stops.
            with_shared_world(|world| world.nodes[node.index()].signal.add(cx.waker()));
            exit_of_start(node, start).map_or(Poll::Pending, Poll::Ready)
        })
    }

    /// Returns how the process or executable of a node has ended; `None` while it runs.
    ///
    /// # Panics
    /// If the node is a native one.
    #[track_caller]
    pub fn exit_of(self, node: NodeId) -> Option<Exit> {
        if self.is_linked(node) {
            return exit_of_start(node, self.starts(node));
        }
        self.executable(node).end().exit.get()
    }
}

fn exit_of_start(node: NodeId, start: u64) -> Option<Exit> {
    with_shared_world(|world| {
        let state = &world.nodes[node.index()];
        let ending = state.observed.endings.iter().rfind(|ending| ending.start == start);
        let has_ended = state.starts != start || state.life != NodeStatus::Up;
        has_ended.then(|| ending.map_or(Exit::Stopped, |ending| ending.exit))
    })
}
