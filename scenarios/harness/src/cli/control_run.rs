//! The run without faults, which tells a broken test from a finding.

use std::collections::BTreeMap;

use crate::campaign::{StoryTally, Unit, Workers};
use crate::report::titles;
use crate::support::error::CommandError;
use crate::support::terminal::printable;

/// The number of runs of a story that must all have failed, unless the campaign ends earlier.
pub(super) const FIRST_RUNS: u64 = 3;

/// The runs without faults of one campaign, at most one for each story file.
pub(super) struct ControlRuns {
    workers: Workers,
    /// For each story that has had its run, the warning if that has failed.
    warnings: BTreeMap<String, Option<String>>,
}

impl ControlRuns {
    pub(super) fn new(workers: Workers) -> ControlRuns {
        ControlRuns { workers, warnings: BTreeMap::new() }
    }

    /// Repeats a seed without faults if all runs of a story file have failed. Returns a warning if
    /// that run fails too, or if the runs had neither faults nor operations.
    pub(super) fn check(&mut self, tally: &StoryTally) -> Option<String> {
        if tally.safety_violated + tally.liveness_violated < tally.runs
            || self.warnings.contains_key(&tally.story)
        {
            return None;
        }
        let failed = tally.failure_reports().find(|it| !it.outcome.rules.knows(it.failure))?.outcome;
        if !failed.profile.is_loaded_from_file() {
            return None;
        }
        let (story, tested) = (printable(&tally.story), &tally.tested);
        if tested.faults.is_empty() && tested.strategies.is_empty() {
            let warning = (tested.before_storm.ok == 0 && tally.runs >= FIRST_RUNS).then(|| {
                format!(
                    "{story} always fails without a fault or a recorded operation, so the test itself may be broken\n  \
                     make `run --seed {} --logs` pass first",
                    failed.seed
                )
            });
            return self.warnings.entry(tally.story.clone()).or_insert(warning).clone();
        }
        let unit =
            Unit { omits_faults: true, ..Unit::new(&tally.story, failed.seed, None).under(failed.schedule) };
        let warning = match self.workers.one().run_all(vec![unit]) {
            Ok(runs) => runs.iter().find(|run| run.failures.iter().any(|it| it.is_of_system())).map(|run| {
                format!(
                    "{story} also fails without faults, so the test itself may be broken: {}\n  \
                     remove [faults], and make `run --seed {} --logs` pass first",
                    titles(run),
                    run.seed
                )
            }),
            Err(CommandError::Usage(why) | CommandError::Internal(why)) => {
                Some(format!("{story} could not be run without faults: {why}"))
            }
            Err(_) => None,
        };
        self.warnings.entry(tally.story.clone()).or_insert(warning).clone()
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = &String> {
        self.warnings.values().flatten()
    }
}
