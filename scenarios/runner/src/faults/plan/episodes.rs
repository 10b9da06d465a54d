//! Draws episodes: a fault, and up to three more that strike with it, during it, or right after it.
//!
//! The timeouts of the system are unknown, but a story's storm should last for several of them. The durations of faults
//! are therefore fractions of the storm's length. A *strike* is one planned fault, and a *rank* is a position in a
//! random order of the servers, in which the leader may be put first.

use std::ops::Range;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::chance::{Ratio, Stream};

use super::timeline::TimedFault;
use super::{DIVIDES_CLIENTS, PlanInputs, single_kinds};
use crate::faults::step::{EventPattern, Fault, FaultTargets, ServerOrder};
use crate::support::{EPISODES, RandomStream};
use crate::weather::{Kind, PartitionShape, Weather, draw_duration};

/// The lower bound when the duration of a brief fault or a gap is drawn.
const SHORTEST: Duration = Duration::from_millis(2);

/// The number of strikes after which no further episode begins.
const MAX_STRIKES: usize = 1000;

/// The shapes of partitions. Repeating one makes it more likely: most published failures need only one isolated node.
const SHAPES: [PartitionShape; 8] = {
    use PartitionShape::*;
    [IsolateOne, IsolateOne, IsolateOne, Halves, Halves, Bridge, OneWay, Ring]
};

/// If the clients may finish early, the first fault is timed as if the storm lasted at most this long.
const SHORT_STORM: Duration = Duration::from_secs(10);

struct EpisodePlanner {
    stream: Stream,
    /// The stream for `Fault::random`, which decides details such as the bit that flips.
    details: Stream,
    storm: Duration,
    scale: Duration,
    servers: usize,
    max_down: usize,
    /// The kinds of this seed, and those of them that have not struck yet.
    kinds: Vec<Kind>,
    unused: Vec<Kind>,
    /// The typical duration of a fault in this seed.
    pace: Duration,
    strikes: Vec<TimedFault>,
}

/// Returns the faults of a storm of the length `storm`, ordered by time. Their durations are fractions of `scale`.
///
/// The seed first chooses its kinds and its pace. Episodes then follow each other, with gaps, until the storm is full.
pub(super) fn draw(inputs: &PlanInputs<'_>, storm: Duration, scale: Duration) -> Vec<TimedFault> {
    let PlanInputs { world, weather, topology, .. } = *inputs;
    let stream = EPISODES.open(world);
    let servers = topology.servers.len();
    let max_down = weather.max_down.min(servers);
    let kinds = draw_kinds(stream, &weather, servers, max_down);
    // A single server has no peer that could take over, so frequent short faults show more than a long one.
    let is_rapid = stream.chance(Ratio::percent(if servers > 1 { 25 } else { 80 })) || weather.every_kind;
    let pace = if is_rapid {
        draw_duration(stream, scale / 40 + SHORTEST, scale / 8)
    } else {
        draw_duration(stream, scale / 5 + SHORTEST, scale * 2 / 3)
    };
    let details = RandomStream::Weather("details").open(world);
    let (unused, strikes) = (kinds.clone(), Vec::new());
    let mut planner =
        EpisodePlanner { stream, details, storm, scale, servers, max_down, kinds, unused, pace, strikes };

    let onset = if weather.may_outlast_clients { scale.min(SHORT_STORM) } else { scale };
    // Data must exist before it can be destroyed.
    let has_damage = planner.kinds.iter().any(|kind| kind.destroys_data());
    let mut at = planner.percent_of(onset, if has_damage { 20..50 } else { 1..20 });
    while at < storm && !planner.kinds.is_empty() && planner.strikes.len() < MAX_STRIKES {
        let tries_pattern = planner.strikes.is_empty() && servers > 1 && !is_rapid && planner.percent(50);
        let has_pattern = tries_pattern && planner.add_pattern(at);
        if !has_pattern {
            planner.add_episode(at);
        }
        let end = planner.strikes.iter().map(TimedFault::end).fold(at, Duration::max);
        at = end + SHORTEST + planner.percent_of(pace, if is_rapid { 5..300 } else { 5..60 });
    }
    if weather.has(Kind::Upgrades) && max_down > 0 {
        planner.add_upgrades();
    }
    planner.strikes.order_by_key(|strike| strike.at);
    planner.strikes
}

