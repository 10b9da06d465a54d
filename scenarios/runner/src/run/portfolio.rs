//! Chooses the schedule of each seed from a fixed mix, the *portfolio*, unless `--schedule` names one.

use stormglass_sim::Schedule;

use crate::outcome::StoryKind;
use crate::story::StoryDefinition;

/// The schedules of the portfolio, with a quarter of the seeds each.
const PORTFOLIO: [Schedule; 4] = [Schedule::Pos, Schedule::PctCp(3), Schedule::Random, Schedule::Random];

pub(super) fn schedule_of(seed: u64) -> Schedule {
    // People try out a new story with these seeds, and delayed events would confuse its logs.
    if seed <= 1 {
        return Schedule::Random;
    }
    // Mix the seed, so that neither consecutive seeds nor those of one shard all get the same schedule.
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    PORTFOLIO[(mixed % PORTFOLIO.len() as u64) as usize]
}

impl StoryDefinition {
    /// Returns the schedule of a seed for which the command line names no schedule.
    pub fn schedule_of(&self, seed: u64) -> Schedule {
        match self.own_schedule {
            Some(schedule) => schedule,
            // Under `exec`, only `--max-stall` decides how long a thread may be delayed.
            None if self.profile() == StoryKind::Command => Schedule::Random,
            None => self.schedule(schedule_of(seed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn each_schedule_has_its_share_in_every_shard() {
        for (first, step) in [(0, 1), (1_000_000, 1), (3, 8), (1, PORTFOLIO.len())] {
            let mut runs: BTreeMap<Schedule, u64> = BTreeMap::new();
            for seed in (first..).step_by(step).take(16_000) {
                *runs.entry(schedule_of(seed)).or_default() += 1;
            }
            for (schedule, fair) in
                [(Schedule::Random, 8000), (Schedule::Pos, 4000), (Schedule::PctCp(3), 4000)]
            {
                let got = runs[&schedule];
                assert!(got.abs_diff(fair) < fair / 5, "{schedule} from {first} by {step}: {got} of {fair}");
            }
        }
    }
}
