//! Plans faults in response to disk changes, log lines and messages, independently of the other faults.

use std::time::Duration;

use stormglass_sim::activity::{Action, Event};

use super::walk::hold;
use super::{PlanInputs, StormTimes, pick_kind};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{
    EventOdds, EventPattern, EventSource, Fault, FaultTargets, PlanStep, ServerOrder, Wait,
};
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The longest sleep between a log line or a network event and its fault.
const MAX_DELAY: Duration = Duration::from_millis(64);

/// A planner that repeatedly waits for an event of one source, such as the disk, and responds with a fault.
struct EventPlanner {
    weather: Weather,
    times: StormTimes,
    choice: EventOdds,
    /// The number of responses in each `StormTimes::scale`.
    rate: u32,
    responses: u32,
    rng: SmallRng,
}

/// Returns the faults that suit the events of a source. Repeating a kind makes it more likely.
fn preferred(source: EventSource) -> &'static [Kind] {
    use Kind::*;
    match source {
        EventSource::Disk => {
            &[Crashes, Crashes, Crashes, PowerLosses, PowerLosses, Holds, WriteErrors, SyncErrors]
        }
        EventSource::Recovery => &[Crashes, PowerLosses],
        EventSource::Log => &[Crashes, PowerLosses, Partitions, Partitions, Pauses, Stalls, Holds, Holds],
        _ => &[Partitions, Partitions, Partitions, Pauses, Pauses, Crashes, PowerLosses, Resets],
    }
}

/// Draws the planners for up to three sources.
pub(super) fn draw(context: &PlanInputs<'_>, times: StormTimes, rng: &mut SmallRng) -> Vec<Box<dyn Planner>> {
    use EventSource::*;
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
    for _ in 0..=rng.below(3) {
        let Some(source) = rng.pick(&sources) else { break };
        sources.retain(|other| *other != source);
        // The percentages with which a new kind of event, and a common one, triggers a fault.
        let if_new = 15 << rng.below(3);
        let if_common = if let Recovery | LargeMessages = source { if_new } else { if_new / 5 };
        planners.push(Box::new(EventPlanner {
            weather: weather_of(source),
            times: StormTimes { onset: times.onset + rng.divide_by_up_to(times.scale / 2, 16), ..times },
            choice: EventOdds { source, salt: 0, if_new, if_common },
            // A single server recovers without an election, so more crashes fit into one storm.
            rate: if is_alone { 5 } else { 2 } << rng.below(3),
            responses: 0,
            rng: SmallRng(rng.below(u64::MAX)),
        }));
    }
    planners
}

impl Planner for EventPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if view.left.is_zero() {
            return None;
        }
        let mut steps = view.event.and_then(|event| self.respond(event, view)).unwrap_or_default();
        let event = Some(EventPattern::Any(EventOdds { salt: self.rng.below(u64::MAX), ..self.choice }));
        let (targets, timeout) =
            (FaultTargets::at(view.world, &view.topology.servers), self.times.scale / 4 + MAX_DELAY);
        steps.push(PlanStep::Until(self.times.onset + self.times.scale * (self.responses / self.rate)));
        steps.push(PlanStep::Wait(Wait { writes: None, event, targets, timeout }));
        Some(steps)
    }
}

impl EventPlanner {
    fn respond(&mut self, event: &Event, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        self.responses += 1;
        let (rng, source, scale) = (&mut self.rng, self.choice.source, self.times.scale);
        let kind = pick_kind(&self.weather, rng, preferred(source))?;
        if kind == Kind::Holds && source == EventSource::Log && !self.weather.allows_holds_at_lines() {
            return None;
        }
        let peers = &Vec::from_iter(view.topology.peers_of(event.node).copied());
        let mut targets = vec![event.node];
        // Sometimes restart all replicas at once, or strike the receiver instead of the sender.
        match event.action {
            _ if kind.restarts() && rng.percent(15) => {
                targets.extend(peers.iter().filter(|it| **it != event.node))
            }
            Action::Sent { to, .. } | Action::Connects(to) if peers.contains(&to) && rng.percent(55) => {
                targets = vec![to]
            }
            _ => {}
        }
        let mut steps = Vec::new();
        if source == EventSource::Disk && kind.restarts() && rng.percent(65) {
            // First suspend the thread before its disk change, while the other threads continue.
            steps = hold(&self.weather, view, rng);
        } else if !matches!(event.action, Action::Changes { .. }) && kind != Kind::Holds && rng.percent(70) {
            steps.push(PlanStep::Sleep(rng.divide_by_up_to(MAX_DELAY, 128)));
        }
        let is_brief = rng.percent(if kind.restarts() || source == EventSource::Disk { 85 } else { 15 });
        let lasts = if is_brief {
            rng.divide_by_up_to(scale / 50, 64)
        } else {
            rng.divide_by_up_to(scale * 2 / 5, 4)
        };
        let fault = Fault::new(kind, FaultTargets::at(view.world, &targets), lasts, rng.below(u64::MAX));
        // 40 % of the partitions cut only one direction or some of the links.
        steps.push(PlanStep::Begin(fault.with_drawn_cut(rng, 40)));
        if kind.restarts() && peers.len() > 2 && self.weather.has(Kind::Partitions) && rng.percent(20) {
            // Also isolate the leader, which would otherwise resend the data that the restarted server has lost.
            let order = ServerOrder::new(rng.below(u64::MAX), true).preferring_connected();
            let leader = FaultTargets::ranks(order, [0]);
            steps.push(PlanStep::Begin(Fault::new(
                Kind::Partitions,
                leader,
                rng.divide_by_up_to(scale / 3, 2),
                0,
            )));
        }
        // Without a rest, the next fault may strike the recovery from this one.
        if source != EventSource::Recovery && rng.percent(60) {
            steps.push(PlanStep::Sleep(lasts + rng.divide_by_up_to(scale / 8, 8)));
        }
        Some(steps)
    }
}
