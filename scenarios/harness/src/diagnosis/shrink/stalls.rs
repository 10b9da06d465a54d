//! The pass of the shrinker that removes the thread stalls of executables which a failure does not need.
//!
//! Each code location draws its stalls from its own random stream. Once a stall is removed, the run reaches other
//! locations, which would draw new stalls. So this pass turns all of these streams off, and adds an override for each
//! stall that it keeps.

use stormglass_checker::Sort;
use stormglass_sim::chance::{Decision, Overrides};

use super::part::{RunPart, is_switch};
use super::search::keep_only;
use super::{Shrinker, ddmin};
use crate::support::CommandError;

impl Shrinker<'_> {
    pub(super) fn remove_stalls(&mut self) -> Result<(), CommandError> {
        // Only executables draw a speed. A linked process has one stream for all its preemptions.
        let has_executables = self.decisions.iter().any(|decision| decision.stream.starts_with("speed/"));
        // A stall is a decision of a stream `switches/…`.
        let mut stalls = self.select(is_switch);
        if !has_executables || stalls.is_empty() || !self.overrides.redraws.is_empty() {
            return Ok(());
        }
        let mut base = self.overrides.clone();
        base.points.retain(|stream, _| !stream.starts_with("switches/"));
        base.calm(Overrides::SWITCHES);
        // Prefer a schedule without random choices, since these would shift with each stall that is removed.
        let of_schedule = self.select(|decision| RunPart::of(&decision.stream) == RunPart::Schedule);
        // `keep_only` turns off the streams of its second argument, and adds overrides for its third.
        let steady = keep_only(&base, &of_schedule, &[]);
        let bases = [steady, base];
        let Some(found) = self.candidates.first(2, &|nth| keep_only(&bases[nth], &[], &stalls))? else {
            return Ok(());
        };
        // The shortest are removed first.
        stalls.order_by_key(|stall| stall.value);
        let mut first = |count, kept: &dyn Fn(usize) -> Vec<Decision>| {
            self.candidates.first(count, &|nth| keep_only(&bases[found], &[], &kept(nth)))
        };
        let kept = ddmin::ddmin(stalls, &mut first, &mut ddmin::all_present)?;
        self.overrides = keep_only(&bases[found], &[], &kept);
        self.refresh()
    }
}
