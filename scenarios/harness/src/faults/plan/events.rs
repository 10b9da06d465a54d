//! Plans faults in response to disk changes, log lines and messages, independently of the other faults.

use std::time::Duration;

use stormglass_sim::activity::{Action, Event};

use super::walk::hold;
use super::{Context, Times, pick_kind};
use crate::faults::planner::{Planner, View};
use crate::faults::step::{Aim, Choice, Fault, Pattern, Roles, Source, Step, Wait};
use crate::support::rng::Dice;
use crate::weather::{Kind, Weather};

const MAX_DELAY: Duration = Duration::from_millis(64);

/// Responds to the events of one source, one after the other.
struct Responder {
    weather: Weather,
    times: Times,
    choice: Choice,
    /// The number of responses in each `Times::scale`.
    rate: u32,
    responses: u32,
    dice: Dice,
}

fn preferred(source: Source) -> &'static [Kind] {
    use Kind::*;
    match source {
        Source::Disk => {
            &[Crashes, Crashes, Crashes, PowerLosses, PowerLosses, Holds, WriteErrors, SyncErrors]
        }
        Source::Recovery => &[Crashes, PowerLosses],
        Source::Log => &[Crashes, PowerLosses, Partitions, Partitions, Pauses, Stalls, Holds, Holds],
        _ => &[Partitions, Partitions, Partitions, Pauses, Pauses, Crashes, PowerLosses, Resets],
    }
}

/// Draws the planners for up to three sources.
pub(super) fn draw(context: &Context<'_>, times: Times, dice: &mut Dice) -> Vec<Box<dyn Planner>> {
    use Source::*;
    let (weather, is_alone) = (context.weather, context.topology.servers.len() == 1);
    let weather_of = |source| match source {
        Disk | Recovery if weather.has(Kind::CrashPoints) => weather.crashes(),
        _ => weather,
    };
    let mut sources = vec![Disk, Disk, Recovery, Log, Network, if is_alone { Disk } else { LargeMessages }];
    sources.retain(|it| {
        !weather_of(*it).allowed(preferred(*it)).is_empty() && !context.topology.servers.is_empty()
    });
    let mut planners = Vec::<Box<dyn Planner>>::new();
    for _ in 0..=dice.below(3) {
        let Some(source) = dice.pick(&sources) else { break };
        sources.retain(|other| *other != source);
        let if_new = 15 << dice.below(3);
        let if_common = if let Recovery | LargeMessages = source { if_new } else { if_new / 5 };
        planners.push(Box::new(Responder {
            weather: weather_of(source),
            times: Times { onset: times.onset + dice.duration(times.scale / 2, 4), ..times },
            choice: Choice { source, salt: 0, if_new, if_common },
            // A single server recovers without an election, so more crashes fit into one storm.
            rate: if is_alone { 5 } else { 2 } << dice.below(3),
            responses: 0,
            dice: Dice(dice.below(u64::MAX)),
        }));
    }
    planners
}

impl Planner for Responder {
    fn next(&mut self, view: &View<'_>) -> Option<Vec<Step>> {
        if view.left.is_zero() {
            return None;
        }
        let mut steps = view.event.and_then(|event| self.respond(event, view)).unwrap_or_default();
        let event = Some(Pattern::Any(Choice { salt: self.dice.below(u64::MAX), ..self.choice }));
        let (aim, timeout) = (Aim::at(view.world, &view.topology.servers), self.times.scale / 4 + MAX_DELAY);
        steps.push(Step::Until(self.times.onset + self.times.scale * (self.responses / self.rate)));
        steps.push(Step::Wait(Wait { writes: None, event, aim, timeout }));
        Some(steps)
    }
}

impl Responder {
    fn respond(&mut self, event: &Event, view: &View<'_>) -> Option<Vec<Step>> {
        self.responses += 1;
        let (dice, source, scale) = (&mut self.dice, self.choice.source, self.times.scale);
        let kind = pick_kind(&self.weather, dice, preferred(source))?;
        if kind == Kind::Holds && source == Source::Log && !self.weather.allows_holds_at_lines() {
            return None;
        }
        let peers = &Vec::from_iter(view.topology.peers_of(event.node).copied());
        let mut targets = vec![event.node];
        match event.action {
            _ if kind.restarts() && dice.percent(15) => {
                targets.extend(peers.iter().filter(|it| **it != event.node))
            }
            Action::Sent { to, .. } | Action::Connects(to) if peers.contains(&to) && dice.percent(55) => {
                targets = vec![to]
            }
            _ => {}
        }
        let mut steps = Vec::new();
        if source == Source::Disk && kind.restarts() && dice.percent(65) {
            steps = hold(&self.weather, view, dice);
        } else if !matches!(event.action, Action::Changes { .. }) && kind != Kind::Holds && dice.percent(70) {
            steps.push(Step::Sleep(dice.duration(MAX_DELAY, 7)));
        }
        let is_brief = dice.percent(if kind.restarts() || source == Source::Disk { 85 } else { 15 });
        let lasts = if is_brief { dice.duration(scale / 50, 6) } else { dice.duration(scale * 2 / 5, 2) };
        let fault = Fault::new(kind, Aim::at(view.world, &targets), lasts, dice.below(u64::MAX));
        steps.push(Step::Begin(fault.with_drawn_cut(dice, 40)));
        if kind.restarts() && peers.len() > 2 && self.weather.has(Kind::Partitions) && dice.percent(20) {
            // Also isolate the leader, which would otherwise resend the data that the restarted server has lost.
            let leader = Aim::ranks(
                Roles { random: dice.below(u64::MAX), is_aimed: true, prefers_connected: true },
                [0],
            );
            steps.push(Step::Begin(Fault::new(Kind::Partitions, leader, dice.duration(scale / 3, 1), 0)));
        }
        // Without a rest, the next fault may strike the recovery from this one.
        if source != Source::Recovery && dice.percent(60) {
            steps.push(Step::Sleep(lasts + dice.duration(scale / 8, 3)));
        }
        Some(steps)
    }
}
