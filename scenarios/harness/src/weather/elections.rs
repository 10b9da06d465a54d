//! Plans a storm in which leaders are replaced quickly. A few scheduled faults trigger elections,
//! and a rule then injects a fault into each winner. This leaves several unfinished terms in the
//! servers' logs.

use std::ops::Range;
use std::time::Duration;

use super::strike::{Drawn, Roles};
use super::{Kind, Strike, Target, Weather};
use crate::support::dice::Dice;

const ROUNDS: u32 = 3;

/// Plans faults that trigger elections. Returns none if no allowed fault can remove a leader.
pub(super) fn draw(
    weather: &Weather,
    dice: &mut Dice,
    time: Range<Duration>,
    scale: Duration,
) -> Vec<Strike> {
    let kinds = weather.allowed(&[Kind::Partitions, Kind::Partitions, Kind::Pauses, Kind::Crashes]);
    let depose = |round| {
        let at = time.start + (time.end - time.start) / ROUNDS * round;
        let roles = Roles { random: dice.below(u64::MAX), is_aimed: true, prefers_connected: true };
        let strike = Strike::new(dice.pick(&kinds)?, at, dice.duration(scale / 5, 1), [Target::Leader]);
        Some(strike.drawn(Drawn::plain(roles)))
    };
    (0..ROUNDS).filter_map(depose).collect()
}
