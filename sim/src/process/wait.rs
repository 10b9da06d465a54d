//! Lets a test wait for the program of a node to end.

use std::future::poll_fn;
use std::task::Poll;

use super::Exit;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::with_shared_world;
use crate::{NodeId, World};

impl World {
    /// Waits until a node's linked process or executable has exited and all its output has been
    /// delivered. Returns immediately if the node is down. A `main` function that returns an error
    /// gives exit code 1. A native node has exited when its main function has returned.
    #[track_caller]
    pub fn wait(self, node: NodeId) -> impl Future<Output = Exit> {
        let end = self.is_executable(node).then(|| self.executable(node).end());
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

    /// Returns the exit status of a node's program, or `None` while it is running.
    #[track_caller]
    pub fn exit_of(self, node: NodeId) -> Option<Exit> {
        if !self.is_executable(node) {
            return exit_of_start(node, self.starts(node));
        }
        self.executable(node).end().exit.get()
    }
}

fn exit_of_start(node: NodeId, start: u64) -> Option<Exit> {
    with_shared_world(|world| {
        let state = &world.nodes[node.index()];
        let ending = state.observed.endings.iter().rfind(|ending| ending.start == start);
        // A native node stays up after its main function, for the tasks that the test has spawned on it.
        let has_returned = ending.is_some() && !state.observed.is_linked;
        let has_ended = has_returned || state.starts != start || state.life != NodeStatus::Up;
        has_ended.then(|| ending.map_or(Exit::Stopped, |ending| ending.exit))
    })
}
