//! Plans faults in response to disk changes, log lines and messages, independently of the other faults.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event};

use super::walk::hold_thread;
use super::{PlanInputs, StormTimes, pick_kind};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{
    EventOdds, EventPattern, EventSource, Fault, FaultTargets, PlanStep, ServerOrder, Wait,
};
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The longest sleep between a log line or a network event and its fault.
const MAX_DELAY: Duration = Duration::from_millis(64);

/// The percentage of partitions that cut only one direction or some of the links.
const PARTIAL_CUTS: u64 = 40;

/// A planner that repeatedly waits for an event of one source, such as the disk, and responds with a fault.
struct EventPlanner {
    weather: Weather,
    times: StormTimes,
    odds: EventOdds,
    /// The most responses in each `StormTimes::scale`.
    responses_per_scale: u32,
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
pub(super) fn draw(inputs: &PlanInputs<'_>, times: StormTimes, rng: &mut SmallRng) -> Vec<Box<dyn Planner>> {
    use EventSource::*;
    let (weather, is_alone) = (inputs.weather, inputs.topology.servers.len() == 1);
    // A story that allows crash points also tolerates crashes at disk changes.
    let weather_of = |source| match source {
        Disk | Recovery if weather.has(Kind::CrashPoints) => weather.crashes(),
        _ => weather,
    };
    let mut sources = vec![Disk, Disk, Recovery, Log, Network, if is_alone { Disk } else { LargeMessages }];
    let has_servers = !inputs.topology.servers.is_empty();
    sources.retain(|source| has_servers && !weather_of(*source).allowed(preferred(*source)).is_empty());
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
            odds: EventOdds { source, salt: 0, if_new, if_common },
            // A single server recovers without an election, so more crashes fit into one storm.
            responses_per_scale: if is_alone { 5 } else { 2 } << rng.below(3),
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
        // Respond to the event that has ended the previous wait, keep to the rate, and wait for the next event.
        let mut steps = view.event.and_then(|event| self.respond(event, view)).unwrap_or_default();
        let StormTimes { onset, scale, .. } = self.times;
        steps.push(PlanStep::Until(onset + scale * (self.responses / self.responses_per_scale)));
        let event = EventPattern::Any(EventOdds { salt: self.rng.below(u64::MAX), ..self.odds });
        let servers = FaultTargets::at(view.world, &view.topology.servers);
        steps.push(PlanStep::Wait(Wait::for_event(event, servers, scale / 4 + MAX_DELAY)));
        Some(steps)
    }
}

impl EventPlanner {
    /// Plans the response to an event: perhaps a delay, then the fault, perhaps a partition, and perhaps a rest.
    fn respond(&mut self, event: &Event, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        self.responses += 1;
        let (rng, source, scale) = (&mut self.rng, self.odds.source, self.times.scale);
        let kind = pick_kind(&self.weather, rng, preferred(source))?;
        if kind == Kind::Holds && source == EventSource::Log && !self.weather.allows_holds_at_lines() {
            return None;
        }
        let peers: Vec<_> = view.topology.peers_of(event.node).copied().collect();
        let targets = FaultTargets::at(view.world, &draw_targets(kind, event, &peers, rng));
        let mut steps = Vec::new();
        if source == EventSource::Disk && kind.restarts() && rng.percent(65) {
            // First suspend the thread before its disk change, while the other threads continue.
            steps = hold_thread(&self.weather, view, rng);
        } else if !matches!(event.action, Action::Changes { .. }) && kind != Kind::Holds && rng.percent(70) {
            steps.push(PlanStep::Sleep(rng.divide_by_up_to(MAX_DELAY, 128)));
        }
        let is_brief = rng.percent(if kind.restarts() || source == EventSource::Disk { 85 } else { 15 });
        let (longest, divisor) = if is_brief { (scale / 50, 64) } else { (scale * 2 / 5, 4) };
        let lasts = rng.divide_by_up_to(longest, divisor);
        let fault = Fault::new(kind, targets, lasts, rng.below(u64::MAX));
        steps.push(PlanStep::Begin(fault.with_drawn_shape(rng, PARTIAL_CUTS)));
        if kind.restarts() && peers.len() > 2 && self.weather.has(Kind::Partitions) && rng.percent(20) {
            // Also isolate the leader, which would otherwise resend the data that the restarted server has lost.
            let order =
                ServerOrder { random: rng.below(u64::MAX), is_targeted: true, prefers_connected: true };
            let leader = FaultTargets::ranks(order, [0]);
            let lasts = rng.divide_by_up_to(scale / 3, 2);
            steps.push(PlanStep::Begin(Fault::new(Kind::Partitions, leader, lasts, Fault::NO_DETAILS)));
        }
        // Without a rest, the next fault may strike the recovery from this one.
        if source != EventSource::Recovery && rng.percent(60) {
            steps.push(PlanStep::Sleep(lasts + rng.divide_by_up_to(scale / 8, 8)));
        }
        Some(steps)
    }
}

/// Returns the server of the event. Sometimes restarts all replicas instead, or strikes the receiver of a message.
fn draw_targets(kind: Kind, event: &Event, peers: &[NodeId], rng: &mut SmallRng) -> Vec<NodeId> {
    let mut targets = vec![event.node];
    if kind.restarts() && rng.percent(15) {
        targets.extend(peers.iter().filter(|peer| **peer != event.node));
    } else if let Action::Sent { to, .. } | Action::Connects(to) = event.action
        && peers.contains(&to)
        && rng.percent(55)
    {
        targets = vec![to];
    }
    targets
}
