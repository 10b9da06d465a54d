//! Plans a storm in which a changing minority of the servers is always unavailable.
//!
//! A full cluster repairs one member's mistake before a client notices it. Here every write reaches only a minimal
//! quorum. In each round, or *turn*, the leader becomes unavailable and the servers that missed its writes return. The
//! writes then survive only on the server that is in both quorums, so further faults target that server.

use std::time::Duration;

use super::timeline::TimedFault;
use super::{PlanInputs, StormTimes};
use crate::faults::step::{EventPattern, Fault, FaultTargets, ServerOrder};
use crate::faults::topology::minority;
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The positions, in a turn's order of the servers, of the leader and of the server that is in both quorums.
const LEADER: usize = 0;
const COMMON_SERVER: usize = 1;

/// The most turns in one `StormTimes::scale`.
const MAX_TURNS: u32 = 30;
const MILLISECOND: Duration = Duration::from_millis(1);

/// The settings that stay the same while servers take turns at being unavailable.
struct Rotation {
    /// The fault that makes the minority unavailable.
    away: Kind,
    servers: Vec<String>,
    /// Whether a paused leader is also isolated by a partition, until shortly after it resumes.
    cuts_off: bool,
    /// Whether the leader's disk stalls before it is cut off, which may keep it from stepping down.
    stalls: bool,
    /// The fault that restarts the server that is in both the old and the new quorum.
    restart: Option<Kind>,
    /// The percentage of turns whose partitions cut only one direction or some of the links.
    partial_cuts: u64,
    /// The disk fault to inject into the common server shortly before `restart`.
    prelude: Option<Kind>,
    /// The base duration, usually that of the storm. All other durations are fractions of it.
    scale: Duration,
}

/// Returns the faults that can make a minority unavailable. Repeating a kind makes it more likely.
pub(super) fn absences(weather: &Weather, servers: usize) -> Vec<Kind> {
    let mut kinds = [&[Kind::Partitions; 5][..], &[Kind::Pauses; 4]].concat();
    // Crash the minority only if `max_down` still allows an additional, event-triggered crash.
    if weather.max_down > minority(servers) {
        kinds.push(Kind::Crashes);
    }
    weather.allowed(&kinds)
}

/// Draws the settings of a rotation, and then its turns until the storm is nearly over.
pub(super) fn draw(inputs: &PlanInputs<'_>, times: StormTimes, rng: &mut SmallRng) -> Vec<TimedFault> {
    let scale = times.scale;
    let Some(rotation) = Rotation::draw(inputs, scale, rng) else { return Vec::new() };
    let has_pauses = rotation.away == Kind::Pauses;
    let (longest, divisor) = if rotation.stalls { (scale * 7 / 10, 2) } else { (scale * 2 / 5, 4) };
    let drawn = rng.divide_by_up_to(longest, divisor);
    let typical_turn = if has_pauses { drawn.min(scale / 5) } else { drawn };
    let mut strikes = Vec::new();
    let mut at = times.onset;
    for turn in 0..MAX_TURNS * times.repeats() {
        // Make some turns short, so that the next fault interrupts an election or a catch-up.
        let is_short = turn > 0 && rng.percent(20);
        let (longest, divisor) = if is_short { (typical_turn / 2, 16) } else { (typical_turn * 4 / 3, 2) };
        let lasts = rng.divide_by_up_to(longest, divisor);
        strikes.extend(rotation.turn(rng, at, lasts));
        at += lasts;
        if has_pauses {
            // Let the old leader resume while its successor is running. Only then can the two conflict.
            at += rng.divide_by_up_to(typical_turn / 2, 4);
        }
        if at >= times.storm - scale / 11 {
            break;
        }
    }
    strikes
}

