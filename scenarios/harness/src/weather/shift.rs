//! Shifts and stretches a storm's faults in time, to generate runs that are similar to a saved failure.

use std::time::Duration;

use stormglass_sim::World;

use super::fault_plan::Chain;
use super::storm::stream;
use super::{FaultPlan, Step};
use crate::support::streams::{SHIFT, STRETCH};

/// The number of distinct time offsets by which a fault plan can be shifted.
pub(crate) const SHIFTS: u64 = 2000;

/// The factors by which stored steps are stretched. A longer timeout would otherwise pass as a fix.
pub(crate) const STRETCHES: [u32; 4] = [1, 2, 4, 16];

/// Multiplies the times of the steps and between them by `factor`, and moves them by `share`, from 0 to 1.
/// The story promises nothing about longer storms, so only what fits into `storm` remains.
fn stretch(steps: &mut Vec<Step>, factor: u32, share: f64, storm: Duration) {
    let first = steps.iter().map(|step| step.at).min().unwrap_or_default();
    let last = steps.iter().map(|step| step.at).max().unwrap_or_default();
    let span = steps.iter().map(|step| step.end.saturating_sub(first)).max().unwrap_or_default() * factor;
    // The clients need some time to write before the first fault.
    let lead = first.min(storm.saturating_sub(span).max(storm / 10)).mul_f64(1.0 - share * share / 5.0);
    let skipped = ((last - first) * factor).min(span.saturating_sub(storm)).mul_f64(share);
    for step in steps.iter_mut() {
        step.retime(|time| match time.checked_sub(first) {
            Some(since) => lead + (since * factor).saturating_sub(skipped),
            None => lead.saturating_sub(first - time),
        });
        // A wait for progress would end as early as before.
        let waits = step.after.iter_mut().chain(&mut step.until).filter(|_| factor > 1);
        waits.for_each(|wait| wait.from.writes = None);
    }
    steps.retain(|step| skipped.is_zero() || step.end > lead);
}

impl FaultPlan {
    /// Moves all faults earlier or later by one random offset of at most a tenth of the storm.
    /// Small offsets are more likely, and a decision of 0 means no shift. Faults keep their spacing
    /// and are clipped to the storm, so the plan still respects the limits of its `Weather`.
    pub(crate) fn shift(&mut self, world: World) {
        let choice = stream(world, SHIFT).below(SHIFTS);
        let share = choice as f64 / SHIFTS as f64;
        if let Some(Chain::Stored(steps)) = &mut self.chain {
            let factor = stream(world, STRETCH).pick(&STRETCHES).copied().unwrap_or(1);
            return stretch(steps, factor, share, self.lasts);
        }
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
