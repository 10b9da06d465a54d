//! Decides which nodes a due fault strikes. A random fault is skipped if it would exceed what the story tolerates,
//! above all `max_down`, the number of servers that may have an *outage* (be down or paused) at once.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::wait::FaultTrigger;
use super::{DueFault, Injector, POLL, RunningFaults, before};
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
        let mut targets = match due.fault.kind {
            Kind::Partitions => return self.partition(&due).await,
            Kind::Links => return self.disturb_links(&due).await,
            Kind::Membership => return self.change_members(&due).await,
            _ if due.is_drawn() => self.targets_of_drawn(&due),
            _ => due.nodes.targets.clone(),
        };
        // A finding may name a node that its story has since exempted.
        targets.retain(|node| due.fault.origin == FaultOrigin::Fixed || !self.topology.exempt.contains(node));
        let faults = targets.into_iter().map(|node| self.strike_node(&due, node).boxed_local());
        RunningFaults(faults.collect()).finish().await;
    }

    /// Returns the nodes that a planner's random fault strikes, which for some kinds are not those that it names.
    fn targets_of_drawn(&self, due: &DueFault) -> Vec<NodeId> {
        let (kind, targets) = (due.fault.kind, &due.nodes.targets);
        let has_servers = !due.nodes.ranking.is_empty();
        if kind == Kind::ClientPauses || kind == Kind::Clocks && !has_servers {
            due.pick(&self.topology.clients).into_iter().collect()
        } else if kind.destroys_data() && self.topology.member_list.has_changed() {
            // Only a minority may lose data, but after a change of members the same servers may be a majority.
            Vec::new()
        } else if kind.destroys_data() && !targets.iter().all(|node| self.may_lose_data(*node)) {
            // No further server may lose data, so strike one that already has.
            due.pick(&self.shared.borrow().losses.servers()).into_iter().collect()
        } else {
            targets.clone()
        }
    }

    /// Returns whether an outage may begin now. An upgrade waits until it may, because every server gets one.
    async fn admits_outage(&self, due: &DueFault, node: NodeId) -> bool {
        let kind = due.fault.kind;
        let is_busy = || due.is_drawn() && self.active.outage_of(node).is_some();
        let has_room = || !is_busy() && self.has_room_for(node, kind);
        if kind == Kind::Upgrades {
            while !has_room() {
                sleep(POLL).await;
            }
            return true;
        }
        // A spared file, such as a lock file, is one whose change must not trigger a crash.
        let is_at_spared_file = due.trigger.as_ref().and_then(FaultTrigger::event).is_some()
            && self.past.borrow().at_spared_file.contains(&node);
        self.world.is_up(node) && has_room() && !(kind.restarts() && is_at_spared_file)
    }

    /// Applies a fault to one node. An outage counts towards `max_down` until the node is ready again.
    async fn strike_node(self: &Rc<Self>, due: &DueFault, node: NodeId) {
        let kind = due.fault.kind;
        if self.is_no_member(node) && kind != Kind::Upgrades {
            return self.note_no_target(due, "member that can get the fault");
        }
        if !kind.is_outage() {
            return self.affect(due, node).await;
        }
        if due.fault.origin != FaultOrigin::Fixed && !self.admits_outage(due, node).await {
            return;
        }
        let starts = self.world.starts(node);
        self.active.impose(self.world, vec![Effect::Outage(node, kind)]).during(self.affect(due, node)).await;
        if self.world.starts(node) > starts {
            self.disturb_recovery(node).await;
        }
        self.call_operator(node).await;
        if self.world.starts(node) > starts {
            self.await_readiness(node).await;
        }
    }

    /// Counts a restarted server as down until it is ready. Meanwhile it may itself be struck again.
    async fn await_readiness(&self, node: NodeId) {
        let ready = self.shared.borrow().hooks.ready.clone();
        // Readiness matters only if `max_down` is a real limit, and further outages may follow.
        let matters = self.max_down < self.topology.servers.len()
            && (self.has_late_outages || !self.time_left().is_zero());
        if let (Some(ready), Some(end)) = (ready, self.random_storm_length)
            && matters
            && !self.active.has(Effect::Unready(node))
        {
            let unready = self.active.impose(self.world, vec![Effect::Unready(node)]);
            let limit = async {
                self.sleep_until(end).await;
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
        let others = self.members_down().into_iter().filter(|other| *other != node).count();
        // Removed members rejoin only after the storm, and the storm waits for its upgrades. To avoid a deadlock, a
        // late upgrade ignores that the cluster has shrunk.
        let is_late_upgrade = kind == Kind::Upgrades && self.time_left().is_zero();
        let members = || member_list.all(MemberStatus::Member).len();
        let follows_members = member_list.has(node) && !is_late_upgrade;
        let most = if follows_members { self.max_down_of(members()) } else { self.max_down };
        others < most && !(kind.restarts() && self.has_last_copy(node))
    }

    /// Returns the members that count towards `max_down`.
    pub(super) fn members_down(&self) -> Vec<NodeId> {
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
        let is_other_member = |other: &NodeId| *other != member && member_list.has(*other);
        let down = self.members_down().into_iter().filter(is_other_member).count();
        self.may_change(member)
            && members >= member_list.initial_size()
            && down <= self.max_down_of(members - 1)
            && !self.has_last_copy(member)
    }

    /// Returns whether a server is a spare or has been removed.
    pub(super) fn is_no_member(&self, node: NodeId) -> bool {
        self.shared.borrow().is_stopped(node)
    }

    /// Returns whether all other replicas have restarted since the latest acknowledged write began. They may still
    /// be loading their data from this server, so a restart would amount to an outage of all, beyond `max_down`.
    fn has_last_copy(&self, server: NodeId) -> bool {
        let (world, shared) = (self.world, self.shared.borrow());
        let written_at = shared.progress.written_at.get().max(self.began);
        let has_restarted = |node| !world.is_up(node) || world.started_at(node) > written_at;
        let is_reloading = |node| !self.topology.member_list.is_member(node) || has_restarted(node);
        let depends_on_server = |group: &Vec<NodeId>| {
            let are_others_reloading = group.iter().all(|&node| node == server || is_reloading(node));
            group.contains(&server) && group.len() > self.max_down && are_others_reloading
        };
        shared.has_workload && self.topology.groups.iter().any(depends_on_server)
    }

    /// Returns whether the servers that lose data stay a minority. No protocol keeps what a majority has lost.
    fn may_lose_data(&self, server: NodeId) -> bool {
        let most = minority(self.topology.peers_of(server).count()).min(self.max_down).max(1);
        self.shared.borrow().losses.servers().len() < most
    }

    /// Returns whether the storm is suspended, because the check `progress` waits for a majority to respond.
    pub(super) fn is_suspended(&self) -> bool {
        self.waits_for_progress && self.shared.borrow().progress.is_stalled
    }
}
