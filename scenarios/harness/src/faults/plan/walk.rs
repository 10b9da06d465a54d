//! The *walk*: a strategy that draws each step from the state that the earlier ones have left.
//!
//! A deep bug needs lag, a fault at the right moment and a change of the quorum in one chain. Otherwise the leader
//! repairs the damage before a client sees it. So a minority of the servers is *away* for most of a walk, and each round
//!
//! 1. waits for acknowledged writes, for a time, or for an event, preferably a rare one;
//! 2. may hold the thread of that event, and may briefly strike one server, the *victim*;
//! 3. may at the same instant exchange the servers that are away, so that the next quorum needs the victim.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::NodeId;
use stormglass_sim::activity::Action;

use super::mix::Strategy;
use super::{Context, Times, pick_kind};
use crate::faults::planner::{Planner, View};
use crate::faults::step::{Aim, Choice, Fault, Pattern, Source, Step, Wait};
use crate::faults::topology::minority;
use crate::support::rng::Dice;
use crate::weather::{Kind, Weather};

/// The probability, in percent, of each choice that a round can make.
struct Odds {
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

const ODDS: Odds = Odds {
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
pub(super) const ABSENCES: &[Kind] = {
    use Kind::*;
    &[
        Pauses,
        Pauses,
        Pauses,
        Pauses,
        Pauses,
        Partitions,
        Partitions,
        Partitions,
        Partitions,
        Crashes,
        PowerLosses,
        Restarts,
        SlowNodes,
    ]
};
const BRIEF_FAULTS: &[Kind] = {
    use Kind::*;
    &[
        Crashes,
        Crashes,
        Crashes,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        PowerLosses,
        Resets,
        SyncErrors,
        SyncErrors,
        WriteErrors,
        FullDisks,
        Stalls,
        BitRot,
        Truncations,
    ]
};

/// A round stops waiting for an event after this many writes.
const WRITES_PER_EVENT: u64 = 3;

/// A server that has missed this many writes probably has to catch up.
const MANY_WRITES: u64 = 16;

/// Without generated operations, this many writes stand for one `Times::scale`.
const WRITES_PER_SCALE: u32 = 300;

/// A walk keeps to this many rounds in one `Times::scale`, but may be [`ROUNDS_AHEAD`] ahead. Restarts are costly, and a
/// cluster that is struck all the time acknowledges nothing.
const ROUNDS_PER_SCALE: u32 = 24;
const ROUNDS_AHEAD: u32 = 6;

const MAX_HOLD: Duration = Duration::from_millis(400);

/// The labels of the faults that later steps end.
const ABSENCE: usize = 0;
const HOLD: usize = 1;

/// A walk has only a few kinds of faults, so that each strikes often.
pub(super) struct Walk {
    weather: Weather,
    has_workload: bool,
    times: Times,
    odds: Odds,
    /// The replicas that get the faults.
    servers: Vec<NodeId>,
    /// The number of servers that are away together.
    minority: usize,
    absences: Vec<Kind>,
    brief_faults: Vec<Kind>,
    /// The line of a new leader, if that is the event to wait for.
    line: Option<&'static str>,
    /// Most rounds wait for fewer writes than two to this power.
    write_bits: u64,
    dice: Dice,
    rounds: u32,
    away: Vec<NodeId>,
    /// The servers that were away before these.
    returned: Vec<NodeId>,
    /// Whether the latest round has waited for many writes.
    has_lagged: bool,
}

/// Which servers are away after a round.
#[derive(Clone, Copy, PartialEq)]
enum Away {
    None,
    Same,
    Victim,
    /// The leader, and the others that could repair the victim.
    Others,
}

/// Returns the steps that hold the thread of the latest event for a moment, if the story allows that.
pub(super) fn hold(weather: &Weather, view: &View<'_>, dice: &mut Dice) -> Vec<Step> {
    let Some(event) = view.event.filter(|event| match event.action {
        Action::Changes { .. } => weather.allows(Kind::Holds),
        Action::Printed(_) => weather.allows_holds_at_lines(),
        _ => false,
    }) else {
        return Vec::new();
    };
    let lasts = dice.duration(MAX_HOLD, 4);
    let fault = Fault::new(Kind::Holds, Aim::at(view.world, &[event.node]), lasts, Fault::PLAIN);
    vec![Step::Begin(Fault { label: Some(HOLD), ..fault }), Step::Sleep(lasts), Step::End(HOLD)]
}

impl Planner for Walk {
    fn next(&mut self, view: &View<'_>) -> Option<Vec<Step>> {
        if view.left.is_zero() || self.rounds > ROUNDS_PER_SCALE * self.times.repeats() + ROUNDS_AHEAD {
            return None;
        }
        let roster = &view.topology.roster;
        if self.servers.iter().all(|server| roster.has(*server)) {
            self.servers = view
                .topology
                .servers
                .iter()
                .copied()
                .filter(|it| roster.has(*it) && !roster.is_absent(*it))
                .collect();
        }
        let mut steps = if self.rounds == 0 { Vec::new() } else { self.strike(view) };
        steps.push(Step::Until(
            self.times.scale / ROUNDS_PER_SCALE * self.rounds.saturating_sub(ROUNDS_AHEAD),
        ));
        steps.push(Step::Wait(self.wait(view)));
        // Asking a command for the leader would let the moment pass.
        steps.extend(self.weather.leader_line.map(|_| Step::FindLeader));
        self.rounds += 1;
        Some(steps)
    }
}

impl Walk {
    /// Draws a walk. The strategies `catch-up` and `elections` are presets of its odds.
    pub(super) fn draw(context: &Context<'_>, strategy: Strategy, times: Times, dice: &mut Dice) -> Walk {
        let Context { weather, has_workload, topology, .. } = *context;
        let servers = topology.pick_group(dice.below(u64::MAX));
        let minority = if dice.percent(80) { minority(servers.len()).max(1) } else { 1 };
        let mut absences = weather.allowed(ABSENCES);
        // Leave room for a brief fault within `max_down`, if partitions can do that.
        if weather.max_down <= minority && weather.has(Kind::Partitions) && dice.percent(80) {
            absences.retain(|kind| !kind.is_outage());
        }
        let odds = match strategy {
            Strategy::CatchUp => Odds { event: 30, long_lag: 90, new_event: 35, returned_server: 90, ..ODDS },
            Strategy::Elections => Odds { event: 80, strike_at_event: 15, strike: 15, ..ODDS },
            _ if servers.len() < 3 => Odds { exchange: 10, ..ODDS },
            _ => Odds { event: dice.pick(&[40, 60, 85]).unwrap_or(ODDS.event), ..ODDS },
        };
        Walk {
            weather,
            has_workload,
            times,
            odds,
            servers,
            minority,
            absences: (0..2).filter_map(|_| dice.pick(&absences)).collect(),
            brief_faults: (0..3).filter_map(|_| pick_kind(&weather, dice, BRIEF_FAULTS)).collect(),
            line: weather.leader_line.filter(|_| strategy == Strategy::Elections),
            write_bits: if dice.percent(25) { 4 } else { 7 },
            dice: Dice(dice.below(u64::MAX)),
            rounds: 0,
            away: Vec::new(),
            returned: Vec::new(),
            has_lagged: false,
        }
    }

    fn present(&self) -> Vec<NodeId> {
        self.servers.iter().copied().filter(|server| !self.away.contains(server)).collect()
    }

    fn wait(&mut self, view: &View<'_>) -> Wait {
        let (present, scale, has_workload) = (self.present(), self.times.scale, self.has_workload);
        let (dice, odds) = (&mut self.dice, &self.odds);
        let for_time = |timeout| Wait { timeout, ..Wait::default() };
        let for_writes = |count: u64| match has_workload {
            true => Wait { writes: Some(count), ..for_time(scale / 5) },
            false => for_time(scale / WRITES_PER_SCALE * (count + MANY_WRITES) as u32),
        };
        let at_events = if std::mem::take(&mut self.has_lagged) { odds.event_after_lag } else { odds.event };
        if self.rounds == 0 && !has_workload {
            for_time(self.times.onset)
        } else if self.rounds == 0 {
            for_writes(1 + dice.below(8))
        } else if present.is_empty() {
            for_time(dice.duration(scale / 4, 5))
        } else if dice.percent(at_events) {
            let is_focused =
                self.line.is_none() && !self.returned.is_empty() && dice.percent(odds.returned_server);
            let aim = Aim::at(view.world, if is_focused { &self.returned } else { &present });
            let (salt, if_new, if_common) = (dice.below(u64::MAX), odds.new_event, odds.common_event);
            let any = Pattern::Any(Choice { source: Source::All, salt, if_new, if_common });
            let event = Some(self.line.map_or(any, |line| Pattern::Text(line.into())));
            Wait { event, aim, ..for_writes(WRITES_PER_EVENT) }
        } else if dice.percent(odds.time) {
            for_time(dice.duration(scale / 2, 2))
        } else {
            let least = match !self.away.is_empty() && dice.percent(odds.long_lag) {
                true => (2 * MANY_WRITES) << dice.below(2),
                false => 1 << dice.below(self.write_bits),
            };
            self.has_lagged = least >= MANY_WRITES;
            for_writes(least + dice.below(least))
        }
    }

    fn strike(&mut self, view: &View<'_>) -> Vec<Step> {
        let mut present = self.present();
        let (dice, odds) = (&mut self.dice, &self.odds);
        let turn = dice.below(present.len() as u64);
        present.rotate_left(turn as usize);
        let leader = view.leader(&present);
        present.order_by_key(|server| Some(*server) != leader);
        let candidates = &present[dice.below(present.len().min(2) as u64) as usize..];
        let victim = view.event.map(|it| it.node).or(self.line.and(leader)).or(dice.pick(candidates));

        let mut steps = if dice.percent(odds.hold) { hold(&self.weather, view, dice) } else { Vec::new() };
        let strikes = dice.percent(if view.event.is_some() { odds.strike_at_event } else { odds.strike });
        let brief = dice.pick(&self.brief_faults).filter(|_| strikes);
        let choices: &[Away] = match brief {
            // One of two servers may not be able to work alone.
            _ if self.servers.len() < 3 && !self.away.is_empty() => &[Away::None],
            Some(_) if dice.percent(odds.exchange) => &[Away::Others],
            Some(_) => &[Away::Same, Away::Same, Away::None],
            None if self.line.is_some() => &[Away::Victim],
            None if self.away.is_empty() => {
                &[Away::Victim, Away::Victim, Away::Victim, Away::Others, Away::Others]
            }
            None => &[Away::Victim, Away::Victim, Away::Others, Away::Others, Away::None],
        };
        let next = dice.pick(choices).unwrap_or(Away::Same);
        // Servers return before others leave, to stay within `max_down`.
        if next != Away::Same {
            self.returned = std::mem::take(&mut self.away);
            steps.push(Step::End(ABSENCE));
        }
        if let Some((kind, victim)) = brief.zip(victim).filter(|_| brief != Some(Kind::Holds)) {
            // A fault of the disk must last until the server uses it.
            let lasts = dice.duration(self.times.scale / if kind.restarts() { 160 } else { 20 }, 5);
            steps.push(Step::Begin(Fault::new(
                kind,
                Aim::at(view.world, &[victim]),
                lasts,
                dice.below(u64::MAX),
            )));
        }
        if let Away::Victim | Away::Others = next
            && let Some(kind) = dice.pick(&self.absences)
        {
            present.order_by_key(|server| (Some(*server) == victim) != (next == Away::Victim));
            self.away = present.into_iter().take(self.minority).collect();
            // The servers of a minority are cut off together, or each alone.
            for servers in self.away.chunks(if dice.percent(50) { self.minority } else { 1 }) {
                let fault = Fault::new(kind, Aim::at(view.world, servers), view.left, dice.below(u64::MAX));
                steps.push(Step::Begin(
                    Fault { label: Some(ABSENCE), ..fault }.with_drawn_cut(dice, odds.partial_cut),
                ));
            }
        }
        steps
    }
}
