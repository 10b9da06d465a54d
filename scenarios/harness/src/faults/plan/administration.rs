//! Plans the actions and the changes of members, each at its own rate, and faults that strike during them.

use std::time::Duration;

use stormglass_sim::NodeId;

use super::{Context, Times, pick_kind};
use crate::faults::actions::Move;
use crate::faults::membership::Status;
use crate::faults::planner::{Planner, View};
use crate::faults::step::{Aim, Choice, Fault, Pattern, Roles, Source, Step, Wait};
use crate::support::rng::Dice;
use crate::weather::{Kind, Weather};

/// The percentage of seeds that leave out an action. One action may repair what another has broken.
const OMITTED: u64 = 25;

/// The percentage of actions that do not wait until a restarted server is ready, and so test its startup.
const IMPATIENT: u64 = 15;

/// The assumed duration of an action that has not ended yet in this run.
const FIRST_GUESS: Duration = Duration::from_millis(20);

/// The planner of one action, or without a name of the changes of members.
struct Series {
    name: Option<String>,
    weather: Weather,
    dice: Dice,
    scale: Duration,
    /// The longest pause between two actions.
    pause: Duration,
    /// The percentage of the actions that get a fault.
    struck: u64,
    next: Next,
}

enum Next {
    Pause,
    Action,
    /// A fault during this action, if the injector has begun it.
    Fault(Box<Fault>),
}

pub(super) fn draw(context: &Context<'_>, times: Times, dice: &mut Dice) -> Vec<Box<dyn Planner>> {
    let mut names = Vec::new();
    if context.weather.has(Kind::Commands) {
        names.extend(context.actions.iter().cloned().map(Some));
    }
    if context.weather.has(Kind::Membership) && context.topology.roster.initial_size() > 0 {
        names.push(None);
    }
    let (certain, mut planners) = (dice.below(names.len() as u64), Vec::<Box<dyn Planner>>::new());
    for (index, name) in (0..).zip(names) {
        if index == certain || context.weather.every_kind || !dice.percent(OMITTED) {
            planners.push(Box::new(Series {
                name,
                weather: context.weather.without(Kind::Commands),
                dice: Dice(dice.below(u64::MAX)),
                scale: times.scale,
                pause: dice.duration(times.scale / 2, 4).max(FIRST_GUESS),
                struck: dice.pick(&[0, 20, 40, 70]).unwrap_or_default(),
                next: Next::Pause,
            }));
        }
    }
    planners
}

impl Planner for Series {
    fn next(&mut self, view: &View<'_>) -> Option<Vec<Step>> {
        if view.left.is_zero() {
            return None;
        }
        let after = |pause| vec![Step::Until(view.now + pause), Step::AwaitTurn];
        Some(match std::mem::replace(&mut self.next, Next::Pause) {
            Next::Pause => {
                self.next = Next::Action;
                after(self.dice.duration(self.pause, 3))
            }
            Next::Action => {
                let Some(action) = self.action(view) else { return Some(Vec::new()) };
                self.next = Next::Fault(Box::new(action.clone()));
                vec![Step::Begin(action)]
            }
            Next::Fault(action) if view.actions.is_running(action.command.as_ref()?) => {
                [self.strike(&action, view).unwrap_or_default(), vec![Step::AwaitTurn]].concat()
            }
            // A fault was in its way.
            Next::Fault(_) => {
                self.next = Next::Action;
                after(self.pause / 8)
            }
        })
    }
}

impl Series {
    fn action(&mut self, view: &View<'_>) -> Option<Fault> {
        let roster = &view.topology.roster;
        let servers = |fits: &dyn Fn(NodeId) -> bool| {
            Vec::from_iter(view.topology.servers.iter().copied().filter(|it| fits(*it)))
        };
        if let Some(name) = self.name.clone() {
            let targets = servers(&|it| roster.is_member(it) && view.actions.all[&name].applies_to(it));
            return self.aimed(Kind::Commands, &name, &targets, view);
        }
        if roster.is_changing() {
            return None;
        }
        let absent = servers(&|it| roster.is_absent(it) && !roster.is_doubtful(it));
        if roster.all(Status::Member).len() < roster.initial_size()
            || !absent.is_empty() && self.dice.percent(50)
        {
            return self.aimed(Kind::Membership, Move::Join.name(), &absent, view);
        }
        let members = servers(&|it| roster.has(it) && roster.is_member(it) && !roster.is_doubtful(it));
        self.aimed(Kind::Membership, Move::Leave.name(), &members, view)
    }

    fn aimed(&mut self, kind: Kind, name: &str, targets: &[NodeId], view: &View<'_>) -> Option<Fault> {
        targets.first()?;
        let among = targets.iter().map(|node| view.world.name(*node)).collect();
        let aim = Aim { among, ..Aim::ranks(self.roles(40), [0]) };
        let fault = Fault::new(kind, aim, Duration::ZERO, self.dice.below(u64::MAX));
        let awaits_ready = kind == Kind::Commands && !Dice(fault.random).percent(IMPATIENT);
        Some(Fault { command: Some(name.into()), awaits_ready, ..fault })
    }

    fn roles(&mut self, aimed: u64) -> Roles {
        Roles {
            random: self.dice.below(u64::MAX),
            is_aimed: self.dice.percent(aimed),
            prefers_connected: false,
        }
    }

    /// Plans a fault of the action's target or of another server. The action probably takes as long as it did last time.
    fn strike(&mut self, action: &Fault, view: &View<'_>) -> Option<Vec<Step>> {
        use Kind::*;
        if !self.dice.percent(self.struck) {
            return None;
        }
        let takes = view.actions.durations.get(action.command.as_ref()?).copied().unwrap_or(FIRST_GUESS);
        let aim = if self.dice.percent(60) { action.aim.clone() } else { Aim::ranks(self.roles(70), [0]) };
        let dice = &mut self.dice;
        let kind = pick_kind(&self.weather, dice, &[Crashes, PowerLosses, Partitions, Partitions, Pauses])?;
        let wait = match dice.pick(&[None, None, Some(Source::Disk), Some(Source::All)])? {
            Some(source) => {
                let event = Some(Pattern::Any(Choice {
                    source,
                    salt: dice.below(u64::MAX),
                    if_new: 40,
                    if_common: 20,
                }));
                Step::Wait(Wait { writes: None, event, aim: aim.clone(), timeout: takes * 9 / 10 })
            }
            None => Step::Sleep(dice.duration(takes, 4)),
        };
        let fault = Fault::new(kind, aim, dice.duration(self.scale / 5, 6), dice.below(u64::MAX));
        Some(vec![wait, Step::Begin(fault.with_drawn_cut(dice, 20))])
    }
}
