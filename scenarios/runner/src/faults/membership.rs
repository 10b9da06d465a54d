//! Says which servers are members of their cluster, in a test that changes them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use stormglass_checker::CollectByInsert;
use stormglass_sim::NodeId;

/// How the servers of a cluster leave and join. By default, a server joins with an empty disk, and is started first.
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub struct Membership {
    pub(crate) spares: usize,
    pub(super) keeps_data: bool,
    pub(super) starts_after_join: bool,
}

impl Membership {
    /// Keeps the last `count` servers stopped until they join. The cluster can then grow, and a member can be replaced
    /// by one with a new address.
    pub fn spares(self, count: usize) -> Membership {
        Membership { spares: count, ..self }
    }

    /// Lets a server keep its disk when it joins again. A system needs this if the server also keeps its id, and must
    /// remember its votes.
    pub fn keep_data(self) -> Membership {
        Membership { keeps_data: true, ..self }
    }

    /// Starts a server only when the cluster has added it.
    pub fn start_after_join(self) -> Membership {
        Membership { starts_after_join: true, ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberStatus {
    /// It has never been a member.
    Spare,
    /// The cluster may have added it, but it is not ready yet.
    Joining,
    Member,
    /// The cluster may have removed it, but it still runs.
    Leaving,
    Removed,
}

struct MemberState {
    status: MemberStatus,
    was_spare: bool,
    /// Whether an old request to add or remove the server may still take effect, and so undo a later change.
    is_doubtful: bool,
    /// The times in which it was leaving.
    leaves: Vec<Range<Duration>>,
}

/// The servers of the group whose members change. Any other server is always a member of its own group.
#[derive(Default)]
pub(crate) struct MemberList {
    pub(super) membership: Membership,
    states: RefCell<BTreeMap<NodeId, MemberState>>,
}

impl MemberList {
    pub(super) fn new(membership: Membership, servers: &[NodeId]) -> Self {
        let states = servers.iter().rev().enumerate().map(|(from_end, server)| {
            let was_spare = from_end < membership.spares;
            let status = if was_spare { MemberStatus::Spare } else { MemberStatus::Member };
            (*server, MemberState { status, was_spare, is_doubtful: false, leaves: Vec::new() })
        });
        Self { membership, states: RefCell::new(states.collect_by_insert()) }
    }

    pub(crate) fn initial_size(&self) -> usize {
        self.states.borrow().len() - self.membership.spares
    }

    pub(crate) fn has(&self, server: NodeId) -> bool {
        self.states.borrow().contains_key(&server)
    }

    pub(crate) fn was_spare(&self, server: NodeId) -> bool {
        self.states.borrow().get(&server).is_some_and(|member| member.was_spare)
    }

    pub(crate) fn status(&self, server: NodeId) -> MemberStatus {
        self.states.borrow().get(&server).map_or(MemberStatus::Member, |member| member.status)
    }

    pub(crate) fn is_member(&self, server: NodeId) -> bool {
        self.status(server) == MemberStatus::Member
    }

    /// Returns whether a server is certainly no member.
    pub(crate) fn is_absent(&self, server: NodeId) -> bool {
        matches!(self.status(server), MemberStatus::Spare | MemberStatus::Removed)
    }

    pub(crate) fn all(&self, status: MemberStatus) -> Vec<NodeId> {
        let states = self.states.borrow();
        states.iter().filter(|(_, member)| member.status == status).map(|(node, _)| *node).collect()
    }

    pub(super) fn is_changing(&self) -> bool {
        let states = self.states.borrow();
        states.values().any(|member| matches!(member.status, MemberStatus::Joining | MemberStatus::Leaving))
    }

    /// Returns whether any server has ever begun to join or to leave.
    pub(super) fn has_changed(&self) -> bool {
        self.all(MemberStatus::Spare).len() < self.membership.spares
            || self.states.borrow().values().any(|member| !member.leaves.is_empty())
    }

    pub(crate) fn is_doubtful(&self, server: NodeId) -> bool {
        self.states.borrow().get(&server).is_some_and(|member| member.is_doubtful)
    }

    /// Returns whether the cluster may just have removed a server at this time, which explains its exit.
    pub(crate) fn was_leaving(&self, server: NodeId, time: Duration) -> bool {
        let states = self.states.borrow();
        states.get(&server).is_some_and(|member| member.leaves.iter().any(|range| range.contains(&time)))
    }

    pub(super) fn set_doubtful(&self, server: NodeId) {
        self.states.borrow_mut().entry(server).and_modify(|member| member.is_doubtful = true);
    }

    pub(super) fn set(&self, server: NodeId, status: MemberStatus, now: Duration) {
        self.states.borrow_mut().entry(server).and_modify(|member| {
            member.status = status;
            if status == MemberStatus::Leaving {
                member.leaves.push(now..Duration::MAX);
            } else if let Some(leave) = member.leaves.last_mut() {
                leave.end = leave.end.min(now);
            }
        });
    }
}
