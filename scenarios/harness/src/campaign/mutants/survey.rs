//! Runs the stories without a mutant, to find out which mutants each run reaches.

use std::path::Path;

use stormglass_sim::Schedule;

use crate::campaign::{Pool, Recipe, RunRequest};
use crate::outcome::RunResult;
use crate::support::{CommandError, from_bytes};

/// The CPU time after which a run of the unchanged program counts as hanging.
const CPU_SECONDS: u64 = 60;

/// A run without a mutant.
#[derive(Clone, Debug)]
pub(crate) struct SurveyRun {
    pub(crate) story: String,
    pub(crate) seed: u64,
    pub(crate) schedule: Schedule,
    pub(crate) events: u64,
    /// The CPU time that the run used, in milliseconds.
    pub(crate) cpu_ms: u64,
    pub(crate) digest: Option<u64>,
    /// The numbers of the mutants that it reaches, ascending.
    pub(crate) reached: Vec<u32>,
}

/// Makes the runs, and calls `on_run` after each.
///
/// # Errors
/// If a run fails: then a failure would say nothing about a mutant.
pub(crate) fn survey(
    pool: &mut Pool,
    recipes: Vec<Recipe>,
    on_run: &dyn Fn(),
) -> Result<Vec<SurveyRun>, CommandError> {
    let folder = tempfile::tempdir()?;
    let file = |tag: usize| folder.path().join(tag.to_string());
    let mut runs = vec![None; recipes.len()];
    let mut first_error = None;
    let requests = (0..).zip(recipes).map(|(tag, recipe)| {
        let mut request = recipe.request();
        (request.outputs.reached, request.limits.cpu_limit) = (Some(file(tag)), Some(CPU_SECONDS));
        request
    });
    pool.run_until(requests, &mut |request, outcome| {
        on_run();
        match read_run(request, outcome, &file(request.tag)) {
            Ok(run) => runs[request.tag] = Some(run),
            Err(error) => _ = first_error.get_or_insert(error),
        }
        first_error.is_some()
    })?;
    match first_error {
        Some(error) => Err(error),
        None => Ok(runs.into_iter().flatten().collect()),
    }
}

/// Combines an outcome with `file`, in which the worker has left the run's CPU time and the mutants that it reached.
fn read_run(request: &RunRequest, outcome: RunResult, file: &Path) -> Result<SurveyRun, CommandError> {
    if outcome.verdict.is_failure() {
        let claim = outcome.violation().map_or("", |violation| violation.claim.as_str());
        return Err(CommandError::usage(format!(
            "{} fails without any mutant ({claim}); fix this first: `replay {}`",
            request.recipe.story,
            outcome.reference()
        )));
    }
    let text = std::fs::read(file)?;
    std::fs::remove_file(file)?;
    let (cpu_ms, reached) = from_bytes(&text)?;
    let RunResult { story, seed, events, digest, .. } = outcome;
    Ok(SurveyRun { story, seed, schedule: request.recipe.schedule, events, cpu_ms, digest, reached })
}
