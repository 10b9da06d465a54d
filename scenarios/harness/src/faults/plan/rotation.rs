//! Plans a storm in which a changing minority of the servers is always unavailable.
//!
//! A full cluster repairs one member's mistake before a client notices it. Here every write reaches
//! only a minimal quorum. In each round, or *turn*, the leader becomes unavailable and the servers
//! that missed its writes return. The writes then survive only on the server that is in both
//! quorums, so further faults target that server.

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
    /// The disk fault to inject into the common server shortly before `restart`.
    prelude: Option<Kind>,
    scale: Duration,
}

/// Returns the faults that can make a minority unavailable. Repeating a kind makes it more likely.
pub(super) fn absences(weather: &Weather, servers: usize) -> Vec<Kind> {
    let mut kinds = [&[Kind::Partitions; 5][..], &[Kind::Pauses; 4]].concat();
    // Crash the minority only if `max_down` still allows an additional, event-triggered crash.
    kinds.extend((weather.max_down > minority(servers)).then_some(Kind::Crashes));
    weather.allowed(&kinds)
}

pub(super) fn draw(
    PlanInputs { world, weather, topology, .. }: &PlanInputs<'_>,
    times: StormTimes,
    rng: &mut SmallRng,
) -> Vec<TimedFault> {
    use Kind::*;
    let (servers, scale) = (topology.pick_group(rng.below(u64::MAX)), times.scale);
    let Some(away) = rng.pick(&absences(weather, servers.len())) else { return Vec::new() };
    let mut pick = |kinds: &[Kind]| rng.pick(&weather.allowed(kinds));
    let mut rotation = Rotation {
        stalls: false,
        away,
        servers: servers.iter().map(|server| world.name(*server)).collect(),
        prelude: pick(&[Holds, Holds, Holds, WriteErrors, SyncErrors]),
        restart: pick(&[Crashes, PowerLosses, PowerLosses, Restarts])
            .filter(|_| rng.percent(if away == Pauses { 10 } else { 75 })),
        cuts_off: away == Pauses && weather.has(Partitions) && rng.percent(80),
        scale,
    };
    rotation.stalls =
        away == Partitions && rotation.restart.is_none() && weather.has(Stalls) && rng.percent(50);
    // The typical length of a turn.
    let pace = match away {
        Pauses => rng.divide_by_up_to(scale * 2 / 5, 4).min(scale / 5),
        _ if rotation.stalls => rng.divide_by_up_to(scale * 7 / 10, 2),
        _ => rng.divide_by_up_to(scale * 2 / 5, 4),
    };
    let mut strikes = Vec::new();
    let mut at = times.onset;
    for turn in 0..MAX_TURNS * times.repeats() {
        // Make some rounds short, so that the next fault interrupts an election or a catch-up.
        let lasts = if turn > 0 && rng.percent(20) {
            rng.divide_by_up_to(pace / 2, 16)
        } else {
            rng.divide_by_up_to(pace * 4 / 3, 2)
        };
        strikes.extend(rotation.turn(rng, at, lasts));
        // Wait between pauses, so that the old leader resumes while its successor is running. Only
        // then can the two conflict.
        at += lasts + if away == Pauses { rng.divide_by_up_to(pace / 2, 4) } else { Duration::ZERO };
        if at >= times.storm - scale / 11 {
            break;
        }
    }
    strikes
}

impl Rotation {
    fn turn(&self, rng: &mut SmallRng, at: Duration, lasts: Duration) -> Vec<TimedFault> {
        // The leader is put first in 85 % of the turns, and servers that are cut off come last.
        let roles = ServerOrder::new(rng.below(u64::MAX), rng.percent(85)).preferring_connected();
        let details = SmallRng(rng.below(u64::MAX));
        let timed = |kind, at, lasts, ranks: &[usize]| {
            let targets =
                FaultTargets { among: self.servers.clone(), ..FaultTargets::ranks(roles, ranks.to_vec()) };
            // Each call draws from a copy of `details`, so a turn's partitions have one shape. 5 % are partial.
            let fault = Fault::new(kind, targets, lasts, details.0).with_drawn_cut(&mut { details }, 5);
            TimedFault::new(at, fault)
        };
        let mut strikes = Vec::new();
        if let Some(restart) = self.restart.filter(|_| rng.percent(75)) {
            if let Some(kind) = self.prelude.filter(|_| rng.percent(75)) {
                let lead = rng.divide_by_up_to(self.scale / 20, 4).min(at);
                // An outage must end before the restart begins. Any other fault lasts until just
                // after that point, so that a suspended disk change never completes.
                let lasts = if kind.is_outage() { lead * 9 / 10 } else { lead + MILLISECOND };
                strikes.push(timed(kind, at - lead, lasts, &[COMMON_SERVER]));
            }
            strikes.push(timed(restart, at, rng.divide_by_up_to(self.scale / 50, 32), &[COMMON_SERVER]));
        }
        // Whether the fault waits until the leader sends a message to a peer.
        let is_at_send = self.away == Kind::Pauses || strikes.is_empty() && rng.percent(50);
        let minority =
            Vec::from_iter((LEADER..=minority(self.servers.len())).filter(|rank| *rank != COMMON_SERVER));
        if self.stalls {
            let lead = rng.divide_by_up_to(self.scale / 10, 2).min(at);
            strikes.push(timed(Kind::Stalls, at - lead, lead + lasts, &[LEADER]));
        }
        if self.cuts_off {
            // Isolate the paused leader, so that on resuming it handles old messages and new
            // requests before it learns of its successor.
            let delay = rng.divide_by_up_to(lasts / 2, 4);
            strikes.push(timed(Kind::Partitions, at + delay, lasts - delay + lasts / 16, &minority));
        }
        // Consecutive partitions overlap, so that the old leader never reaches the returning
        // servers.
        let lasts =
            if self.away.is_outage() { lasts.saturating_sub(MILLISECOND) } else { lasts + MILLISECOND };
        strikes
            .push(timed(self.away, at, lasts, &minority).awaiting(is_at_send.then_some(EventPattern::Send)));
        strikes
    }
}
