//! Resolves fault targets such as "the leader" or "the first follower" to actual servers.

use std::time::Duration;

use futures::future::OptionFuture;
use stormglass_checker::Sort;
use stormglass_sim::NodeId;

use super::Injector;
use crate::weather::Target;
use crate::weather::strike::Roles;

/// The node that the story reported as the leader, and the time of that report.
#[derive(Clone, Copy)]
pub(super) struct Leader {
    pub(super) node: NodeId,
    pub(super) at: Duration,
}

impl Injector<'_> {
    /// Returns the servers in the order in which faults target them: shuffled, with unavailable
    /// ones last and, if `roles.is_aimed`, the leader first. The order is cached by `roles.random`.
    pub(super) async fn ranking(&self, roles: Roles) -> Vec<NodeId> {
        if let Some(known) = self.rankings.borrow().get(&roles.random) {
            return known.clone();
        }
        let mut servers = self.targets.servers.to_vec();
        let mut random = roles.random;
        for count in (2..=servers.len()).rev() {
            servers.swap(count - 1, (random % count as u64) as usize);
            random = random.rotate_right(7);
        }
        let is_available = |server: &NodeId| {
            self.world.is_up(*server)
                && self.shared.borrow().active.outage_of(*server).is_none()
                && !(roles.prefers_connected && self.is_in_minority(*server))
        };
        servers.order_by_key(|server| !is_available(server));
        if roles.is_aimed {
            let find = self.shared.borrow().find_leader.clone();
            let told = OptionFuture::from(find.map(|find| find())).await.flatten().filter(is_available);
            let available = Vec::from_iter(servers.iter().copied().filter(is_available));
            self.leader.set(told.map(|node| Leader { node, at: self.world.now() }));
            let leader = told.or_else(|| self.traffic.busiest(&available));
            servers.order_by_key(|server| Some(*server) != leader);
            self.leaders.borrow_mut().extend(leader);
        }
        self.rankings.borrow_mut().insert(roles.random, servers.clone());
        servers
    }

    pub(super) fn possible_leaders(&self) -> Vec<NodeId> {
        let can_lead =
            |it: &NodeId| self.world.is_up(*it) && !self.world.is_paused(*it) && !self.is_in_minority(*it);
        self.targets.servers.iter().copied().filter(can_lead).collect()
    }

    /// Returns the leader that the story names, if it `may_be_asked`, or else the candidate that sends most.
    pub(super) async fn find_leader(&self, may_be_asked: bool, candidates: &[NodeId]) -> Option<NodeId> {
        let find = self.shared.borrow().find_leader.clone().filter(|_| may_be_asked);
        let named = OptionFuture::from(find.map(|find| find())).await.flatten();
        let named = named.filter(|node| candidates.contains(node));
        self.leader.set(named.map(|node| Leader { node, at: self.world.now() }));
        named.or_else(|| self.traffic.busiest(candidates))
    }

    fn is_in_minority(&self, server: NodeId) -> bool {
        let servers = &self.targets.servers;
        2 * servers.iter().filter(|other| self.world.is_cut(server, **other)).count() > servers.len()
    }

    /// Resolves a role that depends on earlier events, such as the former leader, to a node.
    /// Returns `None` if no node has the role.
    pub(super) fn resolve(&self, target: Target) -> Option<Target> {
        match target {
            Target::Printer => {
                self.printer.get().filter(|node| self.targets.servers.contains(node)).map(Target::Node)
            }
            Target::FormerLeader => {
                let leaders = self.leaders.borrow();
                leaders.iter().rfind(|node| Some(*node) != leaders.last()).copied().map(Target::Node)
            }
            other => Some(other),
        }
    }
}
