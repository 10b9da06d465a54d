//! Lets the injector skip a random fault that would exceed what the story tolerates, such as too many servers being
//! down.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::wait::FaultTrigger;
use super::{DueFault, Injector, POLL, before};
use crate::faults::active::Effect;
use crate::faults::membership::MemberStatus;
use crate::faults::step::FaultOrigin;
use crate::faults::topology::minority;
use crate::weather::Kind;

/// After the storm, a pending upgrade or the final outage waits at most this long for restarted servers to be ready.
const LATE_READINESS: Duration = Duration::from_secs(60);

impl Injector {
    /// Injects a fault, and returns when it has ended.
    pub(super) async fn strike(self: &Rc<Self>, due: DueFault) {
        let DueFault { fault, nodes, .. } = &due;
        let mut targets = match fault.kind {
            Kind::Partitions => return self.partition(&due).await,
            Kind::Links => return self.disturb_links(&due).await,
            Kind::Membership => return self.change_members(&due).await,
            _ if !due.is_drawn() => nodes.targets.clone(),
            Kind::ClientPauses => Vec::from_iter(due.pick(&self.topology.clients)),
            Kind::Clocks if nodes.ranking.is_empty() => Vec::from_iter(due.pick(&self.topology.clients)),
            // Only a minority may lose data, but after a change of members the same servers may be a majority.
            kind if kind.destroys_data() && self.topology.member_list.has_changed() => return,
            // No further server may lose data, so strike one that already has.
            kind if kind.destroys_data() && !nodes.targets.iter().all(|it| self.may_lose_data(*it)) => {
                Vec::from_iter(due.pick(&self.shared.borrow().losses.servers()))
            }
            _ => nodes.targets.clone(),
        };
        // A finding may name a node that its story has since exempted.
        targets.retain(|node| fault.origin == FaultOrigin::Fixed || !self.topology.exempt.contains(node));
        join_all(targets.into_iter().map(|node| self.strike_node(&due, node))).await;
    }

    async fn strike_node(self: &Rc<Self>, due: &DueFault, node: NodeId) {
        let kind = due.fault.kind;
        // `is_stopped` means a spare or removed server.
        if self.is_stopped(node) && kind != Kind::Upgrades {
            return self.miss(due, "member that can get the fault");
        }
        if !kind.is_outage() {
            return self.affect(due, node).await;
        }
        let is_busy = || due.is_drawn() && self.active.outage_of(node).is_some();
        // A spared file, such as a lock file, is one whose change must not trigger a crash.
        let is_at_spared_file = matches!(due.cause, Some(FaultTrigger::Event { .. }))
            && self.past.borrow().at_spared_file.contains(&node);
        match kind {
            _ if due.fault.origin == FaultOrigin::Fixed => {}
            // Every server gets its upgrade.
            Kind::Upgrades => {
                while is_busy() || !self.has_room_for(node, kind) {
                    sleep(POLL).await;
                }
            }
            _ if is_busy() || !self.world.is_up(node) || !self.has_room_for(node, kind) => return,
            _ if kind.restarts() && is_at_spared_file => return,
            _ => {}
        }
        let starts = self.world.starts(node);
        self.active.impose(self.world, vec![Effect::Outage(node, kind)]).during(self.affect(due, node)).await;
        self.repair(node, kind).await;
        if self.world.starts(node) > starts {
            self.await_readiness(node).await;
        }
    }

    /// Counts a restarted server as down until it is ready. Meanwhile it may itself be struck again.
    async fn await_readiness(&self, node: NodeId) {
        let ready = self.shared.borrow().hooks.ready.clone();
        // Readiness matters only if `max_down` is a real limit, and further outages may follow.
        let matters =
            self.max_down < self.topology.servers.len() && (self.has_late_outages || !self.left().is_zero());
        // Only a storm of random faults has an `end`.
        if let Some((ready, end)) = ready.zip(self.end)
            && matters
            && !self.active.has(Effect::Unready(node))
        {
            let unready = self.active.impose(self.world, vec![Effect::Unready(node)]);
            let limit = async {
                self.until(end).await;
                // A server that has lost data may never become ready.
                if self.has_late_outages && !self.shared.borrow().losses.explain(node, self.world.now()) {
                    sleep(LATE_READINESS).await;
                }
            };
            unready.during(before(limit, ready(node))).await;
        }
    }

