//! The nodes of a storm, and the groups of servers that replicate the same data.

use std::rc::Rc;

use stormglass_sim::{NodeId, World};

use super::membership::MemberList;

/// Returns whether `count` members of a group are more than half of it.
pub(crate) fn is_majority(count: usize, group: usize) -> bool {
    2 * count > group
}

/// Returns the most members that a group of this size can lose and still have a majority.
pub(crate) fn minority(group: usize) -> usize {
    group.saturating_sub(1) / 2
}

#[derive(Clone, Default)]
pub(crate) struct Topology {
    /// The servers that get faults.
    pub(crate) servers: Vec<NodeId>,
    pub(crate) clients: Vec<NodeId>,
    /// The peers of the servers that get no faults of their own.
    pub(crate) exempt: Vec<NodeId>,
    /// The groups of a cluster test, with their exempt members. In other stories all servers are one group.
    pub(crate) groups: Vec<Vec<NodeId>>,
    pub(crate) member_list: Rc<MemberList>,
}

impl Topology {
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&self.servers[..], &self.clients].concat()
    }

    /// Exempts the servers with these names.
    pub(crate) fn sparing(mut self, world: World, names: &[String]) -> Topology {
        self.exempt.extend(self.servers.extract_if(.., |server| names.contains(&world.name(*server))));
        self
    }

    /// Returns the present members of this server's group, including itself, or all servers if it has no replicas.
    pub(super) fn peers_of(&self, server: NodeId) -> impl Iterator<Item = &NodeId> + Clone {
        let group = self.groups.iter().find(|group| group.len() > 1 && group.contains(&server));
        group.unwrap_or(&self.servers).iter().filter(|peer| !self.member_list.is_absent(**peer))
    }

    pub(super) fn are_replicas(&self, one: NodeId, other: NodeId) -> bool {
        self.groups.iter().all(|group| group.contains(&one) == group.contains(&other))
    }

    /// Returns the groups with at least three servers, after leaving out exempt servers and those that are no members.
    pub(super) fn quorum_groups(&self) -> Vec<Vec<NodeId>> {
        let mut groups = self.groups.clone();
        for group in &mut groups {
            group.retain(|node| self.servers.contains(node) && !self.member_list.is_absent(*node));
        }
        groups.retain(|group| minority(group.len()) > 0);
        groups
    }

    /// Returns one of the `quorum_groups`, or all servers if there is none.
    pub(super) fn pick_group(&self, random: u64) -> Vec<NodeId> {
        let groups = self.quorum_groups();
        let Some(index) = random.checked_rem(groups.len() as u64) else { return self.servers.clone() };
        groups[index as usize].clone()
    }

    pub(super) fn is_cut_from_majority(&self, world: World, server: NodeId) -> bool {
        let peers = self.peers_of(server);
        is_majority(peers.clone().filter(|peer| world.is_cut(server, **peer)).count(), peers.count())
    }

    pub(super) fn can_lead(&self, world: World, server: NodeId) -> bool {
        world.is_up(server) && !world.is_paused(server) && !self.is_cut_from_majority(world, server)
    }

    pub(super) fn possible_leaders(&self, world: World) -> Vec<NodeId> {
        self.servers.iter().copied().filter(|server| self.can_lead(world, *server)).collect()
    }

    /// Returns whether the servers of a cluster test talk only to clients, so that cuts between them block nothing.
    pub(super) fn are_peers_silent(&self, world: World) -> bool {
        let servers = self.groups.concat();
        let has_sent =
            |from: &NodeId| servers.iter().any(|to| to != from && world.sent(*from, *to).messages > 0);
        self.clients.iter().any(has_sent) && !servers.iter().any(has_sent)
    }
}
