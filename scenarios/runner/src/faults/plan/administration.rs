//! Plans administrative actions, such as a compaction, and changes of members, and the faults that strike during them.
//!
//! Each action has a planner of its own, which repeats a cycle: pause, begin the action, and perhaps strike it.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::{PlanInputs, StormTimes, pick_kind};
use crate::faults::actions::MemberChange;
use crate::faults::membership::MemberStatus;
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{
    EventOdds, EventPattern, EventSource, Fault, FaultTargets, PlanStep, ServerOrder, Wait,
};
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The percentage of seeds that leave out an action. One action may repair what another has broken.
const OMITTED: u64 = 25;

/// The percentage of actions that do not wait until a restarted server is ready, and so test its startup.
const IMPATIENT: u64 = 15;

/// The percentage of partitions that cut only one direction or some of the links.
const PARTIAL_CUTS: u64 = 20;

/// The assumed duration of an action that has not ended yet in this run.
const FIRST_GUESS: Duration = Duration::from_millis(20);

/// The planner of one action, or of all changes of members.
struct ActionPlanner {
    /// The name of the action, or `None` for changes of members.
    name: Option<String>,
    weather: Weather,
    rng: SmallRng,
    /// The base duration, of which those of the faults are fractions.
    scale: Duration,
    max_pause: Duration,
    fault_percent: u64,
    next: CyclePhase,
}

enum CyclePhase {
    Pause,
    Action,
    /// A fault during this action, if the injector has begun it.
    Fault(Box<Fault>),
}

/// Draws a planner for some of the actions and changes of members. One of them is never left out.
pub(super) fn draw(inputs: &PlanInputs<'_>, times: StormTimes, rng: &mut SmallRng) -> Vec<Box<dyn Planner>> {
    let mut names = Vec::new();
    if inputs.weather.has(Kind::Commands) {
        names.extend(inputs.actions.iter().cloned().map(Some));
    }
    if inputs.weather.has(Kind::Membership) && inputs.topology.member_list.initial_size() > 0 {
        names.push(None);
    }
    let certain = rng.below(names.len() as u64);
    let mut planners = Vec::<Box<dyn Planner>>::new();
    for (index, name) in (0..).zip(names) {
        if index == certain || inputs.weather.every_kind || !rng.percent(OMITTED) {
            planners.push(Box::new(ActionPlanner {
                name,
                weather: inputs.weather.without(Kind::Commands),
                rng: SmallRng(rng.below(u64::MAX)),
                scale: times.scale,
                max_pause: rng.divide_by_up_to(times.scale / 2, 16).max(FIRST_GUESS),
                fault_percent: rng.pick(&[0, 20, 40, 70]).unwrap_or_default(),
                next: CyclePhase::Pause,
            }));
        }
    }
    planners
}

impl Planner for ActionPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if view.left.is_zero() {
            return None;
        }
        let pause_for = |pause| vec![PlanStep::Until(view.now + pause), PlanStep::AwaitTurn];
        Some(match std::mem::replace(&mut self.next, CyclePhase::Pause) {
            CyclePhase::Pause => {
                self.next = CyclePhase::Action;
                pause_for(self.rng.divide_by_up_to(self.max_pause, 8))
            }
            CyclePhase::Action => {
                let Some(action) = self.draw_action(view) else { return Some(Vec::new()) };
                self.next = CyclePhase::Fault(Box::new(action.clone()));
                vec![PlanStep::Begin(action)]
            }
            CyclePhase::Fault(action) if view.actions.is_running(action.command.as_ref()?) => {
                let fault = self.draw_fault_during(&action, view).unwrap_or_default();
                [fault, vec![PlanStep::AwaitTurn]].concat()
            }
            // The action is not running, probably because a fault prevented it, so try again soon.
            CyclePhase::Fault(_) => {
                self.next = CyclePhase::Action;
                pause_for(self.max_pause / 8)
            }
        })
    }
}

