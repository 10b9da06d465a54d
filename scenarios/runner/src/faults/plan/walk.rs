//! The *walk*: a strategy that draws each step from the state that the earlier ones have left.
//!
//! Many bugs need a lagging server, a fault at the right moment and a change of the quorum in close succession.
//! Otherwise the leader repairs the damage before a client sees it. So for most of a walk a minority of the servers is
//! *away* (paused, cut off, down or slow), and each round
//!
//! 1. waits for acknowledged writes, for a time, or for an event, preferably a rare one;
//! 2. may hold the thread of that event, and may briefly strike one server, the *victim*;
//! 3. may at the same instant exchange the servers that are away, so that the next quorum needs the victim.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::NodeId;
use stormglass_sim::activity::Action;

use super::{GeneralStrategy, PlanInputs, StormTimes, pick_kind};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{EventOdds, EventPattern, EventSource, Fault, FaultTargets, PlanStep, Wait};
use crate::faults::topology::minority;
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The probability, in percent, of each choice that a round can make.
struct WalkOdds {
    /// Wait for an event.
    event: u64,
    /// Wait for an event if the previous round waited for many writes, since a server is probably catching up.
    event_after_lag: u64,
    /// Sleep instead of waiting for writes, so that timeouts can expire.
    time: u64,
    /// Wait for at least twice [`MANY_WRITES`] while a server is away, so that it falls far behind.
    long_lag: u64,
    /// Choose an event whose kind is new in this run. The `n`th event of a kind has an `n`th of this probability.
    new_event: u64,
    /// Choose an event, however common its kind is.
    common_event: u64,
    /// Consider only the events of the servers that returned most recently.
    returned_server: u64,
    /// Suspend the thread that caused the event.
    hold: u64,
    /// Inject a brief fault into the server that caused the event.
    strike_at_event: u64,
    /// Inject a brief fault into a random server, if the round has no event.
    strike: u64,
    /// With a brief fault, make other servers unavailable, so that the next quorum must include the victim.
    exchange: u64,
    /// Let a partition cut only one direction or some of the links.
    partial_cut: u64,
}

const ODDS: WalkOdds = WalkOdds {
    event: 60,
    event_after_lag: 90,
    time: 10,
    long_lag: 30,
    new_event: 18,
    common_event: 4,
    returned_server: 50,
    hold: 45,
    strike_at_event: 85,
    strike: 55,
    exchange: 75,
    partial_cut: 20,
};

/// The faults that keep a server away, and those that strike briefly. Repeating a kind makes it more likely.
///
/// A paused server returns with outdated beliefs and with old messages in its sockets, which shows the most bugs.
#[rustfmt::skip]
pub(super) const ABSENCES: &[Kind] = {
    use Kind::*;
    &[
        Pauses, Pauses, Pauses, Pauses, Pauses,
        Partitions, Partitions, Partitions, Partitions,
        Crashes, PowerLosses, Restarts, SlowNodes,
    ]
};
#[rustfmt::skip]
const BRIEF_FAULTS: &[Kind] = {
    use Kind::*;
    &[
        Crashes, Crashes, Crashes,
        PowerLosses, PowerLosses, PowerLosses, PowerLosses, PowerLosses,
        Resets, SyncErrors, SyncErrors, WriteErrors, FullDisks, Stalls, BitRot, Truncations,
    ]
};

/// A round stops waiting for an event after this many writes.
const WRITES_PER_EVENT: u64 = 3;

/// A server that has missed this many writes probably has to catch up.
const MANY_WRITES: u64 = 16;

/// Without generated operations, this many writes stand for one `StormTimes::scale`.
const WRITES_PER_SCALE: u32 = 300;

/// The most rounds in one `StormTimes::scale`, which a walk may exceed by [`ROUNDS_AHEAD`]. Restarts are costly, and a
/// cluster that is struck all the time acknowledges nothing.
const ROUNDS_PER_SCALE: u32 = 24;
const ROUNDS_AHEAD: u32 = 6;

const MAX_HOLD: Duration = Duration::from_millis(400);

/// The labels of the faults that later steps end.
const ABSENCE: usize = 0;
const HOLD: usize = 1;

