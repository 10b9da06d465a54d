//! Draws episodes: a fault, and up to three more that strike with it, during it, or right after it.
//!
//! The timeouts of the system are unknown, but a story's storm should last for several of them. The durations of faults
//! are therefore fractions of the storm's length. A *strike* is one planned fault, and a *rank* is a position in a
//! random order of the servers, in which the leader may be put first.

use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::chance::{Ratio, Stream};

use super::timeline::TimedFault;
use super::{DIVIDES_CLIENTS, PlanInputs};
use crate::faults::step::{EventPattern, Fault, FaultTargets, ServerOrder};
use crate::support::{EPISODES, RandomStream};
use crate::weather::{Kind, PartitionShape, draw_duration};

/// The lower bound when the duration of a brief fault or a gap is drawn.
const BLINK: Duration = Duration::from_millis(2);

/// The number of strikes after which no further episode begins.
const MAX_STRIKES: usize = 1000;

/// The shapes of partitions. Repeating one makes it more likely: most published failures need only one isolated node.
const SHAPES: [PartitionShape; 8] = {
    use PartitionShape::*;
    [IsolateOne, IsolateOne, IsolateOne, Halves, Halves, Bridge, OneWay, Ring]
};

/// If the clients may finish early, the first fault is timed as if the storm lasted at most this
/// long.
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

/// Returns the faults of a storm, in the order of their times. Their durations are fractions of `scale`.
pub(super) fn draw(
    &PlanInputs { world, weather, topology, .. }: &PlanInputs<'_>,
    storm: Duration,
    scale: Duration,
) -> Vec<TimedFault> {
    let (stream, servers) = (EPISODES.open(world), topology.servers.len());
    let onset = if weather.may_outlast_clients { scale.min(SHORT_STORM) } else { scale };
    let mut kinds = Vec::from_iter(Kind::all().filter(|kind| kind.can_strike()));
    let has_target = |kind: Kind| servers > 0 && weather.max_down > 0 || !kind.is_outage();
    kinds.retain(|kind| {
        weather.has(*kind) && !matches!(kind, Kind::Upgrades | Kind::Membership) && has_target(*kind)
    });
    stream.shuffle(&mut kinds);
    if !weather.every_kind {
        // A seed uses a subset of the kinds, so that each strikes often enough. A short list is mostly kept whole.
        let keeps = Ratio::percent(if kinds.len() <= 3 && servers > 1 { 85 } else { 60 });
        let more = kinds.iter().skip(1).filter(|_| stream.chance(keeps)).count();
        kinds.truncate(1 + more);
    }
    // A single server has no peer that could take over, so frequent short faults show more than a long one.
    let is_rapid = stream.chance(Ratio::percent(if servers > 1 { 25 } else { 80 })) || weather.every_kind;
    let pace = if is_rapid {
        draw_duration(stream, scale / 40 + BLINK, scale / 8)
    } else {
        draw_duration(stream, scale / 5 + BLINK, scale * 2 / 3)
    };
    let details = RandomStream::Weather("details").open(world);
    let max_down = weather.max_down.min(servers);
    let mut planner = EpisodePlanner {
        stream,
        details,
        storm,
        scale,
        servers,
        max_down,
        unused: kinds.clone(),
        kinds,
        pace,
        strikes: Vec::new(),
    };
    // Data must exist before it can be destroyed.
    let has_damage = planner.kinds.iter().any(|kind| kind.destroys_data());
    let mut at = if has_damage { planner.share(onset, 20, 50) } else { planner.share(onset, 1, 20) };
    while at < storm && !planner.kinds.is_empty() && planner.strikes.len() < MAX_STRIKES {
        let is_patterned = planner.strikes.is_empty() && servers > 1 && !is_rapid && planner.percent(50);
        if !(is_patterned && planner.pattern(at)) {
            planner.episode(at);
        }
        let end = planner.strikes.iter().map(TimedFault::end).fold(at, Duration::max);
        at = end + BLINK + planner.share(pace, 5, if is_rapid { 300 } else { 60 });
    }
    if weather.has(Kind::Upgrades) && has_target(Kind::Upgrades) {
        planner.upgrades();
    }
    planner.strikes.order_by_key(|strike| strike.at);
    planner.strikes
}

impl EpisodePlanner {
    fn percent(&self, percent: u32) -> bool {
        self.stream.chance(Ratio::new(percent.into(), 100))
    }

    /// Draws from `least` to `most` percent of a duration.
    fn share(&self, whole: Duration, least: u64, most: u64) -> Duration {
        whole.mul_f64(self.stream.range(least * 10_000..most * 10_000) as f64 / 1e6)
    }

    /// Draws an order of the servers, which puts the leader first in 60 % of the cases.
    fn roles(&self) -> ServerOrder {
        ServerOrder::new(self.stream.next_u64(), self.percent(60))
    }

    fn episode(&mut self, at: Duration) {
        let (mut roles, mut rank) = (self.roles(), 0);
        let Some(mut before) = self.add(at, roles, rank) else { return };
        for _ in 0..3 {
            if !self.percent(if self.unused.is_empty() { 50 } else { 85 }) {
                break;
            }
            // This time falls into the recovery from the previous fault.
            let after = before.end() + draw_duration(self.stream, BLINK, self.pace / 2);
            let at = match self.stream.below(5) {
                0 => before.at,
                // Strike during the previous fault, which may hit an election or the next leader.
                1 | 2 => before.at + self.share(before.fault.lasts, 0, 100),
                _ => after,
            };
            // Strike the leader of that time, the next server, or the same one unless it may still be down.
            match self.stream.below(4) {
                0 => (roles, rank) = (ServerOrder { is_targeted: true, ..self.roles() }, 0),
                1 => rank += 1,
                _ if at < after && before.fault.kind.is_outage() => rank += 1,
                _ => {}
            }
            before = self.add(at, roles, rank).or_else(|| self.add(after, roles, rank)).unwrap_or(before);
        }
    }

