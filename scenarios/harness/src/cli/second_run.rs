//! The second run of a seed, which shows whether executables use something that a world does not control.

use super::trace_diff::{Recording, trace_diff};
use crate::campaign::{Plan, Unit, Workers};
use crate::outcome::Outcome;
use crate::run::catalog::is_story_file;
use crate::support::error::CommandError;
use crate::support::terminal::print_note;

/// Runs a seed again, in another process. If it differs, prints the first event that does.
pub fn repeats(workers: Workers, unit: &Unit, first: &Outcome) -> Result<bool, CommandError> {
    let second = workers.one().run_all(vec![unit.clone()])?.remove(0);
    // A run whose process was ended has nothing to compare.
    if first.is_cut_short()
        || second.is_cut_short()
        || first.digest.zip(second.digest).is_none_or(|(first, second)| first == second)
    {
        return Ok(true);
    }
    let folder = tempfile::tempdir()?;
    let record = |name: &str| -> Result<Recording, CommandError> {
        let path = folder.path().join(name);
        let (_, decisions) = workers.one().record(Unit { trace: Some(path.clone()), ..unit.clone() })?;
        Ok(Recording { trace: std::fs::read_to_string(path).unwrap_or_default(), decisions })
    };
    let difference = trace_diff(&record("first")?, &record("second")?).map(|found| found.describe());
    print_note(format!(
        "seed {} of {} gave two different runs: a program uses something that a world does not control, such as \
         `rdrand`, or a file that it reads has changed\n{}",
        unit.seed,
        unit.story,
        difference.unwrap_or_default().trim_end()
    ));
    Ok(false)
}

/// Runs the first seed of each story file of a campaign as a branch and alone. Returns whether all have repeated.
pub(super) fn story_files_repeat(workers: Workers, plan: &Plan) -> Result<bool, CommandError> {
    let mut all = true;
    for story in plan.stories.iter().filter(|story| is_story_file(story)) {
        let unit = Unit::new(story, plan.from, None);
        let branch = workers.one().run_all(vec![Unit { may_branch: true, ..unit.clone() }])?.remove(0);
        all &= repeats(workers, &unit, &branch)?;
    }
    Ok(all)
}
