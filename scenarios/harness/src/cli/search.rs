//! Searches for the first seed at which a story fails, without a campaign's files.

use super::progress::Progress;
use crate::campaign::{Limits, Schedules, cores, shard_of_environment};
use crate::outcome::{RunResult, Verdict};
use crate::story::StoryDefinition;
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
pub fn search(
    story: &StoryDefinition,
    bug: Option<&str>,
    seeds: std::ops::Range<u64>,
) -> CommandResult<SeedSearch> {
    let progress = Progress::new(Some(seeds.end - seeds.start));
    let mut found = SeedSearch { runs: 0, events: 0, failure: None };
    let recipes = seeds.map(|seed| Schedules::default().recipe(story, seed, bug));
    Limits::default().pool(cores()).run_until(recipes, &mut |_, outcome| {
        progress.step();
        found.runs += 1;
        found.events += outcome.events;
        let is_lowest = found.failure.as_ref().is_none_or(|failure| outcome.seed < failure.seed);
        // Verdicts are ordered by severity. This selects undecided, violated and broken runs.
        if outcome.verdict > Verdict::Excused && is_lowest {
            found.failure = Some(outcome);
        }
        found.failure.is_some()
    })?;
    Ok(found)
}
