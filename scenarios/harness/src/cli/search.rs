//! Searches for the first seed at which a story fails, without a campaign's files.

use std::cell::RefCell;

use super::progress::Progress;
use crate::campaign::{Limits, RunRequest, Schedules, cores, shard_of_environment};
use crate::outcome::{RunResult, Verdict};
use crate::story::Story;
use crate::support::CommandResult;

/// Returns whether `fuzz` would take a shard from the environment, as in a CI job.
pub fn has_shard_variable() -> bool {
    !matches!(shard_of_environment(&|name| std::env::var(name).ok()), Ok(None))
}

/// The result of [`search`].
#[derive(Debug)]
pub struct SeedSearch {
    /// The number of runs.
    pub runs: u64,
    /// The number of events in all runs.
    pub events: u64,
    /// The failure with the lowest seed.
    pub failure: Option<RunResult>,
}

/// Runs `seeds` in ascending order on all cores. It starts no more after a failure, and returns the lowest failing seed.
pub fn search(story: &Story, bug: Option<&str>, seeds: std::ops::Range<u64>) -> CommandResult<SeedSearch> {
    let progress = Progress::new(Some(seeds.end - seeds.start));
    let failure = RefCell::<Option<RunResult>>::default();
    let (mut runs, mut events) = (0, 0);
    let mut requests = seeds.map(|seed| Schedules::default().recipe(story, seed, bug).request());
    let mut next = || if failure.borrow().is_none() { requests.next() } else { None };
    let mut done = |_: &RunRequest, outcome: RunResult| {
        progress.step();
        runs += 1;
        events += outcome.events;
        let mut failure = failure.borrow_mut();
        let is_lowest = failure.as_ref().is_none_or(|failure| outcome.seed < failure.seed);
        // Verdicts are ordered by severity. This selects undecided, violated and broken runs.
        if outcome.verdict > Verdict::Excused && is_lowest {
            *failure = Some(outcome);
        }
    };
    Limits::default().pool(cores()).drive(&mut next, &mut done)?;
    Ok(SeedSearch { runs, events, failure: failure.into_inner() })
}