    /// Picks one of this seed's kinds.
    fn pick(&self, fits: impl Fn(Kind) -> bool) -> Option<Kind> {
        self.stream.pick(&Vec::from_iter(self.kinds.iter().copied().filter(|kind| fits(*kind)))).copied()
    }

    /// Adds an `absence` or a `decline`, which random episodes rarely produce. Returns false if this seed's kinds allow
    /// neither.
    fn pattern(&mut self, at: Duration) -> bool {
        let mut patterns = [Self::absence, Self::decline];
        self.stream.shuffle(&mut patterns);
        patterns.into_iter().any(|add| add(self, at).is_some())
    }

    /// Adds two overlapping faults on one server: first a disk stall, slowness or clock skew, then a partition, pause,
    /// crash or power loss. Returns `None` if this seed lacks the kinds for that.
    fn decline(&mut self, at: Duration) -> Option<()> {
        use Kind::*;
        let first = self.pick(|kind| matches!(kind, Stalls | SlowNodes | Clocks))?;
        let second = self.pick(|kind| matches!(kind, Partitions | Pauses | Crashes | PowerLosses))?;
        self.unused.retain(|kind| ![first, second].contains(kind));
        let (roles, lasts) = (self.roles(), self.share(self.scale.min(self.storm - at), 45, 85));
        let delay = self.share(lasts, 2, 30);
        self.push(first, at, lasts, 0, roles);
        self.push(second, at + delay, self.share(lasts - delay, 70, 110), 0, roles);
        Some(())
    }

    /// Isolates or stops one server while all others restart or run a command, so that it may need a snapshot to catch
    /// up. If the fault destroys its data, the others act after it is back instead, which may get the damaged server
    /// elected.
    fn absence(&mut self, at: Duration) -> Option<()> {
        use Kind::*;

        let stir = self.pick(|kind| kind.restarts() || kind == Commands)?;
        let may_be_down = self.max_down > 1 || stir == Commands;
        let can_be_away = |kind: Kind| {
            kind == Partitions || kind.destroys_data() || may_be_down && (kind.restarts() || kind == Pauses)
        };
        let away = self.pick(|kind| can_be_away(kind) && kind != stir).or_else(|| self.pick(can_be_away))?;
        self.unused.retain(|kind| ![away, stir].contains(kind));

        let (roles, left) = (self.roles(), self.scale.min(self.storm - at));
        let lasts = if away.destroys_data() { self.share(left, 1, 20) } else { self.share(left, 45, 75) };
        self.push(away, at, lasts, 0, roles);
        let begins = at
            + if away.destroys_data() {
                lasts + BLINK + self.share(left, 0, 20)
            } else {
                self.share(lasts, 45, 65)
            };
        let room = self.max_down.saturating_sub(usize::from(away.is_outage() && !away.destroys_data()));
        let are_together = room >= self.servers - 1 && self.percent(50);
        let turn = self.share(left, 2, 20) / self.servers as u32;
        for rank in 1..self.servers {
            let at = if are_together { begins } else { begins + turn * (rank as u32 - 1) };
            self.push(stir, at, self.share(turn, 1, 50), rank, roles);
        }
        Some(())
    }

    fn push(&mut self, kind: Kind, at: Duration, lasts: Duration, rank: usize, roles: ServerOrder) {
        let targets = FaultTargets::ranks(roles, [rank % self.servers.max(1)]);
        self.strikes.push(TimedFault::new(at, Fault::new(kind, targets, lasts, self.details.next_u64())));
    }

    /// Adds a fault of the server with this rank, and perhaps of the next ones. Returns it, unless there is no room for
    /// it.
    fn add(&mut self, at: Duration, roles: ServerOrder, rank: usize) -> Option<TimedFault> {
        let kind = *self.unused.last().or_else(|| self.stream.pick(&self.kinds))?;
        let overlapping = || self.strikes.iter().filter(|other| other.end() >= at);
        // The number of servers that this fault may strike.
        let room = match kind {
            _ if at >= self.storm => 0,
            // A second partition mostly leaves no majority, and then nothing happens.
            Kind::Partitions if overlapping().any(|other| other.fault.kind == kind) => {
                self.percent(15).into()
            }
            _ if kind.is_outage() => self
                .max_down
                .saturating_sub(overlapping().filter(|other| other.fault.kind.is_outage()).count()),
            _ => 1,
        };
        let count = match self.stream.below(6) {
            _ if room == 0 => return None,
            _ if kind.destroys_data() => 1,
            0..3 => 1,
            3 => 1 + self.stream.below(room as u64) as usize,
            _ => room,
        };
        self.unused.pop();
        let restarts = kind.destroys_data() || kind.restarts();
        // The percentage of such faults that are brief.
        let blinks = match (restarts, self.servers) {
            (true, 1) => 90,
            (true, _) => 50,
            (false, _) => 15,
        };
        let is_blink = self.percent(blinks) || kind.is_instant();
        let typical = if is_blink { draw_duration(self.stream, BLINK, self.pace / 2) } else { self.pace };
        for nth in 0..count {
            let lasts = self.share(typical, 60, 140).min(self.storm - at);
            self.push(kind, at, lasts, rank + nth, roles);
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
    fn upgrades(&mut self) {
        let roles = self.roles();
        let turn = self.storm / self.servers as u32;
        for rank in 0..self.servers {
            let at = turn * rank as u32 + self.share(turn, 10, 50);
            self.push(Kind::Upgrades, at, self.share(turn, 1, 20), rank, roles);
        }
    }
}
