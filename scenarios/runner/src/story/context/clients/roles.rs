//! Decides whether each node of a Rust story is a server or a client, from the story's declarations and the node's
//! traffic. The waits at the end of the story and the verdict both depend on that.
//!
//! A client is either a node with a *client task*, which `Stage::client` has started, or a process with its own main function.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::{ClientTracker, StormEnd};
use crate::outcome::verdict::{Expectation, ProgramState};

// The setters fill the lists of `TrackerState`, which `mod.rs` describes.
impl ClientTracker {
    pub(crate) fn mark_indefinite(&self, node: NodeId) {
        self.state.borrow_mut().indefinite.push(node);
    }

    pub(crate) fn allow_exits(&self, node: NodeId) {
        self.state.borrow_mut().may_exit.push(node);
    }

    pub(crate) fn may_exit(&self, node: NodeId) -> bool {
        self.state.borrow().may_exit.contains(&node)
    }

    pub(crate) fn assign_roles(&self, servers: &[NodeId], clients: &[NodeId]) {
        self.state.borrow_mut().servers.extend(servers);
        self.state.borrow_mut().clients.extend(clients);
    }

    pub(crate) fn has_role(&self, node: NodeId) -> bool {
        self.state.borrow().servers.contains(&node) || self.state.borrow().clients.contains(&node)
    }

    /// Records that the storm has ended, and the phase after it, the *calm*, begins.
    pub(crate) fn note_storm_end(&self) {
        let end = StormEnd { at: self.world.now(), answers: self.answers() };
        self.state.borrow_mut().storm_end = Some(end);
    }

    pub(crate) fn storm_ended_at(&self) -> Option<Duration> {
        self.state.borrow().storm_end.map(|end| end.at)
    }

    /// Remembers the client tasks that exist before a cluster test starts its own. They usually administer the cluster.
    pub(crate) fn note_story_clients(&self) {
        let nodes = self.world.all_nodes().filter(|node| self.has_client_task(*node)).collect();
        self.state.borrow_mut().story_clients = nodes;
    }

    pub(crate) fn has_listened(&self, node: NodeId) -> bool {
        self.world.has_ever_listened(node) || self.world.is_listening(node)
    }

    /// Returns whether the story has declared a node as a client, or has left its role open and it behaves like one.
    pub(crate) fn is_client(&self, node: NodeId) -> bool {
        if self.has_client_task(node) || self.state.borrow().clients.contains(&node) {
            return true;
        }
        !self.state.borrow().servers.contains(&node)
            && !self.only_hosts_tasks(node)
            && self.behaves_like_client(node)
    }

    /// Returns whether a `check` runs tasks of its own on a native node that serves nothing. The test awaits those
    /// itself, and the main function of such a node is usually `pending`.
    fn only_hosts_tasks(&self, node: NodeId) -> bool {
        let world = self.world;
        self.setup.story.has_no_stage
            && world.has_task_of_test(node)
            && !world.is_linked(node)
            && !world.is_executable(node)
            && !self.has_listened(node)
    }

    /// Returns whether a node has contacted others, has never listened, and no other node has tried to reach it.
    fn behaves_like_client(&self, node: NodeId) -> bool {
        let world = self.world;
        // `accepted` counts the messages of this node that other nodes have accepted.
        let has_contacted_others =
            || world.traffic_of(node).accepted > 0 || world.failed_attempt(node).is_some();
        let has_tried_it = |other| {
            other != node && world.failed_attempt(other).is_some_and(|attempt| attempt.server == Some(node))
        };
        // A server of calls has no port while it is down.
        let is_server = self.has_listened(node) || world.has_served_calls(node);
        !is_server && has_contacted_others() && !world.all_nodes().any(has_tried_it)
    }

    /// Returns what a pass requires: a `Server` must keep running, a `Job` must finish, and a `Workload` may do either.
    /// A node without a role is `Unknown`.
    pub(crate) fn expectation(&self, node: NodeId) -> Expectation {
        let is_client = self.is_client(node);
        let state = self.state.borrow();
        if !is_client && state.servers.contains(&node) {
            Expectation::Server
        } else if state.indefinite.contains(&node) {
            Expectation::Workload
        } else if is_client {
            Expectation::Job
        } else if self.only_hosts_tasks(node) {
            Expectation::Workload
        } else {
            Expectation::Unknown
        }
    }

    pub(crate) fn program_state(&self, node: NodeId) -> ProgramState {
        let world = self.world;
        // The program has ended if its last exit belongs to the node's latest start.
        let has_ended = world.endings(node).last().is_some_and(|ending| ending.start == world.starts(node));
        if has_ended || self.state.borrow().finished.contains(&node) {
            ProgramState::Ended
        } else if !world.is_up(node) || self.has_client_task(node) && world.starts(node) > 1 {
            // A restarted client counts as stopped, because its task is not started again.
            ProgramState::Stopped
        } else {
            ProgramState::Running
        }
    }

    pub(super) fn is_running_as(&self, node: NodeId, expectation: Expectation) -> bool {
        self.expectation(node) == expectation && self.program_state(node) == ProgramState::Running
    }

    pub(super) fn running(&self, expectation: Expectation) -> impl Iterator<Item = NodeId> {
        self.world.all_nodes().filter(move |node| self.is_running_as(*node, expectation))
    }

    /// Returns the client processes that the story must still wait for.
    pub(crate) fn unfinished_processes(&self) -> Vec<NodeId> {
        self.running(Expectation::Job).filter(|node| !self.has_client_task(*node)).collect()
    }

    pub(crate) fn client_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.world.all_nodes().filter(|node| self.is_client(*node))
    }

    fn answers(&self) -> u64 {
        self.client_nodes().map(|node| self.world.traffic_of(node).received).sum()
    }

    /// Returns whether all clients run indefinitely, and none has had an answer since the storm.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.state.borrow().storm_end.is_some_and(|end| end.answers == self.answers())
            && self.client_nodes().next().is_some()
            && self.client_nodes().all(|node| self.is_running_as(node, Expectation::Workload))
    }
}
