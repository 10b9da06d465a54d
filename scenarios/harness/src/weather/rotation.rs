//! Plans a storm in which a changing minority of the servers is always unavailable.
//!
//! A full cluster repairs one member's mistake before a client notices it. Here every write reaches
//! only a minimal quorum. In each round, or *turn*, the leader becomes unavailable and the servers
//! that missed its writes return. The writes then survive only on the *pivot*, the server in both
//! quorums, so further faults target that server.

use std::ops::Range;
use std::time::Duration;

use super::partition::Shape;
use super::strike::{Drawn, Moment, Roles};
use super::{Kind, Strike, Target, Weather};
use crate::support::dice::Dice;

const PIVOT: Target = Target::Follower(0);
const MAX_TURNS: usize = 30;
const MILLISECOND: Duration = Duration::from_millis(1);

/// The settings that stay the same while servers take turns at being unavailable.
struct Rotation {
    /// The fault that makes the minority unavailable.
    away: Kind,
    /// The number of servers that become unavailable together with the leader.
    companions: usize,
    /// Whether a paused leader is also isolated by a partition, until shortly after it resumes.
    cuts_off: bool,
    /// Whether the leader's disk stalls before it is cut off, which may keep it from stepping down.
    stalls: bool,
    /// The fault that restarts the pivot, which is the server in both the old and the new quorum.
    restart: Option<Kind>,
    /// The disk fault to inject into the pivot server shortly before `restart`.
    prelude: Option<Kind>,
    scale: Duration,
}

/// Plans the faults of a rotation. Returns none if the story cannot isolate, pause or crash a
/// minority.
pub(super) fn draw(
    weather: &Weather,
    dice: &mut Dice,
    time: Range<Duration>,
    scale: Duration,
    servers: usize,
) -> Vec<Strike> {
    use Kind::*;
    let mut pick = |kinds: &[Kind]| dice.pick(&weather.allowed(kinds));
    let away = pick(&[
        Partitions, Partitions, Partitions, Partitions, Partitions, Pauses, Pauses, Pauses, Pauses, Crashes,
    ]);
    // Crash the minority only if `max_down` still allows an additional, event-triggered crash.
    let has_room = |away: &Kind| *away != Crashes || weather.max_down > (servers - 1) / 2;
    let Some(away) = away.filter(|away| servers >= 3 && has_room(away)) else { return Vec::new() };
    let mut rotation = Rotation {
        stalls: false,
        away,
        companions: (servers - 3) / 2,
        prelude: pick(&[Holds, Holds, Holds, WriteErrors, SyncErrors]),
        restart: pick(&[Crashes, PowerLosses, PowerLosses, Restarts])
            .filter(|_| dice.percent(if away == Pauses { 10 } else { 75 })),
        cuts_off: away == Pauses && weather.has(Partitions) && dice.percent(80),
        scale,
    };
    rotation.stalls =
        away == Partitions && rotation.restart.is_none() && weather.has(Stalls) && dice.percent(50);
    let pace = match away {
        Pauses => dice.duration(scale * 2 / 5, 2).min(scale / 5),
        _ if rotation.stalls => dice.duration(scale * 7 / 10, 1),
        _ => dice.duration(scale * 2 / 5, 2),
    };
    let mut strikes = Vec::new();
    let mut at = time.start;
    for turn in 0..MAX_TURNS {
        // Make some rounds short, so that the next fault interrupts an election or a catch-up.
        let lasts = if turn > 0 && dice.percent(20) {
            dice.duration(pace / 2, 4)
        } else {
            dice.duration(pace * 4 / 3, 1)
        };
        strikes.extend(rotation.turn(dice, at, lasts));
        // Wait between pauses, so that the old leader resumes while its successor is running. Only
        // then can the two conflict.
        at += lasts + if away == Pauses { dice.duration(pace / 2, 2) } else { Duration::ZERO };
        if at >= time.end {
            break;
        }
    }
    strikes
}

impl Rotation {
    fn turn(&self, dice: &mut Dice, at: Duration, lasts: Duration) -> Vec<Strike> {
        let roles =
            Roles { random: dice.below(u64::MAX), is_aimed: dice.percent(85), prefers_connected: true };
        let plain = Drawn::plain(roles);
        let mut strikes = Vec::new();
        if let Some(restart) = self.restart.filter(|_| dice.percent(75)) {
            if let Some(kind) = self.prelude.filter(|_| dice.percent(75)) {
                let lead = dice.duration(self.scale / 20, 2).min(at);
                // An outage must end before the restart begins. Any other fault lasts until just
                // after that point, so that a suspended disk change never completes.
                let lasts = if kind.is_outage() { lead * 9 / 10 } else { lead + MILLISECOND };
                strikes.push(Strike::new(kind, at - lead, lasts, [PIVOT]).drawn(plain));
            }
            strikes.push(Strike::new(restart, at, dice.duration(self.scale / 50, 5), [PIVOT]).drawn(plain));
        }
        let drawn = Drawn {
            awaits: (self.away == Kind::Pauses || strikes.is_empty() && dice.percent(50))
                .then_some(Moment::Send),
            shape: if self.companions > 0 { Shape::Halves } else { Shape::IsolateOne },
            ..plain
        };
        let minority = [Target::Leader].into_iter().chain((1..=self.companions).map(Target::Follower));
        if self.stalls {
            let lead = dice.duration(self.scale / 10, 1).min(at);
            strikes.push(Strike::new(Kind::Stalls, at - lead, lead + lasts, [Target::Leader]).drawn(plain));
        }
        if self.cuts_off {
            // Isolate the paused leader, so that on resuming it handles old messages and new
            // requests before it learns of its successor.
            let delay = dice.duration(lasts / 2, 2);
            let cut = Strike::new(Kind::Partitions, at + delay, lasts - delay + lasts / 16, minority.clone());
            strikes.push(cut.drawn(Drawn { awaits: None, ..drawn }));
        }
        // Consecutive partitions overlap, so that the old leader never reaches the returning
        // servers.
        let lasts =
            if self.away.is_outage() { lasts.saturating_sub(MILLISECOND) } else { lasts + MILLISECOND };
        strikes.push(Strike::new(self.away, at, lasts, minority).drawn(drawn));
        strikes
    }
}
