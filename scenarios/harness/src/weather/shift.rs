//! Shifts a storm's episodes in time, to generate runs that are similar to a finding.

use std::time::Duration;

use stormglass_sim::World;

use super::FaultPlan;
use super::storm::stream;
use crate::support::streams::SHIFT;

/// The number of different shifts.
pub(crate) const SHIFTS: u64 = 2000;

impl FaultPlan {
    /// Moves all strikes by the same time, at most a tenth of the storm. Small shifts are more
    /// likely than large ones, and the calm value is none. Strikes stay within the storm and keep
    /// their distances, so the plan stays within the limits of its weather.
    pub(crate) fn shift(&mut self, world: World) {
        let choice = stream(world, SHIFT).below(SHIFTS);
        let share = choice as f64 / SHIFTS as f64;
        let distance = self.lasts.mul_f64(share * share / 10.0);
        if choice.is_multiple_of(2) {
            let room = self.strikes.first().map_or(Duration::ZERO, |first| first.at);
            self.strikes.iter_mut().for_each(|strike| strike.at -= distance.min(room));
            self.rules.iter_mut().for_each(|rule| rule.from = rule.from.saturating_sub(distance.min(room)));
        } else {
            self.rules.iter_mut().for_each(|rule| rule.from += distance);
            self.strikes.retain(|strike| strike.at + distance < self.lasts);
            for strike in &mut self.strikes {
                strike.at += distance;
                strike.lasts = strike.lasts.min(self.lasts - strike.at);
            }
        }
    }
}