/// Draws the kinds of a seed. It uses a subset of the weather's, so that each strikes often enough.
fn draw_kinds(stream: Stream, weather: &Weather, servers: usize, max_down: usize) -> Vec<Kind> {
    let mut kinds = single_kinds();
    kinds.retain(|kind| weather.has(*kind) && (max_down > 0 || !kind.is_outage()));
    stream.shuffle(&mut kinds);
    if !weather.every_kind {
        // A short list is mostly kept whole.
        let keeps = Ratio::percent(if kinds.len() <= 3 && servers > 1 { 85 } else { 60 });
        let further = (1..kinds.len()).filter(|_| stream.chance(keeps)).count();
        kinds.truncate(1 + further);
    }
    kinds
}

impl EpisodePlanner {
    fn percent(&self, percent: u32) -> bool {
        self.stream.chance(Ratio::new(percent.into(), 100))
    }

    /// Draws a percentage from this range, and returns that part of `whole`.
    fn percent_of(&self, whole: Duration, percent: Range<u64>) -> Duration {
        let per_million = self.stream.range(percent.start * 10_000..percent.end * 10_000);
        whole.mul_f64(per_million as f64 / 1e6)
    }

    /// Draws an order of the servers, which puts the leader first in 60 % of the cases.
    fn draw_order(&self) -> ServerOrder {
        ServerOrder::new(self.stream.next_u64(), self.percent(60))
    }

    /// Adds a fault at `at`, and up to three that follow it.
    fn add_episode(&mut self, at: Duration) {
        let (mut order, mut rank) = (self.draw_order(), 0);
        let Some(mut previous) = self.add_random(at, order, rank) else { return };
        for _ in 0..3 {
            if !self.percent(if self.unused.is_empty() { 50 } else { 85 }) {
                break;
            }
            // This time falls into the recovery from the previous fault.
            let after_end = previous.end() + draw_duration(self.stream, SHORTEST, self.pace / 2);
            let at = match self.stream.below(5) {
                0 => previous.at,
                // Strike during the previous fault, which may hit an election or the next leader.
                1 | 2 => previous.at + self.percent_of(previous.fault.lasts, 0..100),
                _ => after_end,
            };
            // Strike the leader of that time, the next server, or the same one unless it may still be down.
            match self.stream.below(4) {
                0 => (order, rank) = (ServerOrder { is_targeted: true, ..self.draw_order() }, 0),
                1 => rank += 1,
                _ if at < after_end && previous.fault.kind.is_outage() => rank += 1,
                _ => {}
            }
            let added = self.add_random(at, order, rank).or_else(|| self.add_random(after_end, order, rank));
            previous = added.unwrap_or(previous);
        }
    }

    fn pick(&self, fits: impl Fn(Kind) -> bool) -> Option<Kind> {
        let fitting: Vec<_> = self.kinds.iter().copied().filter(|kind| fits(*kind)).collect();
        self.stream.pick(&fitting).copied()
    }

    /// Adds one of two *patterns* that random episodes rarely produce. Returns false if the kinds allow neither.
    fn add_pattern(&mut self, at: Duration) -> bool {
        let mut patterns = [Self::add_absence, Self::add_decline];
        self.stream.shuffle(&mut patterns);
        patterns.into_iter().any(|add| add(self, at).is_some())
    }

    /// Adds two overlapping faults on one server: first a disk stall, slowness or clock skew, then a partition, pause,
    /// crash or power loss. Returns `None` if this seed lacks the kinds for that.
    fn add_decline(&mut self, at: Duration) -> Option<()> {
        use Kind::*;
        let first = self.pick(|kind| matches!(kind, Stalls | SlowNodes | Clocks))?;
        let second = self.pick(|kind| matches!(kind, Partitions | Pauses | Crashes | PowerLosses))?;
        self.unused.retain(|kind| ![first, second].contains(kind));
        let (order, lasts) = (self.draw_order(), self.percent_of(self.scale.min(self.storm - at), 45..85));
        let delay = self.percent_of(lasts, 2..30);
        self.push(first, at, lasts, 0, order);
        self.push(second, at + delay, self.percent_of(lasts - delay, 70..110), 0, order);
        Some(())
    }