impl Rotation {
    /// Returns `None` if the story allows no fault that makes a minority unavailable.
    fn draw(inputs: &PlanInputs<'_>, scale: Duration, rng: &mut SmallRng) -> Option<Rotation> {
        use Kind::*;
        let PlanInputs { world, weather, topology, .. } = inputs;
        let group = topology.pick_group(rng.below(u64::MAX));
        let away = rng.pick(&absences(weather, group.len()))?;
        let prelude = rng.pick(&weather.allowed(&[Holds, Holds, Holds, WriteErrors, SyncErrors]));
        let mut restart = rng.pick(&weather.allowed(&[Crashes, PowerLosses, PowerLosses, Restarts]));
        if restart.is_some() && !rng.percent(if away == Pauses { 10 } else { 75 }) {
            restart = None;
        }
        let cuts_off = away == Pauses && weather.has(Partitions) && rng.percent(80);
        let stalls = away == Partitions && restart.is_none() && weather.has(Stalls) && rng.percent(50);
        let servers = group.iter().map(|server| world.name(*server)).collect();
        Some(Rotation {
            away,
            servers,
            cuts_off,
            stalls,
            restart,
            partial_cuts: inputs.partial_cuts(5),
            prelude,
            scale,
        })
    }

    /// Plans one turn: the optional faults that the settings name, and last the absence of the leader's minority.
    fn turn(&self, rng: &mut SmallRng, at: Duration, lasts: Duration) -> Vec<TimedFault> {
        // The leader is put first in 85 % of the turns, and servers that are cut off come last.
        let order = ServerOrder::new(rng.below(u64::MAX), rng.percent(85)).preferring_connected();
        // All faults of a turn share this number, so that its partitions have one shape.
        let random = rng.below(u64::MAX);
        let timed = |kind, at, lasts, ranks: &[usize]| {
            let among = self.servers.clone();
            let targets = FaultTargets { among, ..FaultTargets::ranks(order, ranks.to_vec()) };
            let fault = Fault::new(kind, targets, lasts, random);
            TimedFault::new(at, fault.with_drawn_shape(&mut SmallRng(random), self.partial_cuts))
        };
        let mut strikes = Vec::new();
        if let Some(restart) = self.restart
            && rng.percent(75)
        {
            if let Some(kind) = self.prelude
                && rng.percent(75)
            {
                let lead = rng.divide_by_up_to(self.scale / 20, 4).min(at);
                // An outage must end before the restart begins. Any other fault lasts until just
                // after that point, so that a suspended disk change never completes.
                let lasts = if kind.is_outage() { lead * 9 / 10 } else { lead + MILLISECOND };
                strikes.push(timed(kind, at - lead, lasts, &[COMMON_SERVER]));
            }
            strikes.push(timed(restart, at, rng.divide_by_up_to(self.scale / 50, 32), &[COMMON_SERVER]));
        }
        // The absence may wait until the leader sends a message to a peer.
        let awaits_send = self.away == Kind::Pauses || strikes.is_empty() && rng.percent(50);
        let mut minority: Vec<_> = (LEADER..=minority(self.servers.len())).collect();
        minority.retain(|rank| *rank != COMMON_SERVER);
        if self.stalls {
            let lead = rng.divide_by_up_to(self.scale / 10, 2).min(at);
            strikes.push(timed(Kind::Stalls, at - lead, lead + lasts, &[LEADER]));
        }
        if self.cuts_off {
            // Isolate the paused leader, so that it resumes its work before it learns of its successor.
            let delay = rng.divide_by_up_to(lasts / 2, 4);
            strikes.push(timed(Kind::Partitions, at + delay, lasts - delay + lasts / 16, &minority));
        }
        // Consecutive partitions overlap, so that the old leader never reaches the returning servers.
        let lasts =
            if self.away.is_outage() { lasts.saturating_sub(MILLISECOND) } else { lasts + MILLISECOND };
        let absence = timed(self.away, at, lasts, &minority);
        strikes.push(if awaits_send { absence.awaiting(EventPattern::Send) } else { absence });
        strikes
    }
}
