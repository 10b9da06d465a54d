//! Runs a seed a second time, to detect executables that depend on something outside of the simulation.

use super::single_run::repeat;
use super::trace_diff::{TraceDiff, TracedRun, trace_diff};
use crate::campaign::{Campaign, FirstRun, Recipe, Workers};
use crate::outcome::RunResult;
use crate::run::inputs::changes::files_read_from_host;
use crate::run::{Catalog, inputs};
use crate::support::{CommandResult, print_note};

/// Runs a seed again, in another process. If it differs, prints the first event that does.
pub fn repeats(workers: Workers, recipe: &Recipe, first: &RunResult) -> CommandResult<bool> {
    let second = repeat(recipe.clone(), workers.limits())?;
    if !differ(first, &second) {
        return Ok(true);
    }
    // Note which host files the next runs read, to list those that have changed.
    inputs::read_for(&recipe.story);
    let folder = tempfile::tempdir()?;
    let record = |name: &str| -> CommandResult<TracedRun> {
        let path = folder.path().join(name);
        let (_, decisions) = workers.one().record(recipe.clone().request().traced_to(path.clone()))?;
        Ok(TracedRun { trace: std::fs::read_to_string(path).unwrap_or_default(), decisions })
    };
    let difference = trace_diff(&record("first")?, &record("second")?);
    let program = difference.as_ref().and_then(TraceDiff::program).unwrap_or_else(|| "a program".to_owned());
    let source = match files_read_from_host(&recipe.story, |noted| noted.has_changed) {
        Some(paths) => format!("a file that has changed between them: {paths}"),
        None => "an instruction that a world does not control,\n    such as `rdrand` in generated code, `lsl` or `xbegin`".to_owned(),
    };
    let Recipe { seed, story, .. } = recipe;
    let details = difference.map(|found| found.describe()).unwrap_or_default();
    print_note(format!(
        "seed {seed} of {story} gave two different runs, first in {program}.\n    The likely source is {source}\n{}",
        details.trim_end()
    ));
    Ok(false)
}

/// Returns the digest of a run, or `None` if its process died or it ran out of CPU time or memory.
fn comparable_digest(run: &RunResult) -> Option<u64> {
    if run.is_cut_short() { None } else { run.digest }
}

fn differ(first: &RunResult, second: &RunResult) -> bool {
    matches!((comparable_digest(first), comparable_digest(second)), (Some(first), Some(second)) if first != second)
}

/// Checks that the first seed of each story file gives the same run from a boot snapshot as from a fresh start. Returns
/// whether that holds for all story files of the campaign.
pub(super) fn story_files_repeat(
    stories: &Catalog,
    workers: Workers,
    campaign: &Campaign,
) -> CommandResult<bool> {
    let mut all_repeat = true;
    for story in campaign.tried_stories().filter(|story| stories.profile(story).is_loaded_from_file()) {
        let mut fresh = Recipe::of_seed(story, campaign.plan().from, None);
        if let Some(FirstRun { recipe, outcome, .. }) = campaign.first_run(story) {
            // The new worker gets the controls of the first run, so that it need not repeat the rehearsals.
            let controls = outcome.known_controls().or_else(|| recipe.controls.clone());
            fresh = Recipe { controls, ..recipe.clone() };
            if comparable_digest(outcome).is_none()
                || !differ(outcome, &repeat(fresh.clone(), workers.limits())?)
            {
                continue;
            }
        }
        // Compare two new runs: the campaign's is missing, or it differs, perhaps because a program was rebuilt.
        let from_snapshot = repeat(fresh.clone().request().branching(true), workers.limits())?;
        all_repeat &= repeats(workers, &fresh, &from_snapshot)?;
    }
    Ok(all_repeat)
}
