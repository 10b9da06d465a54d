//! Resolves fault targets such as "the leader" or "the first follower" to actual servers.

use std::time::Duration;

use futures::future::OptionFuture;
use stormglass_checker::Sort;
use stormglass_sim::NodeId;

use super::{Injector, TrackState};
use crate::faults::log::SkipReason;
use crate::faults::step::{FaultTargets, NodeSelector, ServerOrder};

/// The node that the story reported as the leader, and the time of that report.
#[derive(Clone, Copy)]
pub(super) struct ReportedLeader {
    pub(super) node: NodeId,
    pub(super) at: Duration,
}

/// The nodes that a [`FaultTargets`] stands for.
pub(super) struct TargetNodes {
    pub(super) targets: Vec<NodeId>,
    pub(super) others: Vec<NodeId>,
    /// All servers, in the order that `NodeSelector::Rank` indexes.
    pub(super) ranking: Vec<NodeId>,
}

impl Injector {
    /// Resolves the targets. Returns `None` if they name a former leader or a log line's printer, and there is none.
    pub(super) async fn resolve(
        &self,
        targets: &FaultTargets,
        track: &mut TrackState,
    ) -> Option<TargetNodes> {
        let servers = &self.topology.servers;
        // The ranking begins with the servers of `among`, ordered by `order`. The other servers follow.
        let listed = targets.among.iter().filter_map(|name| self.world.id(name));
        let listed = listed.filter(|node| self.is_server(*node)).collect();
        let mut ranking = if targets.among.is_empty() { servers.clone() } else { listed };
        if let Some(order) = targets.order {
            // Resume the thread of the latest event, since a suspended server could not say that it leads.
            track.occurrence = None;
            ranking = self.rank(ranking, order).await;
        }
        if ranking.len() < servers.len() {
            let rest: Vec<_> = servers.iter().filter(|server| !ranking.contains(server)).collect();
            ranking.extend(rest);
        }
        let leaders = self.leaders.borrow();
        let former_leader = leaders.iter().rfind(|leader| Some(*leader) != leaders.last()).copied();
        let printer = track.printer.filter(|node| self.is_server(*node));
        let find = |selectors: &[NodeSelector]| {
            let mut nodes = Vec::new();
            for selector in selectors {
                match selector {
                    NodeSelector::Node(name) => nodes.extend(self.world.id(name)),
                    NodeSelector::Rank(rank) => nodes.extend(ranking.get(*rank).copied()),
                    NodeSelector::Printer => nodes.push(self.require(printer, "printer")?),
                    NodeSelector::FormerLeader => nodes.push(self.require(former_leader, "former-leader")?),
                }
            }
            Some(nodes)
        };
        Some(TargetNodes { targets: find(&targets.nodes)?, others: find(&targets.others)?, ranking })
    }

    /// Passes on the server that has a role, and notes in the fault log if there is none.
    fn require(&self, server: Option<NodeId>, role: &'static str) -> Option<NodeId> {
        if server.is_none() {
            self.shared.borrow_mut().record.missed.push(SkipReason::Role(role));
        }
        server
    }

    /// Shuffles the servers, with unavailable ones last and, if `order.is_targeted`, the leader first.
    async fn rank(&self, mut servers: Vec<NodeId>, order: ServerOrder) -> Vec<NodeId> {
        // Steps with the same `order` share one ranking, so that they can strike the same server.
        if let Some(known) = self.rankings.borrow().get(&order.random) {
            return known.clone();
        }
        let mut random = order.random;
        for count in (2..=servers.len()).rev() {
            servers.swap(count - 1, (random % count as u64) as usize);
            random = random.rotate_right(7);
        }
        let is_available = |server: &NodeId| {
            self.world.is_up(*server)
                && self.active.outage_of(*server).is_none()
                && !(order.prefers_connected && self.topology.is_cut_from_majority(self.world, *server))
        };
        servers.order_by_key(|server| !is_available(server));
        if order.is_targeted {
            let available: Vec<_> = servers.iter().copied().filter(is_available).collect();
            let leader = self.find_leader(&available).await;
            servers.order_by_key(|server| Some(*server) != leader);
        }
        self.rankings.borrow_mut().insert(order.random, servers.clone());
        servers
    }

    /// Returns the candidate that the story reports as the leader, or else the one that sends most.
    pub(super) async fn find_leader(&self, candidates: &[NodeId]) -> Option<NodeId> {
        let find = self.shared.borrow().hooks.find_leader.clone();
        let reported = OptionFuture::from(find.map(|find| find())).await.flatten();
        let reported = reported.filter(|node| candidates.contains(node));
        self.leader.set(reported.map(|node| ReportedLeader { node, at: self.world.now() }));
        let leader = reported.or_else(|| self.traffic.busiest(candidates));
        self.leaders.borrow_mut().extend(leader);
        leader
    }

    /// Returns the leader that the story has reported at the current virtual time.
    pub(super) fn reported_leader(&self) -> Option<NodeId> {
        self.leader.get().filter(|leader| leader.at == self.world.now()).map(|leader| leader.node)
    }

    pub(super) fn index_of(&self, node: NodeId) -> Option<usize> {
        self.indices.get(&node).copied()
    }

    pub(super) fn is_server(&self, node: NodeId) -> bool {
        self.indices.contains_key(&node)
    }
}