    /// Isolates or stops one server while all others restart or run a command, so that it may need a snapshot to catch
    /// up. If the fault destroys its data, the others act after it is back instead, which may get the damaged server
    /// elected.
    fn add_absence(&mut self, at: Duration) -> Option<()> {
        use Kind::*;
        // What the other servers get, which may also be a command.
        let restart = self.pick(|kind| kind.restarts() || kind == Commands)?;
        let may_be_down = self.max_down > 1 || restart == Commands;
        let can_be_away = |kind: Kind| {
            kind == Partitions || kind.destroys_data() || may_be_down && (kind.restarts() || kind == Pauses)
        };
        let away =
            self.pick(|kind| can_be_away(kind) && kind != restart).or_else(|| self.pick(can_be_away))?;
        self.unused.retain(|kind| ![away, restart].contains(kind));

        let (order, left) = (self.draw_order(), self.scale.min(self.storm - at));
        let lasts =
            if away.destroys_data() { self.percent_of(left, 1..20) } else { self.percent_of(left, 45..75) };
        self.push(away, at, lasts, 0, order);
        let others_begin = if away.destroys_data() {
            at + lasts + SHORTEST + self.percent_of(left, 0..20)
        } else {
            at + self.percent_of(lasts, 45..65)
        };
        let is_still_down = away.is_outage() && !away.destroys_data();
        let room = self.max_down.saturating_sub(usize::from(is_still_down));
        let are_together = room >= self.servers - 1 && self.percent(50);
        let turn = self.percent_of(left, 2..20) / self.servers as u32;
        for rank in 1..self.servers {
            let at = if are_together { others_begin } else { others_begin + turn * (rank as u32 - 1) };
            self.push(restart, at, self.percent_of(turn, 1..50), rank, order);
        }
        Some(())
    }

    fn push(&mut self, kind: Kind, at: Duration, lasts: Duration, rank: usize, order: ServerOrder) {
        let targets = FaultTargets::ranks(order, [rank % self.servers.max(1)]);
        self.strikes.push(TimedFault::new(at, Fault::new(kind, targets, lasts, self.details.next_u64())));
    }

    /// Returns how many servers a fault of this kind may strike at this time.
    fn draw_room(&self, kind: Kind, at: Duration) -> usize {
        let mut overlapping = self.strikes.iter().filter(|one| one.end() >= at).map(|one| one.fault.kind);
        if at >= self.storm {
            0
        } else if kind.is_outage() {
            self.max_down.saturating_sub(overlapping.filter(|other| other.is_outage()).count())
        } else if kind == Kind::Partitions && overlapping.any(|other| other == kind) {
            // A second partition mostly leaves no majority, and then nothing happens.
            usize::from(self.percent(15))
        } else {
            1
        }
    }

    /// Adds a fault of the server with this rank, and perhaps of the next ones. Returns it, unless there is no room.
    fn add_random(&mut self, at: Duration, order: ServerOrder, rank: usize) -> Option<TimedFault> {
        let kind = *self.unused.last().or_else(|| self.stream.pick(&self.kinds))?;
        let room = self.draw_room(kind, at);
        let count = match self.stream.below(6) {
            _ if room == 0 => return None,
            _ if kind.destroys_data() => 1,
            0..3 => 1,
            3 => 1 + self.stream.below(room as u64) as usize,
            _ => room,
        };
        self.unused.pop();
        let brief_restart_percent = if self.servers == 1 { 90 } else { 50 };
        let brief_percent = if kind.destroys_data() || kind.restarts() { brief_restart_percent } else { 15 };
        let is_brief = self.percent(brief_percent) || kind.is_instant();
        let typical = if is_brief { draw_duration(self.stream, SHORTEST, self.pace / 2) } else { self.pace };
        for nth in 0..count {
            let lasts = self.percent_of(typical, 60..140).min(self.storm - at);
            self.push(kind, at, lasts, rank + nth, order);
            let may_wait = nth == 0 && matches!(kind, Kind::Crashes | Kind::PowerLosses | Kind::Pauses);
            let awaits = (may_wait && self.percent(40)).then_some(EventPattern::Sync);
            let added = self.strikes.last_mut()?;
            added.awaits = awaits;
            added.fault.shape = *self.stream.pick(&SHAPES)?;
            added.fault.divides_clients = self.stream.chance(Ratio::percent(DIVIDES_CLIENTS));
        }
        self.strikes.last().cloned()
    }

    /// Adds one upgrade for each server, spread over the storm.
    fn add_upgrades(&mut self) {
        let order = self.draw_order();
        let turn = self.storm / self.servers as u32;
        for rank in 0..self.servers {
            let at = turn * rank as u32 + self.percent_of(turn, 10..50);
            self.push(Kind::Upgrades, at, self.percent_of(turn, 1..20), rank, order);
        }
    }
}
