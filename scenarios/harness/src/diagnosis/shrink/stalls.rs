//! The pass of the shrinker that removes the thread stalls of executables which a failure does not need.
//!
//! Each code location draws its stalls from its own random stream. Once a stall is removed, the run reaches other
//! locations, which would draw new stalls. So this pass turns all these streams off, and pins the stalls that it keeps.

use stormglass_checker::Sort;
use stormglass_sim::chance::Decision;

use super::ddmin;
use super::part::{RunPart, is_preemption};
use super::preemptions::without_preemptions;
use super::search::{PassResult, Shrinker, calm_streams_of, pin};

impl Shrinker<'_> {
    pub(super) fn remove_stalls(&mut self) -> PassResult {
        // A stall is a decision of a stream `switches/…`.
        let mut stalls = self.active_decisions(is_preemption);
        // A thread of a linked process has one stream for all its preemptions.
        if !self.has_executables() || stalls.is_empty() || !self.overrides.redraws.is_empty() {
            return Ok(());
        }
        let base = without_preemptions(self.overrides.clone());
        // Prefer a schedule without random choices, since these would shift with each stall that is removed.
        let of_schedule =
            self.active_decisions(|decision| RunPart::of(&decision.stream) == RunPart::Schedule);
        let bases = [calm_streams_of(&base, &of_schedule), base];
        let with_all_stalls = |nth: usize| pin(bases[nth].clone(), &stalls);
        let Some(found) = self.candidates.first_failing(bases.len(), &with_all_stalls)? else {
            return Ok(());
        };
        let with_stalls = |kept: Vec<Decision>| pin(bases[found].clone(), &kept);
        // The shortest are removed first.
        stalls.order_by_key(|stall| stall.value);
        let mut first_failing = |count, kept: &dyn Fn(usize) -> Vec<Decision>| {
            self.candidates.first_failing(count, &|nth| with_stalls(kept(nth)))
        };
        self.overrides = with_stalls(ddmin::ddmin(stalls, &mut first_failing, &mut ddmin::all_present)?);
        self.refresh()
    }
}