    /// Returns whether an outage of this node stays within `max_down`.
    pub(super) fn has_room_for(&self, node: NodeId, kind: Kind) -> bool {
        let member_list = &self.topology.member_list;
        if !member_list.is_member(node) {
            return true;
        }
        let others = self.down().into_iter().filter(|other| *other != node).count();
        // Removed members rejoin only after the storm, and the storm waits for its upgrades. To avoid a deadlock, a
        // late upgrade ignores that the cluster has shrunk.
        let follows_members = member_list.has(node) && !(kind == Kind::Upgrades && self.left().is_zero());
        let most = if follows_members {
            self.max_down_of(member_list.all(MemberStatus::Member).len())
        } else {
            self.max_down
        };
        others < most && !(kind.restarts() && self.has_last_copy(node))
    }

    /// Returns the members that count towards `max_down`.
    pub(super) fn down(&self) -> Vec<NodeId> {
        self.active.down().into_iter().filter(|node| self.topology.member_list.is_member(*node)).collect()
    }

    /// Adapts `max_down` to this number of members. A limit that kept a majority of the initial members up still keeps
    /// a majority up, and one that kept at least one member up still does so.
    fn max_down_of(&self, members: usize) -> usize {
        match self.topology.member_list.initial_size() {
            initial if self.max_down <= minority(initial) => self.max_down.min(minority(members)),
            initial if self.max_down < initial => self.max_down.min(members - 1),
            _ => self.max_down,
        }
    }

    /// Returns whether a server may leave or join: it gets faults, no old request to add or remove it may still take
    /// effect, and no server has lost data.
    pub(super) fn may_change(&self, server: NodeId) -> bool {
        self.topology.servers.contains(&server)
            && !self.topology.member_list.is_doubtful(server)
            && self.shared.borrow().losses.servers().is_empty()
    }

    /// Returns whether the other members can do without this one. The cluster shrinks by at most one.
    pub(super) fn may_leave(&self, member: NodeId) -> bool {
        let member_list = &self.topology.member_list;
        let members = member_list.all(MemberStatus::Member).len();
        let down =
            self.down().into_iter().filter(|other| *other != member && member_list.has(*other)).count();
        self.may_change(member)
            && members >= member_list.initial_size()
            && down <= self.max_down_of(members - 1)
            && !self.has_last_copy(member)
    }

    pub(super) fn is_stopped(&self, node: NodeId) -> bool {
        self.shared.borrow().is_stopped(node)
    }

    /// Returns whether all other replicas have restarted since the latest acknowledged write began. They may still
    /// be loading their data from this server, so a restart would amount to an outage of all, beyond `max_down`.
    fn has_last_copy(&self, server: NodeId) -> bool {
        let (world, shared) = (self.world, self.shared.borrow());
        let written_at = shared.progress.written_at.get().max(self.began);
        let is_reloading = |node: NodeId| {
            !self.topology.member_list.is_member(node)
                || !world.is_up(node)
                || world.started_at(node) > written_at
        };
        let mut groups =
            self.topology.groups.iter().filter(|it| it.contains(&server) && it.len() > self.max_down);
        shared.has_workload && groups.any(|group| group.iter().all(|it| *it == server || is_reloading(*it)))
    }

    /// Returns whether the servers that lose data stay a minority. No protocol keeps what a majority has lost.
    fn may_lose_data(&self, server: NodeId) -> bool {
        let most = minority(self.topology.peers_of(server).count()).min(self.max_down).max(1);
        self.shared.borrow().losses.servers().len() < most
    }

    /// Returns whether the storm is suspended, because the check `progress` waits for a majority to respond.
    pub(super) fn is_stalled(&self) -> bool {
        self.waits_for_progress && self.shared.borrow().progress.is_stalled
    }
}
