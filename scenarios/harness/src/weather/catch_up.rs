//! Plans a storm in which one server falls far behind while the others work undisturbed. Its return
//! runs code that is rarely tested, such as the transfer of a snapshot.

use std::time::Duration;

use super::strike::{Drawn, Roles};
use super::{Kind, Strike, Target, Weather};
use crate::support::dice::Dice;

/// Plans the faults of a catch-up storm, starting with the fault that makes a server fall behind.
/// Returns none if the story allows no such fault.
pub(super) fn draw(
    weather: &Weather,
    dice: &mut Dice,
    at: Duration,
    scale: Duration,
    servers: usize,
) -> Vec<Strike> {
    use Kind::*;
    let away = dice.pick(&weather.allowed(&[
        Partitions,
        Partitions,
        Partitions,
        Crashes,
        PowerLosses,
        Pauses,
        SlowNodes,
        SlowNodes,
    ]));
    let Some(away) = away.filter(|_| servers > 1) else { return Vec::new() };
    let drawn = Drawn::plain(Roles {
        random: dice.below(u64::MAX),
        is_aimed: dice.percent(25),
        prefers_connected: false,
    });
    // Usually also restart the other servers one by one. Many systems keep old log entries in
    // memory, and only send a snapshot to the lagging server once a restart has dropped them.
    let has_room = !away.is_outage() || weather.max_down > 1;
    let restart = dice
        .pick(&weather.allowed(&[Crashes, PowerLosses, Restarts]))
        .filter(|_| has_room && away != SlowNodes && dice.percent(80));
    let lasts = scale / 100 * (dice.below(20) as u32 + if restart.is_some() { 40 } else { 28 });
    let mut strikes = vec![Strike::new(away, at, lasts, [Target::Leader]).drawn(drawn)];
    let turn = lasts / 8 / servers as u32;
    for rank in 0..servers - 1 {
        let at = at + lasts * 3 / 4 + turn * rank as u32;
        strikes.extend(
            restart.map(|kind| Strike::new(kind, at, turn / 8, [Target::Follower(rank)]).drawn(drawn)),
        );
    }
    strikes
}
