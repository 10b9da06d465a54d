//! Shifts a storm's faults in time, to generate runs that are similar to a saved failure.

use std::time::Duration;

use stormglass_sim::World;

use super::FaultPlan;
use super::storm::stream;
use crate::support::streams::SHIFT;

/// The number of distinct time offsets by which a fault plan can be shifted.
pub(crate) const SHIFTS: u64 = 2000;

impl FaultPlan {
    /// Moves all faults earlier or later by one random offset of at most a tenth of the storm.
    /// Small offsets are more likely, and a decision of 0 means no shift. Faults keep their spacing
    /// and are clipped to the storm, so the plan still respects the limits of its `Weather`.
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