impl ActionPlanner {
    /// Draws this planner's next action, which the injector begins like a fault. Returns `None` if none can run now.
    fn draw_action(&mut self, view: &StormView<'_>) -> Option<Fault> {
        let member_list = &view.topology.member_list;
        let servers_that = |fits: &dyn Fn(NodeId) -> bool| -> Vec<NodeId> {
            view.topology.servers.iter().copied().filter(|server| fits(*server)).collect()
        };
        if let Some(name) = self.name.clone() {
            let fits = |server| member_list.is_member(server) && view.actions.all[&name].applies_to(server);
            return self.on_one_of(&servers_that(&fits), &name, view);
        }
        if member_list.is_changing() {
            return None;
        }
        // A server is doubtful if an old request to add or remove it may still take effect.
        let may_change = |server| member_list.has(server) && !member_list.is_doubtful(server);
        let absent = servers_that(&|server| may_change(server) && member_list.is_absent(server));
        let members = servers_that(&|server| may_change(server) && member_list.is_member(server));
        // A cluster that has shrunk grows again first. Otherwise a join and a leave are equally likely.
        let has_shrunk = member_list.all(MemberStatus::Member).len() < member_list.initial_size();
        if has_shrunk || !absent.is_empty() && self.rng.percent(50) {
            self.on_one_of(&absent, MemberChange::Join.name(), view)
        } else {
            self.on_one_of(&members, MemberChange::Leave.name(), view)
        }
    }

    /// Plans the action `name` on one of the servers, preferably the leader. Returns `None` if there are none.
    fn on_one_of(&mut self, servers: &[NodeId], name: &str, view: &StormView<'_>) -> Option<Fault> {
        if servers.is_empty() {
            return None;
        }
        let kind = if self.name.is_some() { Kind::Commands } else { Kind::Membership };
        let among = servers.iter().map(|server| view.world.name(*server)).collect();
        let targets = FaultTargets { among, ..self.leader_or_any(40) };
        let fault = Fault::new(kind, targets, Duration::ZERO, self.rng.below(u64::MAX));
        let awaits_ready = kind == Kind::Commands && !SmallRng(fault.random).percent(IMPATIENT);
        Some(Fault { command: Some(name.into()), awaits_ready, ..fault })
    }

    /// Targets the leader in `leader_percent` of the cases, and otherwise a random server.
    fn leader_or_any(&mut self, leader_percent: u64) -> FaultTargets {
        let order = ServerOrder::new(self.rng.below(u64::MAX), self.rng.percent(leader_percent));
        FaultTargets::ranks(order, [0])
    }

    /// Perhaps plans a fault while the action runs, of its target or of another server.
    fn draw_fault_during(&mut self, action: &Fault, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        use Kind::*;
        if !self.rng.percent(self.fault_percent) {
            return None;
        }
        // The action probably takes as long as it did last time.
        let takes = view.actions.durations.get(action.command.as_ref()?).copied().unwrap_or(FIRST_GUESS);
        let targets = if self.rng.percent(60) { action.targets.clone() } else { self.leader_or_any(70) };
        let rng = &mut self.rng;
        let kind = pick_kind(
            &self.weather,
            rng,
            &[Crashes, PowerLosses, Restarts, Restarts, Partitions, Partitions, Pauses],
        )?;
        // Half of the faults wait for an event of their target, and the others for a random time.
        let wait = match rng.pick(&[None, None, Some(EventSource::Disk), Some(EventSource::All)])? {
            Some(source) => {
                let odds = EventOdds { source, salt: rng.below(u64::MAX), if_new: 40, if_common: 20 };
                PlanStep::Wait(Wait::for_event(EventPattern::Any(odds), targets.clone(), takes * 9 / 10))
            }
            None => PlanStep::Sleep(rng.divide_by_up_to(takes, 16)),
        };
        let lasts = rng.divide_by_up_to(self.scale / 5, 64);
        let fault = Fault::new(kind, targets, lasts, rng.below(u64::MAX));
        Some(vec![wait, PlanStep::Begin(fault.with_drawn_shape(rng, PARTIAL_CUTS))])
    }
}
