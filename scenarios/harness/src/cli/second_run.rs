//! Runs a seed a second time, to detect executables that depend on something outside of the simulation.

use super::trace_diff::{TraceDiff, TracedRun, trace_diff};
use crate::campaign::{Campaign, FirstRun, RunRequest, Workers};
use crate::outcome::RunResult;
use crate::run::inputs::changes::read_here;
use crate::run::{Catalog, inputs};
use crate::support::{CommandError, print_note};

/// Runs a seed again, in another process. If it differs, prints the first event that does.
pub fn repeats(workers: Workers, request: &RunRequest, first: &RunResult) -> Result<bool, CommandError> {
    let second = workers.one().run_all(vec![request.clone()])?.remove(0);
    if !differ(first, &second) {
        return Ok(true);
    }
    // Attribute the next reads of host files to this story, so that `read_here` can list those that changed.
    inputs::read_for(&request.story);
    let folder = tempfile::tempdir()?;
    let record = |name: &str| -> Result<TracedRun, CommandError> {
        let path = folder.path().join(name);
        let (_, decisions) =
            workers.one().record(RunRequest { trace: Some(path.clone()), ..request.clone() })?;
        Ok(TracedRun { trace: std::fs::read_to_string(path).unwrap_or_default(), decisions })
    };
    let difference = trace_diff(&record("first")?, &record("second")?);
    let program = difference.as_ref().and_then(TraceDiff::program).unwrap_or_else(|| "a program".to_owned());
    let source = match read_here(&request.story, |noted| noted.has_changed) {
        Some(paths) => format!("a file that has changed between them: {paths}"),
        None => "an instruction that a world does not control,\n    such as `rdrand` in generated code, `lsl` or `xbegin`".to_owned(),
    };
    print_note(format!(
        "seed {} of {} gave two different runs, first in {program}.\n    The likely source is {source}\n{}",
        request.seed,
        request.story,
        difference.map(|found| found.describe()).unwrap_or_default().trim_end()
    ));
    Ok(false)
}

/// Returns the digest of a run, or `None` if its process died or it ran out of CPU time or memory.
fn comparable_digest(run: &RunResult) -> Option<u64> {
    run.digest.filter(|_| !run.is_cut_short())
}

fn differ(first: &RunResult, second: &RunResult) -> bool {
    comparable_digest(first).zip(comparable_digest(second)).is_some_and(|(first, second)| first != second)
}

/// Checks that the first seed of each story file gives the same run from a boot snapshot as from a fresh start. Returns
/// whether that holds for all story files of the campaign.
pub(super) fn story_files_repeat(
    stories: &Catalog,
    workers: Workers,
    campaign: &Campaign,
) -> Result<bool, CommandError> {
    let mut all = true;
    for story in campaign.tried_stories().filter(|story| stories.profile(story).is_loaded_from_file()) {
        let request = match campaign.first_run(story) {
            Some(FirstRun { request, outcome }) => {
                // Without `may_branch`, the run uses no boot snapshot.
                let alone = RunRequest { may_branch: false, ..request.clone() };
                if comparable_digest(outcome).is_none()
                    || !differ(outcome, &workers.one().run_all(vec![alone.clone()])?[0])
                {
                    continue;
                }
                // A program may have been rebuilt during the campaign, so compare two new runs before reporting this.
                alone
            }
            None => RunRequest::new(story, campaign.plan().from, None),
        };
        let branch =
            workers.one().run_all(vec![RunRequest { may_branch: true, ..request.clone() }])?.remove(0);
        all &= repeats(workers, &request, &branch)?;
    }
    Ok(all)
}
