//! The second run of a seed, which shows whether executables use something that a world does not control.

use super::trace_diff::{Recording, TraceDiff, trace_diff};
use crate::campaign::{Campaign, FirstRun, Unit, Workers};
use crate::outcome::RunResult;
use crate::run::catalog::Catalog;
use crate::run::inputs;
use crate::run::inputs::changes::read_here;
use crate::support::error::CommandError;
use crate::support::terminal::print_note;

/// Runs a seed again, in another process. If it differs, prints the first event that does.
pub fn repeats(workers: Workers, unit: &Unit, first: &RunResult) -> Result<bool, CommandError> {
    let second = workers.one().run_all(vec![unit.clone()])?.remove(0);
    if !differ(first, &second) {
        return Ok(true);
    }
    inputs::read_for(&unit.story);
    let folder = tempfile::tempdir()?;
    let record = |name: &str| -> Result<Recording, CommandError> {
        let path = folder.path().join(name);
        let (_, decisions) = workers.one().record(Unit { trace: Some(path.clone()), ..unit.clone() })?;
        Ok(Recording { trace: std::fs::read_to_string(path).unwrap_or_default(), decisions })
    };
    let difference = trace_diff(&record("first")?, &record("second")?);
    let program = difference.as_ref().and_then(TraceDiff::program).unwrap_or_else(|| "a program".to_owned());
    let source = match read_here(&unit.story, |noted| noted.has_changed) {
        Some(paths) => format!("a file that has changed between them: {paths}"),
        None => "an instruction that a world does not control,\n    such as `rdrand` in generated code, `lsl` or `xbegin`".to_owned(),
    };
    print_note(format!(
        "seed {} of {} gave two different runs, first in {program}.\n    The likely source is {source}\n{}",
        unit.seed,
        unit.story,
        difference.map(|found| found.describe()).unwrap_or_default().trim_end()
    ));
    Ok(false)
}

/// Returns the digest of a run. One whose process was ended has nothing to compare.
fn comparable_digest(run: &RunResult) -> Option<u64> {
    run.digest.filter(|_| !run.is_cut_short())
}

fn differ(first: &RunResult, second: &RunResult) -> bool {
    comparable_digest(first).zip(comparable_digest(second)).is_some_and(|(first, second)| first != second)
}

/// Compares the first seed of each story file of a campaign, as a branch and alone. Returns whether all have repeated.
pub(super) fn story_files_repeat(
    stories: &Catalog,
    workers: Workers,
    campaign: &Campaign,
) -> Result<bool, CommandError> {
    let mut all = true;
    for story in campaign.tried_stories().filter(|story| stories.profile(story).is_loaded_from_file()) {
        let unit = match campaign.first_run(story) {
            Some(FirstRun { unit, outcome }) => {
                let alone = Unit { may_branch: false, ..unit.clone() };
                if comparable_digest(outcome).is_none()
                    || !differ(outcome, &workers.one().run_all(vec![alone.clone()])?[0])
                {
                    continue;
                }
                // A program may have been rebuilt during the campaign, so two new runs decide.
                alone
            }
            None => Unit::new(story, campaign.plan().from, None),
        };
        let branch = workers.one().run_all(vec![Unit { may_branch: true, ..unit.clone() }])?.remove(0);
        all &= repeats(workers, &unit, &branch)?;
    }
    Ok(all)
}
