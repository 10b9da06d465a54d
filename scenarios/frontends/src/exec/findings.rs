//! Saves one finding for each distinct failure that `exec` has found, whether or not it ran with `--faults`.

use std::collections::BTreeMap;
use std::time::Duration;

use owo_colors::OwoColorize;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, ExecCampaign, ExecFailure, Failure, Recipe, RunResult, TimeBudget,
    print_note, printable, span,
};
use stormglass_sim::chance::Overrides;

use super::Exec;
use super::story::{Command, long_stall};

const SHRINK_TIME: TimeBudget = TimeBudget::Cpu(Duration::from_secs(10));

/// The most failures of a program that are saved, and that are reduced. Each takes further runs.
pub(super) const SAVED: usize = 10;
pub(super) const REDUCED: usize = 3;

pub(super) struct FailedRun {
    /// The fault of a sweep's trial. A seed has no overrides.
    pub(super) overrides: Overrides,
    pub(super) outcome: RunResult,
}

/// The runs that have one failure, each with its own occurrence of it.
pub(super) type Occurrences<'a> = Vec<(&'a FailedRun, &'a Failure)>;

/// Returns the occurrences of each distinct failure. Both are in the order of `runs`.
pub(super) fn by_failure<'a>(runs: impl IntoIterator<Item = &'a FailedRun>) -> Vec<Occurrences<'a>> {
    let (mut all, mut index_of_key) = (Vec::<Occurrences<'_>>::new(), BTreeMap::new());
    for run in runs {
        for failure in &run.outcome.failures {
            let index = *index_of_key.entry(failure.key()).or_insert(all.len());
            all.resize_with(index_of_key.len(), Vec::new);
            all[index].push((run, failure));
        }
    }
    all
}

impl Exec {
    /// Saves a failure, and prints what it needs. `rank` is the number of failures of the program that were saved
    /// before it. If saving is impossible, the result of the runs still stands.
    pub(super) fn keep_failure(
        &self,
        stories: &Catalog,
        (campaign, program): (&mut ExecCampaign, usize),
        command: &Command,
        (FailedRun { overrides, outcome }, failure): (&FailedRun, &Failure),
        rank: usize,
    ) -> CommandResult<()> {
        let shrinks = rank < REDUCED && !campaign.is_nondeterministic;
        let time = if shrinks { self.shrink_time } else { Some(Duration::ZERO) };
        let time = time.map_or(SHRINK_TIME, TimeBudget::Real);
        let kept = command.save(&self.out).map_err(CommandError::from).and_then(|story| {
            let recipe = Recipe { story, overrides: overrides.clone(), ..Recipe::of(outcome) };
            let path = self.out.join(format!("{}-{}.json", command.name(), outcome.seed));
            campaign.keep(
                stories,
                ExecFailure { program, recipe, outcome, failure, path },
                self.workers,
                time,
            )
        });
        if let Err(CommandError::Usage(why) | CommandError::Internal(why)) = &kept {
            print_note(format!("no finding is saved in {}: {why}", self.out.display()));
            return Ok(());
        }
        let Some(shrunk) = kept? else { return Ok(()) };
        let name = printable(&command.test.clone().unwrap_or_else(|| command.title()));
        self.say(&format!("{}, shrunk from seed {}:\n{}", name.bold(), outcome.seed, shrunk.text))?;
        if let Some(stall) = long_stall(&shrunk.outcome).map(span) {
            let verb = if shrunk.is_minimal { "needs" } else { "may need" };
            self.say(&format!(
                "  it {verb} a long stall (here {stall}), as on a busy machine; --max-stall bounds them"
            ))?;
        }
        Ok(())
    }
}
