//! Resolves fault targets such as "the leader" or "the first follower" to actual servers.

use std::time::Duration;

use futures::future::OptionFuture;
use stormglass_checker::Sort;
use stormglass_sim::NodeId;

use super::{Injector, PlannerState};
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
    /// Resolves the targets. Returns `None` if they name a former leader or the server that printed an awaited log
    /// line, and there is no such server.
    pub(super) async fn resolve(
        &self,
        targets: &FaultTargets,
        track: &mut PlannerState,
    ) -> Option<TargetNodes> {
        let servers = &self.topology.servers;
        let named =
            targets.among.iter().filter_map(|name| self.world.id(name)).filter(|it| servers.contains(it));
        // The servers that `among` names come first, and `roles` orders them. The others are appended.
        let mut ranking = if targets.among.is_empty() { servers.clone() } else { named.collect() };
        if let Some(roles) = targets.roles {
            // Resume the thread of the latest event, since a suspended server could not say that it leads.
            track.occurrence = None;
            ranking = self.rank(ranking, roles).await;
        }
        ranking.extend(Vec::from_iter(servers.iter().filter(|it| !ranking.contains(it))));
        let leaders = self.leaders.borrow();
        let find = |selector: &NodeSelector| match selector {
            NodeSelector::Node(name) => self.world.id(name).map(Ok),
            NodeSelector::Rank(rank) => ranking.get(*rank).copied().map(Ok),
            NodeSelector::Printer => {
                Some(track.printer.filter(|node| servers.contains(node)).ok_or("printer"))
            }
            NodeSelector::FormerLeader => {
                Some(leaders.iter().rfind(|it| Some(*it) != leaders.last()).copied().ok_or("former-leader"))
            }
        };
        let find_all = |all: &[NodeSelector]| {
            let nodes: Result<Vec<NodeId>, _> = all.iter().filter_map(find).collect();
            nodes.map_err(|role| self.shared.borrow_mut().record.missed.push(SkipReason::Role(role))).ok()
        };
        Some(TargetNodes { targets: find_all(&targets.nodes)?, others: find_all(&targets.others)?, ranking })
    }

    /// Shuffles the servers, with unavailable ones last and, if `roles.is_targeted`, the leader first.
    async fn rank(&self, mut servers: Vec<NodeId>, roles: ServerOrder) -> Vec<NodeId> {
        // Steps with the same `roles` share one order, so that they can strike the same server.
        if let Some(known) = self.rankings.borrow().get(&roles.random) {
            return known.clone();
        }
        let mut random = roles.random;
        for count in (2..=servers.len()).rev() {
            servers.swap(count - 1, (random % count as u64) as usize);
            random = random.rotate_right(7);
        }
        let is_available = |server: &NodeId| {
            self.world.is_up(*server)
                && self.active.outage_of(*server).is_none()
                && !(roles.prefers_connected && self.topology.is_cut_from_majority(self.world, *server))
        };
        servers.order_by_key(|server| !is_available(server));
        if roles.is_targeted {
            let leader =
                self.find_leader(&Vec::from_iter(servers.iter().copied().filter(is_available))).await;
            servers.order_by_key(|server| Some(*server) != leader);
        }
        self.rankings.borrow_mut().insert(roles.random, servers.clone());
        servers
    }

    /// Returns the candidate that the story names, or else the one that sends most.
    pub(super) async fn find_leader(&self, candidates: &[NodeId]) -> Option<NodeId> {
        let find = self.shared.borrow().hooks.find_leader.clone();
        let named = OptionFuture::from(find.map(|find| find())).await.flatten();
        let named = named.filter(|node| candidates.contains(node));
        self.leader.set(named.map(|node| ReportedLeader { node, at: self.world.now() }));
        let leader = named.or_else(|| self.traffic.busiest(candidates));
        self.leaders.borrow_mut().extend(leader);
        leader
    }

    /// Returns the leader that the story has reported at the current virtual time.
    pub(super) fn named_leader(&self) -> Option<NodeId> {
        self.leader.get().filter(|leader| leader.at == self.world.now()).map(|leader| leader.node)
    }

    pub(super) fn index_of(&self, node: NodeId) -> Option<usize> {
        self.topology.servers.iter().position(|server| *server == node)
    }
}
