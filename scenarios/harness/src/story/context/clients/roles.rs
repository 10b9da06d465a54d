//! Decides whether each node of a Rust story is a server or a client, from the story's declarations and the node's
//! traffic. The waits at the end of the story and the verdict both depend on that.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::ClientTracker;
use crate::outcome::verdict::{Expectation, ProgramState};

impl ClientTracker {
    pub(crate) fn runs_indefinitely(&self, node: NodeId) {
        self.state.borrow_mut().indefinite.push(node);
    }

    pub(crate) fn allow_exits(&self, node: NodeId) {
        self.state.borrow_mut().supervised.push(node);
    }

    pub(crate) fn may_exit(&self, node: NodeId) -> bool {
        self.state.borrow().supervised.contains(&node)
    }

    pub(crate) fn assign_roles(&self, servers: &[NodeId], clients: &[NodeId]) {
        self.state.borrow_mut().servers.extend(servers);
        self.state.borrow_mut().clients.extend(clients);
    }

    pub(crate) fn has_role(&self, node: NodeId) -> bool {
        self.state.borrow().servers.contains(&node) || self.state.borrow().clients.contains(&node)
    }

    /// Records the time and the number of answers at the end of the faults, so that later answers can be detected.
    pub(crate) fn mark_calm(&self) {
        if self.setup.story.edition.awaits_programs {
            let answers = self.answers();
            self.state.borrow_mut().answers_at_calm = Some(answers);
            self.state.borrow_mut().calm_since = Some(self.world.now());
        }
    }

    pub(crate) fn calm_since(&self) -> Option<Duration> {
        self.state.borrow().calm_since
    }

    /// Marks the clients started so far as the story's own, as opposed to those that a cluster test starts.
    pub(crate) fn mark_administrators(&self) {
        let nodes = self.world.all_nodes().filter(|node| self.has_client_task(*node)).collect();
        self.state.borrow_mut().administrators = nodes;
    }

    pub(crate) fn is_native(&self, node: NodeId) -> bool {
        !self.world.is_linked(node) && !self.world.is_executable(node)
    }

    /// Returns whether the story waits for a node that it has given no role.
    pub(crate) fn is_observed(&self, node: NodeId) -> bool {
        self.setup.story.edition.counts_every_failure || !self.is_native(node)
    }

    pub(crate) fn has_listened(&self, node: NodeId) -> bool {
        self.world.has_ever_listened(node) || self.world.is_listening(node)
    }

    /// Returns whether a node is a client. If the story gives it no role, a process counts as a client if it
    /// contacts other nodes, has never listened, and no other node has tried to reach it.
    pub(crate) fn is_client(&self, node: NodeId) -> bool {
        let world = self.world;
        if self.has_client_task(node) || self.state.borrow().clients.contains(&node) {
            return true;
        }
        let is_server = self.state.borrow().servers.contains(&node);
        let has_contacted = || world.traffic_of(node).accepted > 0 || world.failed_attempt(node).is_some();
        let seeks_it = |other| {
            other != node && world.failed_attempt(other).is_some_and(|attempt| attempt.server == Some(node))
        };
        !is_server
            && self.is_observed(node)
            && !self.has_listened(node)
            && has_contacted()
            && !world.all_nodes().any(seeks_it)
    }

    pub(crate) fn expectation(&self, node: NodeId) -> Expectation {
        let is_client = self.is_client(node);
        let roles = self.state.borrow();
        match is_client {
            false if roles.servers.contains(&node) => Expectation::Server,
            _ if roles.indefinite.contains(&node) => Expectation::Workload,
            true => Expectation::Job,
            false => Expectation::Unknown,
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

    pub(crate) fn running(&self, expectation: Expectation) -> impl Iterator<Item = NodeId> {
        let nodes = self.world.all_nodes();
        nodes.filter(move |node| {
            self.expectation(*node) == expectation && self.program_state(*node) == ProgramState::Running
        })
    }

    /// Returns the running clients that the story must wait for, other than those created by
    /// `Stage::client`. The list is always empty in edition 1.
    pub(crate) fn unfinished_programs(&self) -> Vec<NodeId> {
        if !self.setup.story.edition.awaits_programs {
            return Vec::new();
        }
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
        let is_waiting = |node| {
            self.expectation(node) == Expectation::Workload
                && self.program_state(node) == ProgramState::Running
        };
        self.state.borrow().answers_at_calm.is_some_and(|before| before == self.answers())
            && self.client_nodes().next().is_some()
            && self.client_nodes().all(is_waiting)
    }
}