/// The planner of a walk. It uses only a few kinds of faults, so that each strikes often.
pub(super) struct WalkPlanner {
    weather: Weather,
    has_workload: bool,
    times: StormTimes,
    odds: WalkOdds,
    /// The replicas that get the faults.
    servers: Vec<NodeId>,
    /// The number of servers that are away together.
    minority: usize,
    absences: Vec<Kind>,
    brief_faults: Vec<Kind>,
    /// The text that a new leader logs, if that is the event to wait for.
    election_line: Option<&'static str>,
    /// Most rounds wait for fewer writes than two to this power.
    write_bits: u64,
    rng: SmallRng,
    rounds: u32,
    away: Vec<NodeId>,
    /// The servers that have most recently returned from being away.
    returned: Vec<NodeId>,
    /// Whether the latest round has waited for many writes.
    has_lagged: bool,
}

/// Which servers are away after a round.
#[derive(Clone, Copy, PartialEq)]
enum NextMinority {
    Empty,
    Same,
    Victim,
    /// The leader, and the others that could repair the victim.
    Others,
}

/// Returns the steps that suspend the thread of the latest event for a moment, if the story allows that.
pub(super) fn hold_thread(weather: &Weather, view: &StormView<'_>, rng: &mut SmallRng) -> Vec<PlanStep> {
    let Some(event) = view.event else { return Vec::new() };
    match event.action {
        Action::Changes { .. } if weather.allows(Kind::Holds) => {}
        Action::Printed(_) if weather.allows_holds_at_lines() => {}
        _ => return Vec::new(),
    }
    let lasts = rng.divide_by_up_to(MAX_HOLD, 16);
    let fault = Fault::new(Kind::Holds, FaultTargets::at(view.world, &[event.node]), lasts, Fault::PLAIN);
    vec![PlanStep::Begin(Fault { label: Some(HOLD), ..fault }), PlanStep::Sleep(lasts), PlanStep::End(HOLD)]
}

/// Draws three kinds of brief faults for a walk. A cluster also gets a disk error if none was drawn.
fn draw_brief_faults(inputs: &PlanInputs<'_>, servers: &[NodeId], rng: &mut SmallRng) -> Vec<Kind> {
    let (weather, mut kinds) = (&inputs.weather, BRIEF_FAULTS.to_vec());
    // A reset does nothing to servers without TCP.
    kinds.retain(|kind| {
        *kind != Kind::Resets || servers.iter().any(|node| inputs.world.has_ever_listened(*node))
    });
    let mut drawn = Vec::from_iter((0..3).filter_map(|_| pick_kind(weather, rng, &kinds)));
    // By default, only half of a cluster's seeds have disk errors, so each of those must use them.
    if servers.len() >= 3 && !drawn.iter().any(|kind| kind.fails_disk()) {
        kinds.retain(|kind| kind.fails_disk());
        drawn.extend(rng.pick(&weather.allowed(&kinds)));
    }
    drawn
}

impl Planner for WalkPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if view.left.is_zero() || self.rounds > ROUNDS_PER_SCALE * self.times.repeats() + ROUNDS_AHEAD {
            return None;
        }
        let member_list = &view.topology.member_list;
        // If the members of this group can change, follow the present ones.
        if self.servers.iter().all(|server| member_list.has(*server)) {
            self.servers.clone_from(&view.topology.servers);
            self.servers.retain(|server| member_list.has(*server) && !member_list.is_absent(*server));
        }
        // Finish the previous round, whose wait has just ended, and begin the next one no sooner than it is due.
        let mut steps = if self.rounds == 0 { Vec::new() } else { self.finish_round(view) };
        let due = self.times.scale / ROUNDS_PER_SCALE * self.rounds.saturating_sub(ROUNDS_AHEAD);
        steps.push(PlanStep::Until(due));
        steps.push(PlanStep::Wait(self.draw_wait(view)));
        // Look up the leader only if the log names it. Running a command for that would delay the fault.
        if self.weather.leader_line.is_some() {
            steps.push(PlanStep::FindLeader);
        }
        self.rounds += 1;
        Some(steps)
    }
}

