//! The interface between the planners and the injector.

use std::cell::Ref;
use std::time::Duration;

use stormglass_sim::activity::Event;
use stormglass_sim::{NodeId, World};

use super::actions::Actions;
use super::step::{FaultOrigin, PlanStep};
use super::topology::Topology;
use super::traffic::PeerTraffic;

/// A source of steps. It must not change the world, because a replay takes the recorded steps without the planner.
pub(crate) trait Planner {
    /// Returns the next steps, once the injector has taken all earlier ones, or `None` if the planner has finished.
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>>;

    fn is_periodic(&self) -> bool {
        false
    }
}

/// A fixed list of steps, such as those that a finding has recorded.
impl Planner for Vec<PlanStep> {
    fn next(&mut self, _: &StormView<'_>) -> Option<Vec<PlanStep>> {
        (!self.is_empty()).then(|| std::mem::take(self))
    }

    fn is_periodic(&self) -> bool {
        self.iter()
            .any(|step| matches!(step, PlanStep::Begin(fault) if fault.origin == FaultOrigin::Periodic))
    }
}

/// What a planner sees of its storm.
pub(crate) struct StormView<'a> {
    pub(super) world: World,
    pub(super) topology: &'a Topology,
    pub(super) traffic: &'a PeerTraffic,
    pub(super) actions: Ref<'a, Actions>,
    /// The time of the storm.
    pub(super) now: Duration,
    /// The time until its end.
    pub(super) left: Duration,
    /// The number of writes that were acknowledged in it.
    pub(super) writes: u64,
    /// The number of fault sites that the servers have reached.
    pub(super) sites: u64,
    /// Whether `max_down` allows another outage.
    pub(super) has_room: bool,
    /// The event that has ended the planner's latest wait.
    pub(super) event: Option<&'a Event>,
    /// The leader that the story has reported at this instant, if a step has asked it.
    pub(super) reported_leader: Option<NodeId>,
}

impl StormView<'_> {
    /// Returns the candidate that the story has reported as the leader, or else the one that sends most.
    pub(super) fn leader(&self, candidates: &[NodeId]) -> Option<NodeId> {
        let reported = self.reported_leader.filter(|node| candidates.contains(node));
        reported.or_else(|| self.traffic.busiest(candidates))
    }
}
