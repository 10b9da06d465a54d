//! Plans the actions and the changes of members, each at its own rate, and faults that strike during them.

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

/// The assumed duration of an action that has not ended yet in this run.
const FIRST_GUESS: Duration = Duration::from_millis(20);

/// The planner of one action, or of all changes of members.
struct ActionPlanner {
    /// The name of the action, or `None` for changes of members.
    name: Option<String>,
    weather: Weather,
    rng: SmallRng,
    scale: Duration,
    /// The longest pause between two actions.
    pause: Duration,
    /// The percentage of the actions that get a fault.
    struck: u64,
    next: NextAction,
}

enum NextAction {
    Pause,
    Action,
    /// A fault during this action, if the injector has begun it.
    Fault(Box<Fault>),
}

/// Draws a planner for some of the actions and changes of members. One of them is never left out.
pub(super) fn draw(context: &PlanInputs<'_>, times: StormTimes, rng: &mut SmallRng) -> Vec<Box<dyn Planner>> {
    let mut names = Vec::new();
    if context.weather.has(Kind::Commands) {
        names.extend(context.actions.iter().cloned().map(Some));
    }
    if context.weather.has(Kind::Membership) && context.topology.member_list.initial_size() > 0 {
        names.push(None);
    }
    let (certain, mut planners) = (rng.below(names.len() as u64), Vec::<Box<dyn Planner>>::new());
    for (index, name) in (0..).zip(names) {
        if index == certain || context.weather.every_kind || !rng.percent(OMITTED) {
            planners.push(Box::new(ActionPlanner {
                name,
                weather: context.weather.without(Kind::Commands),
                rng: SmallRng(rng.below(u64::MAX)),
                scale: times.scale,
                pause: rng.divide_by_up_to(times.scale / 2, 16).max(FIRST_GUESS),
                struck: rng.pick(&[0, 20, 40, 70]).unwrap_or_default(),
                next: NextAction::Pause,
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
        let after = |pause| vec![PlanStep::Until(view.now + pause), PlanStep::AwaitTurn];
        Some(match std::mem::replace(&mut self.next, NextAction::Pause) {
            NextAction::Pause => {
                self.next = NextAction::Action;
                after(self.rng.divide_by_up_to(self.pause, 8))
            }
            NextAction::Action => {
                let Some(action) = self.action(view) else { return Some(Vec::new()) };
                self.next = NextAction::Fault(Box::new(action.clone()));
                vec![PlanStep::Begin(action)]
            }
            NextAction::Fault(action) if view.actions.is_running(action.command.as_ref()?) => {
                [self.strike(&action, view).unwrap_or_default(), vec![PlanStep::AwaitTurn]].concat()
            }
            // The action is not running, probably because a fault prevented it, so try again soon.
            NextAction::Fault(_) => {
                self.next = NextAction::Action;
                after(self.pause / 8)
            }
        })
    }
}

impl ActionPlanner {
    fn action(&mut self, view: &StormView<'_>) -> Option<Fault> {
        let member_list = &view.topology.member_list;
        let servers = |fits: &dyn Fn(NodeId) -> bool| {
            Vec::from_iter(view.topology.servers.iter().copied().filter(|it| fits(*it)))
        };
        if let Some(name) = self.name.clone() {
            let targets = servers(&|it| member_list.is_member(it) && view.actions.all[&name].applies_to(it));
            return self.targeted(Kind::Commands, &name, &targets, view);
        }
        if member_list.is_changing() {
            return None;
        }
        // A server is doubtful if an old request to add or remove it may still take effect.
        let absent = servers(&|it| member_list.is_absent(it) && !member_list.is_doubtful(it));
        // A cluster that has shrunk grows again first. Otherwise a join and a leave are equally likely.
        if member_list.all(MemberStatus::Member).len() < member_list.initial_size()
            || !absent.is_empty() && self.rng.percent(50)
        {
            return self.targeted(Kind::Membership, MemberChange::Join.name(), &absent, view);
        }
        let members =
            servers(&|it| member_list.has(it) && member_list.is_member(it) && !member_list.is_doubtful(it));
        self.targeted(Kind::Membership, MemberChange::Leave.name(), &members, view)
    }

    /// Plans the action `name` on one of `targets`, preferably the leader. Returns `None` if there are none.
    fn targeted(
        &mut self,
        kind: Kind,
        name: &str,
        targets: &[NodeId],
        view: &StormView<'_>,
    ) -> Option<Fault> {
        targets.first()?;
        let among = targets.iter().map(|node| view.world.name(*node)).collect();
        let targets = FaultTargets { among, ..FaultTargets::ranks(self.roles(40), [0]) };
        let fault = Fault::new(kind, targets, Duration::ZERO, self.rng.below(u64::MAX));
        let awaits_ready = kind == Kind::Commands && !SmallRng(fault.random).percent(IMPATIENT);
        Some(Fault { command: Some(name.into()), awaits_ready, ..fault })
    }

    /// Draws an order of the servers, which puts the leader first in `targeted` percent of the cases.
    fn roles(&mut self, targeted: u64) -> ServerOrder {
        ServerOrder::new(self.rng.below(u64::MAX), self.rng.percent(targeted))
    }

    /// Plans a fault of the action's target or of another server. The action probably takes as long as it did last
    /// time.
    fn strike(&mut self, action: &Fault, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        use Kind::*;
        if !self.rng.percent(self.struck) {
            return None;
        }
        let takes = view.actions.durations.get(action.command.as_ref()?).copied().unwrap_or(FIRST_GUESS);
        let targets = if self.rng.percent(60) {
            action.targets.clone()
        } else {
            FaultTargets::ranks(self.roles(70), [0])
        };
        let rng = &mut self.rng;
        let kind = pick_kind(&self.weather, rng, &[Crashes, PowerLosses, Partitions, Partitions, Pauses])?;
        let wait = match rng.pick(&[None, None, Some(EventSource::Disk), Some(EventSource::All)])? {
            Some(source) => {
                let event = Some(EventPattern::Any(EventOdds {
                    source,
                    salt: rng.below(u64::MAX),
                    if_new: 40,
                    if_common: 20,
                }));
                PlanStep::Wait(Wait {
                    writes: None,
                    event,
                    targets: targets.clone(),
                    timeout: takes * 9 / 10,
                })
            }
            None => PlanStep::Sleep(rng.divide_by_up_to(takes, 16)),
        };
        let fault = Fault::new(kind, targets, rng.divide_by_up_to(self.scale / 5, 64), rng.below(u64::MAX));
        // 20 % of the partitions cut only one direction or some of the links.
        Some(vec![wait, PlanStep::Begin(fault.with_drawn_cut(rng, 20))])
    }
}