impl WalkPlanner {
    /// Draws a walk. The strategies `catch-up` and `elections` are presets of its odds.
    pub(super) fn draw(
        inputs: &PlanInputs<'_>,
        strategy: GeneralStrategy,
        times: StormTimes,
        rng: &mut SmallRng,
    ) -> Box<Self> {
        let PlanInputs { weather, has_workload, topology, .. } = *inputs;
        let servers = topology.pick_group(rng.below(u64::MAX));
        let minority = if rng.percent(80) { minority(servers.len()).max(1) } else { 1 };
        let mut absences = weather.allowed(ABSENCES);
        // Leave room for a brief fault within `max_down`, if partitions can do that.
        if weather.max_down <= minority && weather.has(Kind::Partitions) && rng.percent(80) {
            absences.retain(|kind| !kind.is_outage());
        }
        let odds = match strategy {
            GeneralStrategy::CatchUp => {
                WalkOdds { event: 30, long_lag: 90, new_event: 35, returned_server: 90, ..ODDS }
            }
            GeneralStrategy::Elections => WalkOdds { event: 80, strike_at_event: 15, strike: 15, ..ODDS },
            _ if servers.len() < 3 => WalkOdds { exchange: 10, ..ODDS },
            _ => WalkOdds { event: rng.pick(&[40, 60, 85]).unwrap_or(ODDS.event), ..ODDS },
        };
        let absences = (0..2).filter_map(|_| rng.pick(&absences)).collect();
        let brief_faults = draw_brief_faults(inputs, &servers, rng);
        Box::new(Self {
            weather,
            has_workload,
            times,
            odds: WalkOdds { partial_cut: inputs.partial_cuts(odds.partial_cut), ..odds },
            servers,
            minority,
            absences,
            brief_faults,
            election_line: if strategy == GeneralStrategy::Elections { weather.leader_line } else { None },
            write_bits: if rng.percent(25) { 4 } else { 7 },
            rng: SmallRng(rng.below(u64::MAX)),
            rounds: 0,
            away: Vec::new(),
            returned: Vec::new(),
            has_lagged: false,
        })
    }

    fn present(&self) -> Vec<NodeId> {
        self.servers.iter().copied().filter(|server| !self.away.contains(server)).collect()
    }

    /// Draws step 1 of a round: what it waits for.
    fn draw_wait(&mut self, view: &StormView<'_>) -> Wait {
        let (present, scale, has_workload) = (self.present(), self.times.scale, self.has_workload);
        let (rng, odds) = (&mut self.rng, &self.odds);
        let for_writes = |count: u64| {
            if has_workload {
                Wait { writes: Some(count), ..Wait::for_time(scale / 5) }
            } else {
                Wait::for_time(scale / WRITES_PER_SCALE * (count + MANY_WRITES) as u32)
            }
        };
        let at_event = if std::mem::take(&mut self.has_lagged) { odds.event_after_lag } else { odds.event };
        if self.rounds == 0 {
            if has_workload { for_writes(1 + rng.below(8)) } else { Wait::for_time(self.times.onset) }
        } else if present.is_empty() {
            Wait::for_time(rng.divide_by_up_to(scale / 4, 32))
        } else if rng.percent(at_event) {
            let is_focused = self.election_line.is_none()
                && !self.returned.is_empty()
                && rng.percent(odds.returned_server);
            let targets = FaultTargets::at(view.world, if is_focused { &self.returned } else { &present });
            let (salt, if_new, if_common) = (rng.below(u64::MAX), odds.new_event, odds.common_event);
            let any = EventPattern::Any(EventOdds { source: EventSource::All, salt, if_new, if_common });
            let event = Some(self.election_line.map_or(any, |line| EventPattern::Text(line.into())));
            Wait { event, targets, ..for_writes(WRITES_PER_EVENT) }
        } else if rng.percent(odds.time) {
            Wait::for_time(rng.divide_by_up_to(scale / 2, 4))
        } else {
            let lags = !self.away.is_empty() && rng.percent(odds.long_lag);
            let least =
                if lags { (2 * MANY_WRITES) << rng.below(2) } else { 1 << rng.below(self.write_bits) };
            self.has_lagged = least >= MANY_WRITES;
            for_writes(least + rng.below(least))
        }
    }

    /// Plans steps 2 and 3 of a round, after its wait has ended.
    fn finish_round(&mut self, view: &StormView<'_>) -> Vec<PlanStep> {
        let mut present = self.present();
        let victim = self.draw_victim(&mut present, view);
        let (rng, odds) = (&mut self.rng, &self.odds);
        let mut steps =
            if rng.percent(odds.hold) { hold_thread(&self.weather, view, rng) } else { Vec::new() };
        let strikes = rng.percent(if view.event.is_some() { odds.strike_at_event } else { odds.strike });
        let kind = rng.pick(&self.brief_faults);
        let brief_fault = if strikes { kind } else { None };
        let next = self.draw_next_minority(brief_fault.is_some());
        // Servers return before others leave, to stay within `max_down`.
        if next != NextMinority::Same {
            self.returned = std::mem::take(&mut self.away);
            steps.push(PlanStep::End(ABSENCE));
        }
        if let (Some(kind), Some(victim)) = (brief_fault, victim)
            && kind != Kind::Holds
        {
            // A fault of the disk must last until the server uses it.
            let longest = self.times.scale / if kind.restarts() { 160 } else { 20 };
            let lasts = self.rng.divide_by_up_to(longest, 32);
            let targets = FaultTargets::at(view.world, &[victim]);
            steps.push(PlanStep::Begin(Fault::new(kind, targets.clone(), lasts, self.rng.below(u64::MAX))));
            if kind == Kind::SyncErrors {
                steps.extend(self.power_loss_after(lasts, targets));
            }
        }
        match next {
            NextMinority::Empty | NextMinority::Same => return steps,
            NextMinority::Victim => present.order_by_key(|server| Some(*server) != victim),
            NextMinority::Others => present.order_by_key(|server| Some(*server) == victim),
        }
        self.send_away(present, view, &mut steps);
        steps
    }

    /// Perhaps plans a power loss right after the failed syncs of a replica. Its next sync would store the dropped
    /// pages again, and so hide that it has ignored the error. The round's exchange then coincides with the power loss.
    fn power_loss_after(&mut self, errors_last: Duration, victim: FaultTargets) -> Vec<PlanStep> {
        if self.servers.len() < 3 || !self.weather.allows(Kind::PowerLosses) || !self.rng.percent(60) {
            return Vec::new();
        }
        let lasts = self.rng.divide_by_up_to(self.times.scale / 160, 32);
        let loss = Fault::new(Kind::PowerLosses, victim, lasts, self.rng.below(u64::MAX));
        vec![PlanStep::Sleep(errors_last + Duration::from_micros(1)), PlanStep::Begin(loss)]
    }

    /// Puts the leader first in `present`. Picks the server of the event, a newly elected leader, or a random one.
    fn draw_victim(&mut self, present: &mut [NodeId], view: &StormView<'_>) -> Option<NodeId> {
        let first = self.rng.below(present.len() as u64);
        present.rotate_left(first as usize);
        let leader = view.leader(present);
        present.order_by_key(|server| Some(*server) != leader);
        // Half of the rounds skip the leader.
        let skipped = self.rng.below(present.len().min(2) as u64) as usize;
        let random = self.rng.pick(&present[skipped..]);
        let elected = if self.election_line.is_some() { leader } else { None };
        view.event.map(|event| event.node).or(elected).or(random)
    }

    fn draw_next_minority(&mut self, has_brief_fault: bool) -> NextMinority {
        use NextMinority::{Empty, Others, Same, Victim};
        let choices: &[NextMinority] = if self.servers.len() < 3 && !self.away.is_empty() {
            // One of two servers may not be able to work alone.
            &[Empty]
        } else if has_brief_fault {
            if self.rng.percent(self.odds.exchange) { &[Others] } else { &[Same, Same, Empty] }
        } else if self.election_line.is_some() {
            &[Victim]
        } else if self.away.is_empty() {
            &[Victim, Victim, Victim, Others, Others]
        } else {
            &[Victim, Victim, Others, Others, Empty]
        };
        self.rng.pick(choices).unwrap_or(Same)
    }

    /// Adds the steps that make the first of these servers the minority that is away.
    fn send_away(&mut self, servers: Vec<NodeId>, view: &StormView<'_>, steps: &mut Vec<PlanStep>) {
        let rng = &mut self.rng;
        let Some(kind) = rng.pick(&self.absences) else { return };
        self.away = servers.into_iter().take(self.minority).collect();
        // The servers of a minority are cut off together, or each alone.
        for group in self.away.chunks(if rng.percent(50) { self.minority } else { 1 }) {
            let fault = Fault::new(kind, FaultTargets::at(view.world, group), view.left, rng.below(u64::MAX));
            let fault = Fault { label: Some(ABSENCE), ..fault };
            steps.push(PlanStep::Begin(fault.with_drawn_shape(rng, self.odds.partial_cut)));
        }
    }
}
